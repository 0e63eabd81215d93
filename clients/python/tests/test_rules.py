"""Deadlines, retries and connections, with responses that a real server gives only by chance."""

import json
import math
import socket as sockets
import sys
import time
from contextlib import ExitStack
from typing import Any

import pytest
from scripted import PATIENCE, Service, in_background, until
from websockets.http11 import Request, Response
from websockets.sync.server import ServerConnection

from holdfast import ClosedError, Handle, Holdfast, HoldfastError, LockLostError, UnavailableError, _limits

UNAUTHENTICATED = json.dumps({"type": "urn:holdfast:error:unauthenticated", "code": "unauthenticated"})


def test_the_deadline_counts_from_the_request(client: Holdfast, service: Service) -> None:
    service.manual = {"acquire", "renew"}
    acquiring = in_background(lambda: client.acquire("a", ttl=600))
    request = service.next("acquire")
    time.sleep(0.2)
    request.grant(expiresInMs=100_000, waitedMs=50)
    assert 0 < acquiring.result(PATIENCE).remaining() <= 100.05 - 0.1 - 0.04 - 0.2


def test_a_lock_that_the_wall_clock_ends_stays_lost(client: Holdfast) -> None:
    lock = client.acquire("a", ttl=600)
    later = time.time() + 601
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(time, "time", lambda: later)
        assert lock.lost.is_set()
    assert lock.remaining() == 0


def test_a_grant_whose_time_is_over_is_released(client: Holdfast, service: Service) -> None:
    service.manual = {"acquire"}
    acquiring = in_background(lambda: client.acquire("a"))
    stale = service.next("acquire")
    stale.grant(expiresInMs=30)
    assert service.next("release")["lockToken"] == stale["lockToken"]
    service.next("acquire").grant()
    assert acquiring.result(PATIENCE).lock_token != stale["lockToken"]


def test_a_loss_right_behind_the_grant_is_noticed(client: Holdfast, service: Service) -> None:
    service.manual = {"acquire"}
    acquiring = in_background(lambda: client.acquire("a", ttl=600))
    request = service.next("acquire")
    grant = {"id": request["id"], "status": 201, "fencingToken": 1, "ttlMs": 600_000, "waitedMs": 0}
    loss = {"event": "lost", "lockToken": request["lockToken"], "reason": "forced"}
    request.socket.send(json.dumps([grant | {"expiresInMs": 600_000}, loss]))
    assert acquiring.result(PATIENCE).lost.wait(PATIENCE)


@pytest.mark.parametrize(
    ("status", "code"), [(504, "outcome_unknown"), (503, "moving"), (429, "rate_limited"), (409, "cancelled")]
)
def test_a_retry_has_the_same_token(client: Holdfast, service: Service, status: int, code: str) -> None:
    service.manual = {"acquire"}
    acquiring = in_background(lambda: client.acquire("a"))
    first = service.next("acquire")
    first.reject(status, code)
    service.next("acquire").grant()
    assert acquiring.result(PATIENCE).lock_token == first["lockToken"]


def test_a_rejected_retry_releases_its_token(client: Holdfast, service: Service) -> None:
    service.manual = {"acquire"}
    acquiring = in_background(lambda: client.try_acquire("a"))
    first = service.next("acquire")
    first.socket.close()
    service.next("acquire").reject(409, "lock_held")
    assert acquiring.result(PATIENCE) is None
    assert service.next("release")["lockToken"] == first["lockToken"]


def test_a_long_wait_is_continued(
    client: Holdfast, service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_limits, "CONTINUE_AFTER", 0.05)
    service.manual = {"acquire"}
    acquiring = in_background(lambda: client.acquire("a", wait=math.inf))
    first, second = service.next("acquire"), service.next("acquire")
    assert (second["lockToken"], second["waitMs"]) == (first["lockToken"], 300_000)
    # Its `waitedMs` must not be added to the time at which a later copy was sent.
    first.grant(fencingToken=1, waitedMs=240_000)
    service.manual = set()
    assert acquiring.result(PATIENCE).fencing_token == 7


def test_failed_renewals_are_retried_and_become_the_cause(client: Holdfast, service: Service) -> None:
    service.manual = {"acquire", "renew"}
    acquiring = in_background(lambda: client.acquire("a", ttl=5))
    service.next("acquire").grant()
    lock = acquiring.result(PATIENCE)
    for _ in range(2):
        service.next("renew").reject(500, "internal")
    assert lock.lost.wait(PATIENCE)
    with pytest.raises(LockLostError, match="expired") as caught:
        lock.release()
    assert "internal" in str(caught.value.__cause__)
    assert service.next("release")["lockToken"] == lock.lock_token


def test_a_release_finds_the_lock_gone_only_at_its_first_try(client: Holdfast, service: Service) -> None:
    service.manual = {"release"}
    releasing = in_background(client.acquire("a", ttl=600).release)
    service.next("release").reject(410, "not_held")
    assert isinstance(releasing.exception(PATIENCE), LockLostError)
    releasing = in_background(client.acquire("a", ttl=600).release)
    service.next("release").reject(504, "outcome_unknown")
    service.next("release").reject(410, "not_held")
    assert releasing.exception(PATIENCE) is None


@pytest.mark.parametrize("code", ["draining", "shard_unavailable"])
def test_it_leaves_a_server_that_cannot_serve(service: Service, code: str) -> None:
    service.manual = {"acquire"}
    with Service() as other, Holdfast([service.url, other.url], timeout=PATIENCE) as client:
        other.on_handshake = lambda socket, _: socket.respond(502, "")
        acquiring = in_background(lambda: client.acquire("a"))
        request = service.next("acquire")
        other.on_handshake = lambda *_: None
        request.reject(503, code)
        assert acquiring.result(PATIENCE).lock_token == request["lockToken"]


def test_a_slow_connect_outlasts_later_attempts(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_limits, "SILENCE", 0.05)
    service.on_handshake = lambda *_: time.sleep(0.5)
    with Holdfast(service.url, timeout=PATIENCE) as client:
        assert client.acquire("a").fencing_token == 7


def test_a_redirect_is_not_followed(service: Service) -> None:
    redirects: list[Response] = []

    def redirect(socket: ServerConnection, _handshake: Request) -> Response:
        response = socket.respond(307, "")
        response.headers["Location"] = other.url.replace("http", "ws")
        redirects.append(response)
        return response

    service.on_handshake = redirect
    with Service() as other, Holdfast(service.url, timeout=PATIENCE) as client:
        acquiring = in_background(lambda: client.acquire("a"))
        until(lambda: len(redirects) > 1 or acquiring.done())
    assert isinstance(acquiring.exception(PATIENCE), ClosedError)


def test_a_key_function_may_fail_and_is_called_again_after_a_rejection(service: Service) -> None:
    keys: list[Any] = ["new", "old", None]
    service.on_handshake = lambda socket, handshake: (
        None if handshake.headers["Authorization"] == "Bearer new" else socket.respond(401, UNAUTHENTICATED)
    )
    with Holdfast(service.url, api_key=lambda: keys.pop().strip(), timeout=PATIENCE) as client:
        client.acquire("a")
    with pytest.raises(HoldfastError, match="unauthenticated"):
        Holdfast(service.url, api_key=lambda: "old", timeout=PATIENCE).acquire("a")


def test_a_timeout_releases_the_token(service: Service) -> None:
    service.manual = {"acquire"}
    with Holdfast(service.url, timeout=0.1) as client:
        while service.requests["acquire"].empty():
            with pytest.raises(UnavailableError):
                client.acquire("a")
        assert service.next("release")["lockToken"] == service.next("acquire")["lockToken"]


def test_watches_of_one_name_share_the_subscription(client: Holdfast, service: Service) -> None:
    def change(revision: int) -> None:
        request.push(event="changed", name="a", held=False, holders=[], queueLength=0, revision=revision)

    first, second = client.watch("a"), client.watch("a")
    for watch in (first, second):
        reading = in_background(watch.__next__)
        request = service.next("watch")
        change(5)
        assert reading.result(PATIENCE).revision == 5
    first.close()
    change(6)
    change(4)
    client.acquire("b")
    assert next(second).revision == 6
    assert service.requests["unwatch"].empty()
    second.close()
    assert service.next("unwatch")["name"] == "a"


@pytest.mark.parametrize("case", ["once", "resent", "status 200", "session", "adopted"])
def test_a_release_says_whether_its_acquire_was_sent_once(
    client: Holdfast, service: Service, case: str
) -> None:
    service.manual = {"acquire", "release"}
    source = client.session() if case == "session" else client
    acquiring = in_background(lambda: source.acquire("a", wait=5))
    if case == "resent":
        service.next("acquire").reject(503, "moving")
    service.next("acquire").grant(200 if case == "status 200" else 201)
    lock = acquiring.result(PATIENCE)
    in_background((client.adopt(lock.detach()) if case == "adopted" else lock).release)
    release = service.next("release")
    assert release.get("sentOnce") is (True if case == "once" else None)
    release.respond(204)


HANDLE = Handle(name="a", lockToken="t" * 32, fencingToken=7, ttlMs=100_000)


def test_an_adoption_sends_one_new_token_in_all_its_copies(client: Holdfast, service: Service) -> None:
    service.manual = {"adopt"}
    adopting = in_background(lambda: client.adopt({**HANDLE, "pendingTtlMs": 3_000}))
    first = service.next("adopt")
    first.socket.close()
    second = service.next("adopt")
    second.grant(200)
    lock = adopting.result(PATIENCE)
    assert first["lockToken"] == second["lockToken"] == HANDLE["lockToken"] != lock.lock_token
    assert first["newLockToken"] == second["newLockToken"] == lock.lock_token
    assert lock.detach() == {**HANDLE, "lockToken": lock.lock_token}


def test_an_adoption_that_may_have_happened_releases_only_its_new_token(
    client: Holdfast, service: Service
) -> None:
    service.manual = {"adopt"}
    for status, code, error in ((410, "not_held", LockLostError), (500, "internal", HoldfastError)):
        adopting = in_background(lambda: client.adopt(HANDLE))
        request = service.next("adopt")
        request.reject(status, code)
        assert isinstance(adopting.exception(PATIENCE), error)
    assert service.next("release")["lockToken"] == request["newLockToken"]


def test_a_close_releases_a_session_with_one_request(client: Holdfast, service: Service) -> None:
    client.session().acquire("a")
    client.close(release_locks=True)
    service.next("session.end")
    assert service.requests["release"].empty()


def test_a_keep_alive_extends_only_earlier_grants(client: Holdfast, service: Service) -> None:
    service.manual = {"session.keepalive"}
    session = client.session(ttl=600)
    earlier = session.acquire("earlier")
    service.next("acquire").socket.close()
    keep_alive = service.next("session.keepalive")
    later = session.acquire("later")
    keep_alive.grant(200, expiresInMs=600_000)
    until(lambda: earlier.remaining() > 30)
    assert later.remaining() < 30 < earlier.remaining()


@pytest.mark.parametrize("failing", ["acquire", "release"])
def test_a_release_in_a_session_is_retried_until_it_works(
    client: Holdfast, service: Service, failing: str
) -> None:
    service.manual = {failing, "release"}
    working = in_background(lambda: client.session().acquire("a").release())
    first = service.next(failing)
    first.reject(500, "internal")
    assert working.exception(PATIENCE)
    service.next("release").reject(500, "internal")
    last = service.next("release")
    last.respond(204)
    assert last["lockToken"] == first["lockToken"]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux drops connects to a full listener")
@pytest.mark.parametrize("backlog", [0, 100], ids=["no connect", "no response"])
def test_a_silent_first_address_is_skipped(
    service: Service, backlog: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    with ExitStack() as stack:
        silent = stack.enter_context(sockets.create_server(("127.0.0.1", 0), backlog=backlog)).getsockname()
        stack.enter_context(sockets.create_connection(silent))
        working = ("127.0.0.1", int(service.url.rpartition(":")[2]))
        addresses = [(sockets.AF_INET, sockets.SOCK_STREAM, 6, "", one) for one in (silent, working)]
        monkeypatch.setattr(sockets, "getaddrinfo", lambda *_args, **_options: addresses)
        client = stack.enter_context(Holdfast("http://locks.test", timeout=5))
        assert client.acquire("a").fencing_token == 7
