"""`holdfast.testing`, with the server of this checkout. test/cli has the tests of the server's own rules."""

import asyncio
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from holdfast import ClosedError, Holdfast, LockLostError, UnavailableError, _loop
from holdfast._pytest_plugin import holdfast_service as holdfast_service
from holdfast.testing import HoldfastService, HoldfastServiceError

ROOT = Path(__file__).parents[3]
# Longer than any test, so that only an event can tell a holder of its loss.
TTL = 3600
PATIENCE = 30


@pytest.fixture(autouse=True)
def program(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOLDFAST_PROGRAM", str(ROOT / "dist/cli/main.js"))
    # Other files test the jumps of the wall clock, so this is restored.
    monkeypatch.setattr(_loop, "_ignores_wall_clock", False)


def python(code: str, **variables: str) -> subprocess.CompletedProcess[str]:
    env = os.environ | {"PYTHONPATH": str(ROOT / "clients/python/src")} | variables
    command = [sys.executable, "-W", "error", "-c", code]
    return subprocess.run(command, env=env, capture_output=True, text=True, timeout=120)


def test_services_on_several_threads_share_nothing() -> None:
    all_hold = threading.Barrier(4, timeout=PATIENCE)

    def use_one(_: int) -> bool:
        with HoldfastService() as service:
            client = service.client(ttl=TTL)
            lock = client.acquire("a")
            all_hold.wait()
            service.expire("a")
            return lock.ended.wait(PATIENCE) and client.once("job", "today", lambda _: None).ran

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(use_one, range(4))) == [True] * 4


def test_expire_ends_a_session(holdfast_service: HoldfastService) -> None:
    session = holdfast_service.client().session(ttl=TTL)
    locks = [session.acquire(name) for name in ("é", "b")]
    holdfast_service.expire("é")
    assert all(lock.ended.wait(PATIENCE) for lock in locks)


def test_expire_cancels_an_async_block(holdfast_service: HoldfastService) -> None:
    client = holdfast_service.async_client(ttl=TTL)

    async def work() -> None:
        await client.acquire("outlives the event loop")
        async with client.lock("a"):
            holdfast_service.expire("a")
            await asyncio.sleep(PATIENCE)

    with pytest.raises(LockLostError, match="expired"):
        asyncio.run(work())
    holdfast_service.close()
    with pytest.raises(ClosedError):
        asyncio.run(client.get("a"))


def test_expire_of_a_free_lock_fails(holdfast_service: HoldfastService) -> None:
    with pytest.raises(HoldfastServiceError, match='"a": nobody holds'):
        holdfast_service.expire("a")


def test_wait_for_sees_a_waiter_or_names_what_it_found(holdfast_service: HoldfastService) -> None:
    async def queue_up() -> None:
        client = holdfast_service.async_client(ttl=TTL)
        lock = await client.acquire("a")
        waiting = asyncio.create_task(client.acquire("a", wait=TTL))
        await holdfast_service.async_wait_for("a", waiters=1, timeout=PATIENCE)
        assert (await client.get("a")).queue_length == 1
        await lock.release()
        await waiting

    asyncio.run(queue_up())
    with pytest.raises(HoldfastServiceError, match="'a' has 1 holders and 0 waiters, not 0 and 0"):
        holdfast_service.wait_for("a", holders=0, timeout=0.05)


def test_an_outage_lasts_for_its_block(holdfast_service: HoldfastService) -> None:
    lock = holdfast_service.client(ttl=TTL, timeout=PATIENCE).acquire("a")
    with pytest.raises(UnavailableError), holdfast_service.outage():
        holdfast_service.client(timeout=0.2).get("a")
    lock.renew()


def test_close_ends_work_that_a_test_has_left(holdfast_service: HoldfastService) -> None:
    lock = holdfast_service.client(ttl=TTL).acquire("a")
    lock.assert_held()
    outage = holdfast_service.outage()
    outage.__enter__()
    holdfast_service.close()
    assert lock.lost
    with pytest.raises(HoldfastServiceError, match="is not open"):
        outage.__exit__(None, None, None)


def test_an_own_client_outlives_a_reset(holdfast_service: HoldfastService) -> None:
    with Holdfast(holdfast_service.url, api_key=holdfast_service.api_key, ttl=TTL) as app:
        for _ in range(3):
            assert app.once("job", "today", lambda _: None).ran
            locks = [app.acquire("a"), holdfast_service.client().acquire("b")]
            holdfast_service.reset()
            assert all(lock.ended.wait(PATIENCE) for lock in locks)
        app.close(release=False)


def test_it_needs_no_pytest_and_leaves_no_folder(tmp_path: Path) -> None:
    code = """
import os, sys
sys.modules["pytest"] = None
from holdfast.testing import HoldfastService
HoldfastService().client().acquire("a")
print(len(os.listdir(os.environ["TMPDIR"])))
"""
    ended = python(code, TMPDIR=str(tmp_path))
    assert (ended.returncode, ended.stdout, ended.stderr) == (0, "1\n", "")
    assert list(tmp_path.iterdir()) == []


def test_the_server_gets_nothing_that_a_test_has_changed(tmp_path: Path) -> None:
    code = """
import os, sys
from holdfast.testing import HoldfastService
os.environ.clear()
os.environ.update(TMPDIR="/missing", PATH="/missing")
os.chdir("/")
HoldfastService().client().acquire("a")
"""
    ended = python(code, TMPDIR=str(tmp_path))
    assert (ended.returncode, ended.stderr) == (0, "")


def test_a_forked_process_has_its_own_server(tmp_path: Path) -> None:
    code = """
import os, sys, warnings
from holdfast.testing import HoldfastService
service = HoldfastService()
warnings.simplefilter("ignore")
if os.fork() == 0:
    HoldfastService()
    print(len(os.listdir(os.environ["TMPDIR"])))
    sys.exit()
os.wait()
service.reset()
"""
    ended = python(code, TMPDIR=str(tmp_path))
    assert (ended.returncode, ended.stdout) == (0, "2\n")


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ("", "holdfast is not on the PATH. Install"),
        ("./missing", "HOLDFAST_PROGRAM is './missing', which is no program. Install"),
        # Python itself exits, because it finds no script "test-server".
        (sys.executable, "test-server has ended with status 2"),
    ],
)
def test_an_unusable_program_is_explained(given: str, message: str, tmp_path: Path) -> None:
    code = "from holdfast.testing import HoldfastService; HoldfastService()"
    assert message in python(code, HOLDFAST_PROGRAM=given, PATH=str(tmp_path)).stderr
