"""Moves to a server with fewer clients, and the behaviour under overload."""

import asyncio
import math
import time
from functools import partial
from typing import Any

import pytest
from scripted import PATIENCE, Service, in_background, until

from holdfast import AsyncHoldfast, Holdfast, _limits
from holdfast._call import Call
from holdfast._leaving import Delays
from holdfast._loop import now
from holdfast._mailbox import RuntimeMailbox


def test_the_old_link_serves_until_the_new_one_has_the_waits_and_watches(
    client: Holdfast, service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_limits, "OVERLAP", 0.01)
    monkeypatch.setattr(_limits, "DELAY", PATIENCE)
    service.manual = {"acquire", "watch"}
    in_background(lambda: client.acquire("a", wait=600))
    reading = in_background(client.watch("a").__next__)
    old, _ = service.next("acquire"), service.next("watch")
    old.push(event="move", below=1)
    new = service.next("acquire")
    assert new.socket is not old.socket and new["lockToken"] == old["lockToken"]
    time.sleep(0.1)
    old.push(event="changed", name="a", held=False, holders=[], queueLength=0, revision=5)
    assert reading.result(PATIENCE).revision == 5
    new.push(id=new["id"], event="queued")
    until(lambda: service.sockets == {new.socket})


@pytest.mark.parametrize("is_rejected", [False, True])
def test_a_client_stays_if_it_finds_no_better_server(
    client: Holdfast, service: Service, is_rejected: bool
) -> None:
    lock = client.acquire("a")
    service.load = 5
    if is_rejected:
        service.on_handshake = lambda socket, _: socket.respond(401, "")
    first = service.next("acquire")
    first.push(event="move", below=5)
    lock.renew()
    until(lambda: client._core().connection._moving is None)
    lock.release()
    assert service.next("release").socket is first.socket
    until(lambda: service.sockets == {first.socket})


def test_renewals_pass_a_backlog_of_acquires(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_limits, "UNREAD_MAX", 4)
    monkeypatch.setattr(_limits, "REQUESTS_PER_PING", 2)

    def sent() -> str:
        return "".join(request["name"] for request in service.requests["acquire"].queue)

    async def main() -> None:
        async with AsyncHoldfast(service.url, timeout=PATIENCE) as client:
            lock = await client.acquire("a")
            service.manual = {"ping"}
            tasks = {name: asyncio.create_task(client.acquire(name)) for name in "bcdefgh"}
            await tasks["d"]
            tasks.pop("e").cancel()
            await asyncio.create_task(lock.renew())
            assert sent() == "abcd"
            service.next("ping").respond(200)
            await tasks["g"]
            await lock.release()
            assert sent() == "abcdfg"
            service.next("ping").respond(200)
            await tasks["h"]

    asyncio.run(asyncio.wait_for(main(), PATIENCE))


def test_of_many_due_renewals_the_most_urgent_comes_first(
    client: Holdfast, service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_limits, "RENEWALS_PER_TICK", 2)
    for ttl in (900, 800, 500, 700, 600):
        client.acquire(str(ttl), ttl=ttl)
    # A new link makes all renewals due.
    service.next("acquire").socket.close()
    assert [service.next("renew")["name"] for _ in range(5)] == ["500", "600", "700", "800", "900"]


def test_the_loop_turns_during_a_burst_of_posts() -> None:
    async def main() -> None:
        mailbox, count = RuntimeMailbox(asyncio.get_running_loop()), 20_000
        done: list[int] = []
        for number in range(count):
            mailbox.post(partial(done.append, number))
        while (before := len(done)) < count:
            await asyncio.sleep(0)
            assert len(done) - before <= 1_000
        assert done == list(range(count))
        mailbox.close()

    asyncio.run(asyncio.wait_for(main(), PATIENCE))


def test_a_tick_visits_few_of_many_open_calls(
    client: Holdfast, service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    visited: set[int] = set()
    timeouts_by_tick: list[int] = []

    class Watched(Call):
        def __getattribute__(self, name: str) -> Any:
            visited.add(id(self))
            return super().__getattribute__(name)

    def tick() -> float:
        timeouts_by_tick.append(0)
        return math.inf

    def timed_out(_outcome: object) -> None:
        timeouts_by_tick[-1] += 1

    def submit(give_up_at: float) -> None:
        for _ in range(10_000):
            call = Watched({"op": "acquire", "name": "a"}, give_up_at)
            call.done = timed_out
            core.connection.submit(call)

    def await_ticks() -> None:
        count = len(timeouts_by_tick) + 3
        until(lambda: len(timeouts_by_tick) >= count)

    monkeypatch.setattr(_limits, "DELAY", PATIENCE)
    client.acquire("a").release()
    service.manual = {"acquire"}
    core = client._core()
    monkeypatch.setattr(core, "tick", tick)
    core.runtime.post(partial(submit, now() + 600))
    until(lambda: service.requests["acquire"].qsize() > 10_000)
    await_ticks()
    visited.clear()
    await_ticks()
    assert len(visited) < 2_000

    core.runtime.post(partial(submit, now()))
    until(lambda: sum(timeouts_by_tick) == 10_000)
    assert max(timeouts_by_tick) < 2_000


def test_a_delay_is_no_reason_to_leave_an_overloaded_server() -> None:
    delays, acquire = Delays(()), Call({"op": "acquire"}, 100)
    acquire.first_sent_at, acquire.silent_for = 0, 30
    delays.overloaded(29)
    assert delays.reason_to_leave([acquire], 30) is None
    assert delays.reason_to_leave([acquire], 35) is acquire
