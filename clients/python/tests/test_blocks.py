"""Context managers and decorators of both interfaces."""

import asyncio
import sys
import threading
import time

import pytest
from scripted import PATIENCE, Service, in_background, until

from holdfast import AsyncHoldfast, Holdfast, LockLostError


def test_a_block_releases_and_does_not_count_as_lost(client: Holdfast, service: Service) -> None:
    with client.lock("a") as lock:
        lock.assert_held()
    assert service.next("release")["lockToken"] == lock.lock_token
    assert not lock.lost.is_set()
    with pytest.raises(LockLostError, match="released"):
        lock.assert_held()


@pytest.mark.parametrize("error", [None, OSError("disk"), KeyboardInterrupt()])
def test_a_block_reports_a_loss(client: Holdfast, service: Service, error: BaseException | None) -> None:
    expected = KeyboardInterrupt if isinstance(error, KeyboardInterrupt) else LockLostError
    with pytest.raises(expected) as caught, client.lock("a") as lock:
        service.next("acquire").force()
        assert lock.lost.wait(PATIENCE)
        if error:
            raise error
    assert error in (caught.value, caught.value.__cause__)


def test_a_block_leaves_a_detached_lock_held(client: Holdfast, service: Service) -> None:
    with client.lock("a", ttl=5) as lock:
        handle = lock.detach()
    client.close()
    assert handle == {"name": "a", "lockToken": lock.lock_token, "fencingToken": 7, "ttlMs": 5_000}
    assert service.requests["release"].empty()


def test_threads_share_a_context_manager(client: Holdfast) -> None:
    context = client.lock("a", shared=True)
    inside, may_leave = threading.Event(), threading.Event()

    def hold() -> None:
        with context as theirs:
            inside.set()
            may_leave.wait(PATIENCE)
            theirs.assert_held()

    holding = in_background(hold)
    assert inside.wait(PATIENCE)
    with context as mine:
        may_leave.set()
        holding.result(PATIENCE)
        mine.assert_held()


def test_a_decorator_acquires_for_each_call(client: Holdfast, service: Service) -> None:
    @client.lock("a")
    def double(number: int) -> int:
        assert service.requests["acquire"].qsize() == service.requests["release"].qsize() + 1
        return 2 * number

    assert [double(1), double(2)] == [2, 4]
    with pytest.raises(TypeError, match="AsyncHoldfast"):
        client.lock("a")(asyncio.sleep)
    with pytest.raises(TypeError, match="generator"):
        client.lock("a")(client.watch)


def test_a_loss_cancels_an_async_block_and_not_the_task(service: Service) -> None:
    client = AsyncHoldfast(service.url, timeout=PATIENCE)

    @client.lock_all(["a", "b"])
    async def work() -> None:
        service.next("acquire").force()
        await asyncio.Event().wait()

    async def main() -> None:
        with pytest.raises(LockLostError, match="forced"):
            await work()
        if sys.version_info >= (3, 11):
            task = asyncio.current_task()
            assert task is not None and task.cancelling() == 0
        await asyncio.sleep(0.01)

    # The client is not bound to one loop.
    for _ in range(2):
        asyncio.run(asyncio.wait_for(main(), PATIENCE))
        service.next("acquire")


def test_a_loss_while_the_loop_is_blocked_cancels_nothing_later(service: Service) -> None:
    async def main() -> None:
        with pytest.raises(LockLostError):
            async with AsyncHoldfast(service.url, timeout=PATIENCE).lock("a") as lock:
                service.next("acquire").force()
                until(lock.lost.is_set)
        await asyncio.sleep(0.01)

    asyncio.run(main())


def test_a_cancelled_block_stays_cancelled_and_releases(service: Service) -> None:
    async def work(inside: asyncio.Event) -> None:
        async with AsyncHoldfast(service.url, timeout=PATIENCE).lock("a"):
            inside.set()
            await asyncio.Event().wait()

    async def main() -> None:
        inside = asyncio.Event()
        task = asyncio.create_task(work(inside))
        await inside.wait()
        task.cancel()
        await asyncio.wait([task])
        assert task.cancelled()

    asyncio.run(main())
    service.next("release")


def test_a_cancellation_that_crosses_the_grant_releases_it(service: Service) -> None:
    async def main() -> None:
        task = asyncio.create_task(client.acquire("a", ttl=1))
        await asyncio.sleep(0)
        # While this loop is blocked, the client's thread gets the grant and begins to renew it.
        service.next("renew")
        task.cancel()
        await asyncio.wait([task])

    client = AsyncHoldfast(service.url, timeout=PATIENCE)
    asyncio.run(main())
    service.next("release")


def test_an_async_key_function_runs_on_the_callers_loop(service: Service) -> None:
    threads: list[threading.Thread] = []

    async def key() -> str:
        threads.append(threading.current_thread())
        return str(time.time())

    async def main() -> None:
        async with AsyncHoldfast(service.url, api_key=key, timeout=PATIENCE) as client:
            await client.acquire("a")

    asyncio.run(main())
    assert set(threads) == {threading.current_thread()}
