"""Groups, full queues, new sessions, and whatever many calls share."""

import asyncio
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from functools import partial
from threading import Thread
from typing import Any

import pytest
from scripted import PATIENCE, Request, Service, in_background, until

from holdfast import AsyncHoldfast, Holdfast, HoldfastError, LockHeldError, LockLostError, _limits
from holdfast._claim import Claim


class Scene:
    """Starts asyncio calls in a known order, and lets the test respond to their acquires."""

    def __init__(self, service: Service, loop: asyncio.AbstractEventLoop) -> None:
        self.service = service
        self.client = AsyncHoldfast(service.url, timeout=PATIENCE, ttl=600)
        self.start: Callable[..., Future[Any]] = partial(asyncio.run_coroutine_threadsafe, loop=loop)

    def run(self, call: object) -> Any:
        return self.start(call).result(PATIENCE)

    def sync(self) -> None:
        """Afterwards the client has read all responses, and the service all that they caused."""
        for _ in range(3):
            self.run(self.client.session())

    def expect(self, labels: str, op: str = "acquire") -> list[Request]:
        """Exactly these requests arrive. A label is one letter: the owner, or else the name."""
        requests = [self.service.next(op) for _ in labels]
        self.sync()
        owners = [one.get("owner", "") for one in requests]
        names = [one["name"] for one in requests]
        assert (
            "".join(own if len(own) == 1 else name for own, name in zip(owners, names, strict=True)) == labels
        )
        assert self.service.requests[op].empty()
        return requests

    def respond(self, labels: str, rejected: str = "", code: str = "lock_held") -> list[Request]:
        requests = self.expect(labels)
        for label, request in zip(labels, requests, strict=True):
            if label in rejected:
                status = {"lock_held": 409, "overloaded": 503}.get(code, 429)
                request.reject(status, code, retryAfterMs=250)
            else:
                request.grant()
        return requests


@pytest.fixture
def scene(service: Service, monkeypatch: pytest.MonkeyPatch) -> Iterator[Scene]:
    monkeypatch.setattr(_limits, "DELAY", PATIENCE)
    service.manual = {"acquire"}
    loop = asyncio.new_event_loop()
    thread = Thread(target=loop.run_forever, daemon=True)
    thread.start()
    scene = Scene(service, loop)
    yield scene
    scene.run(scene.client.close(grace=0, release_locks=True))
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


def code_of(call: Future[Any]) -> str:
    error = call.exception(PATIENCE)
    assert isinstance(error, HoldfastError)
    return error.code


@pytest.mark.parametrize("wait", [0, 600])
def test_free_locks_take_two_round_trips(scene: Scene, wait: int) -> None:
    group = scene.start(scene.client.acquire_all(list("dbca"), wait=wait))
    scene.respond("a")
    assert not any("waitMs" in one for one in scene.respond("bcd"))
    assert [lock.name for lock in group.result(PATIENCE)] == list("dbca")


def test_a_group_gives_up_only_while_it_holds_nothing(scene: Scene) -> None:
    group = scene.start(scene.client.acquire_all(list("abc")))
    scene.respond("a")
    scene.respond("bc", rejected="b")
    scene.expect("ac", "release")
    scene.respond("b")
    scene.respond("ac", rejected="c")
    scene.expect("ba", "release")
    scene.respond("c", rejected="c")
    error = group.exception(PATIENCE)
    assert type(error) is LockHeldError and error.name == "c"


@pytest.mark.parametrize("code", ["lock_held", "quota_exceeded", "rate_limited"])
def test_a_group_waits_only_in_sorted_order(scene: Scene, code: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_limits, "GROUP_WIDTH_AFTER_CONFLICT", 2)
    group = scene.start(scene.client.acquire_all(list("abcdefgh"), wait=600))
    scene.respond("a")
    scene.service.manual.add("release")
    scene.respond("bcdefgh", "cf", code)
    releases = scene.expect("degh", "release")
    scene.expect("")
    scene.service.manual.remove("release")
    for release in releases:
        release.respond(204)
    assert "waitMs" in scene.respond("c")[0]
    scene.respond("de")
    scene.respond("fgh")
    group.result(PATIENCE).assert_held()


@pytest.mark.parametrize("wait", [0, 600])
@pytest.mark.parametrize("code", ["rate_limited", "overloaded"])
def test_a_throttled_group_retries_one_acquire_at_a_time(scene: Scene, code: str, wait: int) -> None:
    group = scene.start(scene.client.acquire_all(list("abcdefg"), wait=wait))
    for names, rejected in (("a", ""), ("bcdefg", "cdefg"), ("c", "c"), ("c", ""), ("de", ""), ("fg", "")):
        scene.respond(names, rejected, code)
    group.result(PATIENCE).assert_held()
    scene.expect("", "release")


def test_a_group_does_not_wait_for_its_releases_during_an_outage(scene: Scene) -> None:
    scene.service.manual.add("release")
    group = scene.start(scene.client.acquire_all(list("abc")))
    scene.respond("a")
    for request in scene.expect("bc"):
        # The pause is too long for a retry.
        request.reject(503, "shard_unavailable", retryAfterMs=1_000_000)
    scene.sync()
    assert group.done() and code_of(group) == "shard_unavailable"
    until(lambda: len(scene.service.tokens_of("release")) == 3)


def test_a_group_waits_out_an_outage_without_its_later_locks(scene: Scene) -> None:
    group = scene.start(scene.client.acquire_all(list("abc"), wait=3_600))
    scene.respond("a")
    b, c = scene.expect("bc")
    c.grant()
    # The pause is too long for a retry within the timeout, but not within the wait.
    b.reject(503, "shard_unavailable", retryAfterMs=1_000_000)
    scene.expect("bc", "release")
    assert "waitMs" in scene.respond("b")[0]
    scene.respond("c")
    group.result(PATIENCE).assert_held()


def test_a_cancelled_group_releases_every_token(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_limits, "GROUP_OPEN_MAX", 2)
    group = scene.start(scene.client.acquire_all(list("abcde")))
    sent = scene.respond("a") + scene.expect("bc")
    sent[1].grant()
    sent += scene.expect("d")
    group.cancel()
    until(lambda: scene.service.tokens_of("release") == {one["lockToken"] for one in sent})
    scene.expect("")


def test_surplus_waits_are_retried_in_order_from_the_head(scene: Scene) -> None:
    def wait(owner: str) -> Future[Any]:
        return scene.start(scene.client.acquire("x", wait=600, owner=owner))

    wait("a")
    scene.respond("a", "a", "queue_full")
    [head] = scene.expect("a")
    waits = {owner: wait(owner) for owner in "bcdefg"}
    scene.expect("")
    waits["d"].cancel()
    head.push(id=head["id"], event="queued")
    for request in reversed(scene.expect("bc")):
        request.reject(429, "queue_full")
    for owners in ("b", "ce", "fg"):
        scene.respond(owners)
    waits["g"].result(PATIENCE)
    until(lambda: not any(core._acquires._long_queues for core in scene.client._cores.values()))


def test_a_surplus_wait_ends_with_its_time_its_session_or_its_client(scene: Scene) -> None:
    session = scene.run(scene.client.session())
    scene.start(scene.client.acquire("x", wait=600))
    scene.respond("x", "x", "queue_full")
    scene.expect("x")
    bound = scene.start(session.acquire("x", wait=600))
    others = [scene.start(scene.client.acquire("x", wait=600)) for _ in range(1_100)]
    assert code_of(scene.start(scene.client.acquire("x", wait=0.01))) == "queue_full"
    scene.run(session.end())
    assert code_of(bound) == "session_ended"
    scene.expect("")
    scene.run(scene.client.close())
    assert set(map(code_of, others)) == {"closed"}


def test_a_new_watcher_gets_a_fresh_state_alone(scene: Scene) -> None:
    def change(revision: int, queue: int) -> None:
        holders = [{"fencingToken": 1, "mode": "exclusive", "expiresInMs": 1_000 * revision}]
        request.push(
            event="changed", name="a", held=True, holders=holders, queueLength=queue, revision=revision
        )

    async def read(watch: Any) -> Any:
        return (await anext(watch)).holders[0].expires_in

    later = []
    for revision in (1, 2):
        watches = [scene.client.watch("a") for _ in range(3)]
        firsts = [scene.start(read(watch)) for watch in watches]
        [request] = scene.expect("a", "watch")
        change(revision, 0)
        assert {first.result(PATIENCE) for first in firsts} == {revision}
        later += [scene.start(read(watch)) for watch in watches]
    scene.service.manual = {"watch"}
    rejected = scene.start(read(scene.client.watch("a")))
    scene.service.next("watch").reject(500, "internal")
    assert code_of(rejected) == "internal"
    scene.expect("a", "watch")
    assert not any(reading.done() for reading in later)
    change(2, 1)
    assert {reading.result(PATIENCE) for reading in later} == {2}


@pytest.mark.parametrize("is_bound", [False, True])
def test_checking_a_group_does_not_visit_its_locks(
    client: Holdfast, monkeypatch: pytest.MonkeyPatch, is_bound: bool
) -> None:
    group = (client.session() if is_bound else client).acquire_all(map(str, range(50)))
    visited: set[Claim] = set()
    remaining = Claim.remaining

    def record(claim: Claim) -> float:
        visited.add(claim)
        return remaining(claim)

    monkeypatch.setattr(Claim, "remaining", record)
    group.assert_held()
    assert group.remaining() > 0 and not group.lost.wait(0)
    assert len(visited) <= 1


def test_a_group_follows_its_locks(client: Holdfast) -> None:
    group = client.acquire_all(list("abc"), ttl=600)
    group[1].renew(ttl=100)
    assert 0 < group.remaining() < 100
    group[1].renew(ttl=900)
    assert 100 < group.remaining() < 600
    group[0].release()
    assert group.remaining() == 0 and not group.lost
    later = time.time() + 601
    with pytest.MonkeyPatch.context() as patch, pytest.raises(LockLostError, match=r"'c'.*expired"):
        patch.setattr(time, "time", lambda: later)
        group.assert_held()


def test_ending_a_session_is_one_request_and_wakes_its_groups(client: Holdfast, service: Service) -> None:
    session = client.session(ttl=600)
    group = session.acquire_all(list("abc"))
    waiting = in_background(group.lost.wait)
    session.end()
    assert waiting.result(PATIENCE)
    with pytest.raises(LockLostError, match="session ended"):
        group.release()
    client.acquire("after any release")
    assert service.requests["release"].empty()
