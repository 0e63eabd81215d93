"""Renewals and releases pass new work on other locks, wherever it waits in the client."""

import asyncio
import random
import threading
from operator import itemgetter

import pytest
from scripted import PATIENCE, Service, in_background, until

from holdfast import AsyncHoldfast, Holdfast, _limits
from holdfast._outbox import Outbox
from holdfast._values import Message


@pytest.mark.parametrize("seed", range(20))
def test_frames_have_one_kind_and_keep_the_order_of_each_lock(seed: int) -> None:
    choices, outbox = random.Random(seed), Outbox()
    added: list[Message] = []
    frames: list[list[Message]] = []
    for number in range(1, 3_000):
        op = "release" if choices.random() < 0.1 else "acquire"
        added.append({"id": number, "op": op, "name": str(choices.randrange(1 + 30 * seed))})
        outbox.add(added[-1])
        if choices.random() < 0.002:
            frames += outbox.take()
    while more := outbox.take():
        frames += more
    assert all(len({one["op"] for one in frame}) == 1 for frame in frames)
    assert max(map(len, frames)) <= _limits.FRAME_REQUESTS
    sent = [one for frame in frames for one in frame]
    assert sorted(sent, key=itemgetter("name")) == sorted(added, key=itemgetter("name"))


def test_upkeep_waits_only_for_its_own_lock() -> None:
    outbox = Outbox()
    for number, request in enumerate(["acquire a", "get b", "release b", "renew c", "acquire b"], 1):
        op, name = request.split()
        outbox.add({"id": number, "op": op, "name": name})
    assert [[one["id"] for one in frame] for frame in outbox.take()] == [[4], [2], [3], [1, 5]]


def test_requests_wait_in_the_outbox_while_the_socket_is_full(client: Holdfast, service: Service) -> None:
    client.acquire("a")
    core = client._core()
    link = core.connection._link
    assert link is not None
    core.runtime.post(link._socket.pause_writing)
    acquiring = in_background(lambda: client.acquire("b"))
    until(lambda: link._outbox._work and not link._is_flush_due)
    core.runtime.post(link._socket.resume_writing)
    acquiring.result(PATIENCE)
    assert service.next("acquire").socket is service.next("acquire").socket


def test_a_renewal_passes_calls_that_the_thread_has_yet_to_take(service: Service) -> None:
    async def main() -> None:
        client = AsyncHoldfast(service.url, timeout=PATIENCE)
        free, busy = await client.acquire("free"), await client.acquire("busy")
        service.requests["acquire"].queue.clear()
        gate = threading.Barrier(2)
        client._core().runtime.post(lambda: [gate.wait(), gate.wait()])
        gate.wait()
        names = [*map(str, range(_limits.POSTS_PER_TURN)), "busy"]
        calls = asyncio.gather(*map(client.acquire, names), busy.renew(), free.renew())
        await asyncio.sleep(0)
        gate.wait()
        await calls
        acquires = [service.next("acquire")["id"] for _ in names]
        renewals = {one["name"]: one["id"] for one in (service.next("renew"), service.next("renew"))}
        assert renewals["free"] < min(acquires) < max(acquires) < renewals["busy"]
        await client.close(release=False)

    asyncio.run(asyncio.wait_for(main(), PATIENCE))
