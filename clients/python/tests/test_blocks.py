"""Context managers and decorators of both interfaces."""

import asyncio
import random
import threading
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, ExitStack
from functools import partial
from typing import Any

import pytest
from scripted import PATIENCE, Service, in_background, until

from holdfast import AsyncHoldfast, AsyncLock, Holdfast, Lock, LockLostError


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
    assert getattr(caught.value, "work_returned", False) == (error is None)


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_an_async_block_says_whether_it_has_returned(service: Service, is_cancelled: bool) -> None:
    async def work() -> None:
        async with AsyncHoldfast(service.url) as client, client.lock("a") as lock:
            service.next("acquire").force()
            until(lock.lost.is_set)
            if is_cancelled:
                await asyncio.sleep(PATIENCE)

    with pytest.raises(LockLostError) as caught:
        asyncio.run(work())
    assert caught.value.work_returned != is_cancelled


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
        task = asyncio.create_task(client.acquire("a", ttl=3))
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


@pytest.mark.parametrize("seed", range(3))
def test_blocks_release_their_own_claims_in_any_order_and_on_any_thread(client: Holdfast, seed: int) -> None:
    context, choices = client.lock("a", limit=20), random.Random(seed)

    def statement() -> Iterator[Lock]:
        with context as lock:
            yield lock

    def stack() -> Iterator[Lock]:
        with ExitStack() as exits:
            yield exits.enter_context(context)

    def step(block: Iterator[Lock]) -> Any:
        advance = partial(next, block, None)
        return advance() if choices.random() < 0.5 else in_background(advance).result(PATIENCE)

    blocks = [choices.choice([statement, stack])() for _ in range(12)]
    locks = {block: step(block) for block in blocks}
    for block in choices.sample(blocks, len(blocks)):
        step(block)
        assert locks.pop(block).remaining() == 0
        assert all(lock.remaining() > 0 for lock in locks.values())


def test_async_blocks_of_one_task_release_their_own_claims(service: Service) -> None:
    context = AsyncHoldfast(service.url, timeout=PATIENCE).lock("a", limit=2)

    async def statement() -> AsyncIterator[AsyncLock]:
        async with context as lock:
            yield lock

    async def main() -> None:
        block = statement()
        first = await anext(block)
        async with AsyncExitStack() as stack:
            second = await stack.enter_async_context(context)
            await anext(block, None)
            assert first.remaining() == 0 < second.remaining()
        assert second.remaining() == 0

    asyncio.run(main())


def test_blocks_of_a_wrapper_class_overlap_and_release_their_own_claims(client: Holdfast) -> None:
    context = client.lock("a", limit=2)

    class Wrapper:
        def __enter__(self) -> Lock:
            return context.__enter__()

        def __exit__(self, *_details: object) -> None:
            context.__exit__(None, None, None)

    def block() -> Iterator[Lock]:
        with Wrapper() as lock:
            yield lock

    blocks = [block(), block()]
    first, second = map(next, blocks)
    next(blocks[0], None)
    assert first.remaining() == 0 < second.remaining()
    next(blocks[1], None)
    assert second.remaining() == 0


def test_calls_that_cannot_be_paired_release_with_the_last_exit(client: Holdfast) -> None:
    context = client.lock("a", limit=2)
    leave = partial(context.__exit__, None, None, None)
    jobs: list[Any] = [context.__enter__, context.__enter__, leave]
    first, second, _ = (job() for job in jobs)
    assert min(first.remaining(), second.remaining()) > 0
    leave()
    assert first.remaining() == second.remaining() == 0


def test_direct_calls_nest(client: Holdfast) -> None:
    context = client.lock("a", limit=2)
    assert hasattr(context, "__exit__")
    first = context.__enter__()
    second = context.__enter__()
    context.__exit__(None, None, None)
    assert second.remaining() == 0
    with context:
        pass
    first.assert_held()
    context.__exit__(None, None, None)
    assert first.remaining() == 0
    with pytest.raises(RuntimeError, match="without being entered"):
        context.__exit__(None, None, None)


def test_a_lock_outlives_a_dropped_exit_stack(client: Holdfast, service: Service) -> None:
    with ExitStack() as stack:
        lock = stack.enter_context(client.lock("a", ttl=3))
        stack.pop_all()
    service.next("renew")
    lock.assert_held()


def test_lost_is_a_truth_value_and_an_event(client: Holdfast, service: Service) -> None:
    lock = client.acquire("a")
    assert isinstance(lock.lost, threading.Event)
    assert not lock.lost and not lock.lost.wait(0.01)
    waiting = in_background(lock.lost.wait)
    lock.lost.set()
    assert waiting.result(PATIENCE)
    lock.lost.clear()
    assert not lock.lost
    service.next("acquire").force()
    until(lambda: lock.lost)


def test_an_async_lock_moves_to_another_loop(service: Service) -> None:
    async def key() -> str:
        return "token"

    async def acquire() -> AsyncLock:
        lock = await AsyncHoldfast(service.url, api_key=key, timeout=PATIENCE).acquire("a", ttl=600)
        assert not lock.lost
        await asyncio.wait([asyncio.create_task(lock.lost.wait())], timeout=0.01)
        return lock

    async def work() -> None:
        waiting = asyncio.create_task(lock.lost.wait())
        with pytest.raises(LockLostError, match="forced"):
            async with lock:
                asyncio.get_running_loop().call_later(0.01, renewal.force)
                await asyncio.Event().wait()
        assert await waiting

    lock = asyncio.run(acquire())
    service.next("acquire").socket.close()
    renewal = service.next("renew")
    asyncio.run(asyncio.wait_for(work(), PATIENCE))


def test_a_decorator_that_would_protect_nothing_is_an_error(client: Holdfast) -> None:
    function: Any = print
    with pytest.raises(TypeError, match="needs the name"):
        client.lock(function)
    with pytest.raises(TypeError, match="AsyncHoldfast"):
        client.lock("a")(lambda: asyncio.sleep(0))().close()


@pytest.mark.parametrize("release", [True, False])
def test_close_renews_a_lock_until_its_block_is_left(
    client: Holdfast, service: Service, release: bool
) -> None:
    with pytest.raises(LockLostError, match="closed"), client.lock("a", ttl=3) as lock:
        closing = in_background(lambda: client.close(release=release, grace=10 * PATIENCE))
        assert lock.lost.wait(PATIENCE)
        service.next("renew")
        assert service.requests["release"].empty() and not closing.done()
    closing.result(PATIENCE)
    service.next("release")
