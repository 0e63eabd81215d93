"""The event `ended`, and the `stop` of a campaign."""

import asyncio
import threading
from typing import Any

import pytest
from scripted import PATIENCE, Service, in_background

from holdfast import AsyncHoldfast, AsyncLock, BadRequestError, Holdfast, Lock


@pytest.mark.parametrize("end", ["release", "detach", "loss", "member"])
def test_any_end_wakes_a_thread_that_waits_for_it(client: Holdfast, service: Service, end: str) -> None:
    group = client.acquire_all(["a"] if end != "member" else ["a", "b"], ttl=3_600)
    ended = group.ended
    waiting = in_background(ended.wait)
    assert not ended.wait(0.1)
    if end == "loss":
        service.next("acquire").force()
    elif end == "detach":
        group[0].detach()
    else:
        (group if end == "release" else group[1]).release()
    assert waiting.result(PATIENCE)
    assert group.lost.is_set() == (end == "loss")


def test_a_stopped_leader_keeps_its_lock_until_it_returns(client: Holdfast, service: Service) -> None:
    stop = threading.Event()

    def lead(leadership: Lock) -> str:
        threading.Timer(0.1, stop.set).start()
        assert leadership.ended.wait(PATIENCE)
        leadership.assert_held()
        return leadership.lock_token

    assert {client.campaign("a", lead, ttl=3_600, stop=stop)} == service.tokens_of("release")


def test_a_stopped_follower_withdraws_its_wait(client: Holdfast, service: Service) -> None:
    service.manual = {"acquire"}
    stop = threading.Event()
    campaign = in_background(lambda: client.campaign("a", lambda _lock: "led", stop=stop))
    wait = service.next("acquire")
    stop.set()
    assert campaign.result(PATIENCE) is None
    assert service.next("release")["lockToken"] == wait["lockToken"]


def test_an_async_campaign_stops_as_a_leader_and_as_a_follower(service: Service) -> None:
    async def main() -> list[bool | None]:
        client, stop = AsyncHoldfast(service.url, timeout=PATIENCE), asyncio.Event()

        async def lead(leadership: AsyncLock) -> bool:
            service.next("acquire")
            service.manual = {"acquire"}
            elected.set()
            await leadership.ended.wait()
            return leadership.remaining() > 0

        elected = asyncio.Event()
        leader = asyncio.create_task(client.campaign("a", lead, ttl=3_600, stop=stop))
        await elected.wait()
        follower = asyncio.create_task(client.campaign("a", lead, stop=stop))
        await asyncio.to_thread(service.next, "acquire")
        stop.set()
        return [await leader, await follower]

    assert asyncio.run(asyncio.wait_for(main(), PATIENCE)) == [True, None]


def test_a_cancelled_task_withdraws_the_wait_of_a_campaign_with_a_stop(service: Service) -> None:
    async def main() -> None:
        client = AsyncHoldfast(service.url, timeout=PATIENCE)
        campaign = asyncio.create_task(client.campaign("a", AsyncLock.release, stop=asyncio.Event()))
        wait = await asyncio.to_thread(service.next, "acquire")
        campaign.cancel()
        assert (await asyncio.to_thread(service.next, "release"))["lockToken"] == wait["lockToken"]

    service.manual = {"acquire"}
    asyncio.run(main())


def test_stop_must_be_an_event(client: Holdfast) -> None:
    stop: Any = True
    with pytest.raises(BadRequestError, match="stop must be an event"):
        client.campaign("a", Lock.release, stop=stop)
