"""A client whose clock and request ids outgrow 32 bits."""

import subprocess
import sys

import pytest
from scripted import PATIENCE, Service

# The clock must be replaced before the package is imported.
PROGRAM = """
import sys, time
url, limit, sys.path = sys.argv[1], int(sys.argv[2]), sys.argv[3:]
origin = time.monotonic() - (limit - 1000) / 1000
time.clock_gettime = lambda _clock: time.monotonic() - origin
from holdfast import Holdfast, _connection
client = Holdfast(url)
client._core().connection._last_id = limit - 3
lock = client.acquire("a", ttl=3)
assert lock.fencing_token == limit and 0 < lock.remaining() < 3
assert lock.lost.wait(60)
assert _connection.now() > limit / 1000 + 2.5
"""


@pytest.mark.parametrize("limit", [2**31, 2**32])
def test_a_lock_is_renewed_and_expires_across_the_limit(service: Service, limit: int) -> None:
    service.manual = {"acquire", "renew"}
    with subprocess.Popen([sys.executable, "-c", PROGRAM, service.url, str(limit), *sys.path]) as program:
        service.next("acquire").grant(fencingToken=limit)
        service.next("renew").grant(200, ttlMs=3_000, expiresInMs=3_000)
        assert service.next("renew")["id"] > limit
        assert program.wait(PATIENCE) == 0
