"""Which outcome a firing reports. The suite in test/conformance has the scenarios with real servers."""

import asyncio
import signal
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import suppress
from functools import partial, wraps
from typing import Any

import pytest
from scripted import PATIENCE, Service

from holdfast import AsyncHoldfast, AsyncLock, ClosedError, Holdfast, HoldfastError, Lock, LockLostError
from holdfast._errors import contexts_of


def generator(_lock: object) -> Iterator[None]:
    yield


async def async_generator(_lock: object) -> AsyncIterator[None]:
    yield


async def coroutine(_lock: object) -> None:
    pass


def test_only_a_given_keep_is_sent(client: Holdfast, service: Service) -> None:
    assert client.once("job", "monday", lambda _: 1).value == 1
    client.once("job", "tuesday", lambda _: 1, keep=60)
    sent = [(one["firing"], one.get("keepMs")) for one in service.requests["acquire"].queue]
    assert sent == [("monday", None), ("tuesday", 60_000)]
    assert [one["outcome"] for one in service.requests["release"].queue] == ["succeeded"] * 2


@pytest.mark.parametrize("work", [generator, async_generator, partial(generator)])
def test_a_generator_function_is_rejected_before_the_acquire(
    client: Holdfast, service: Service, work: Any
) -> None:
    for call in (
        lambda: client.once("job", "monday", work),
        lambda: client.campaign("job", work),
        lambda: asyncio.run(AsyncHoldfast(service.url).once("job", "monday", work)),
        lambda: asyncio.run(AsyncHoldfast(service.url).campaign("job", work)),
    ):
        with pytest.raises(TypeError, match="generator function"):
            call()
    assert service.requests["acquire"].empty()


@pytest.mark.parametrize("hidden", [generator, async_generator, coroutine])
def test_work_that_returns_something_unrun_has_failed(
    client: Holdfast, service: Service, hidden: Any
) -> None:
    async def work(lock: AsyncLock) -> object:
        return hidden(lock)

    with pytest.raises(TypeError, match="has not run"):
        client.once("job", "monday", lambda lock: hidden(lock))
    with pytest.raises(TypeError, match="has not run"):
        asyncio.run(AsyncHoldfast(service.url).once("job", "monday", work))
    assert [one["outcome"] for one in service.requests["release"].queue] == ["failed"] * 2


def test_a_generator_behind_another_decorator_is_rejected(client: Holdfast) -> None:
    with pytest.raises(TypeError, match="generator"):
        client.lock("a")(wraps(generator)(lambda lock: generator(lock)))(None)


@pytest.mark.parametrize(
    "check",
    [lambda lock: not lock.lost, lambda lock: not lock.ended.wait(0), Lock.remaining],
    ids=["lost", "ended", "remaining"],
)
def test_a_close_lets_work_finish(
    client: Holdfast, service: Service, check: Callable[[Lock], object]
) -> None:
    def work(lock: Lock) -> object:
        client.close(grace=0)
        lock.renew()
        return check(lock)

    assert client.once("job", "monday", work).value
    assert service.next("release")["outcome"] == "succeeded"


def test_stopped_work_has_failed_even_if_the_event_is_cleared(client: Holdfast, service: Service) -> None:
    stop = threading.Event()

    def work(lock: Lock) -> None:
        stop.set()
        assert lock.lost.wait(PATIENCE)
        assert lock.ended
        stop.clear()
        lock.renew()
        assert lock.remaining() == 0

    with pytest.raises(HoldfastError, match="cancelled"):
        client.once("job", "monday", work, stop=stop)
    assert service.next("release")["outcome"] == "failed"


@pytest.mark.parametrize("cause", ["leave", "cancel"])
def test_work_that_catches_its_cancellation_has_failed(service: Service, cause: str) -> None:
    async def main() -> None:
        started = asyncio.Event()

        async def work(_lock: AsyncLock) -> int:
            started.set()
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(PATIENCE)
            return 7

        async with AsyncHoldfast(service.url, timeout=PATIENCE) as client:
            firing = asyncio.create_task(client.once("job", "monday", work))
            await started.wait()
            await client.close(release=False, grace=PATIENCE) if cause == "leave" else firing.cancel()
            with pytest.raises(LockLostError if cause == "leave" else asyncio.CancelledError) as caught:
                await firing
            assert getattr(caught.value, "value", None) == (7 if cause == "leave" else None)

    asyncio.run(main())
    assert service.next("release")["outcome"] == "failed"


def test_a_cancellation_reaches_a_thread_that_outlasts_the_release(service: Service) -> None:
    async def main() -> AsyncLock:
        started: asyncio.Future[AsyncLock] = asyncio.get_running_loop().create_future()

        async def work(lock: AsyncLock) -> None:
            started.set_result(lock)
            await asyncio.sleep(PATIENCE)

        firing = asyncio.create_task(AsyncHoldfast(service.url).once("job", "monday", work))
        await started
        firing.cancel()
        await asyncio.wait([firing])
        return await started

    lock = asyncio.run(main())
    assert service.next("release")["outcome"] == "failed"
    assert lock.lost
    with pytest.raises(LockLostError, match="cancelled"):
        lock.assert_held()


@pytest.mark.parametrize("cancels", [0, 2], ids=["by the end of asyncio.run", "twice by the program"])
def test_work_is_cancelled_once(service: Service, cancels: int) -> None:
    # asyncio.run cancels its tasks in the order of a set, so one firing could pass by chance.
    names = [f"job-{i}" for i in range(20)]
    started, rolled_back = asyncio.Semaphore(0), []

    async def work(lock: AsyncLock) -> None:
        try:
            started.release()
            await asyncio.sleep(PATIENCE)
        except asyncio.CancelledError:
            for _ in range(10):
                await asyncio.sleep(0)
            rolled_back.append(lock.name)
            raise

    async def main() -> None:
        client = AsyncHoldfast(service.url, timeout=PATIENCE)
        firings = [asyncio.create_task(client.once(name, "monday", work)) for name in names]
        for _ in names:
            await started.acquire()
        for _ in range(cancels):
            for firing in firings:
                firing.cancel()
            await asyncio.sleep(0)
        if cancels:
            await asyncio.wait(firings)

    asyncio.run(main())
    assert sorted(rolled_back) == sorted(names)


def test_only_the_first_and_the_last_cancellation_are_kept(service: Service) -> None:
    """anyio, and so FastAPI, cancels a task in every turn of the loop until it ends."""
    started, rolled_back = asyncio.Event(), asyncio.Event()

    async def work(_lock: AsyncLock) -> None:
        try:
            started.set()
            await asyncio.sleep(PATIENCE)
        finally:
            await rolled_back.wait()

    async def main() -> None:
        firing = asyncio.create_task(AsyncHoldfast(service.url).once("job", "monday", work))
        await started.wait()
        for turn in range(10):
            firing.cancel(turn)
            await asyncio.sleep(0)
        rolled_back.set()
        with pytest.raises(asyncio.CancelledError) as caught:
            await firing
        assert [error.args for error in contexts_of(caught.value)] == [(9,), (0,)]

    asyncio.run(main())


def test_a_signal_handler_does_not_wait_for_the_firing_that_it_has_paused(
    client: Holdfast, service: Service
) -> None:
    def work(_lock: Lock) -> Lock:
        signal.raise_signal(signal.SIGUSR1)
        with pytest.raises(ClosedError):
            client.once("nested", "monday", lambda _lock: None)
        inner = client.acquire("inner")
        inner.assert_held()
        return inner

    previous = signal.signal(signal.SIGUSR1, lambda *_: client.close(grace=86_400))
    try:
        inner = client.once("job", "monday", work).value
    finally:
        signal.signal(signal.SIGUSR1, previous)
    assert service.next("release")["outcome"] == "succeeded"
    assert inner is not None
    assert inner.lost.wait(PATIENCE)
    with pytest.raises(LockLostError, match="closed"):
        inner.release()


def test_work_that_handles_the_error_of_a_task_group_has_succeeded(service: Service) -> None:
    async def fail() -> None:
        raise ConnectionError

    async def work(_lock: AsyncLock) -> None:
        with suppress(Exception):
            async with vars(asyncio)["TaskGroup"]() as group:
                group.create_task(fail())

    assert asyncio.run(AsyncHoldfast(service.url).once("job", "monday", work))
    assert service.next("release")["outcome"] == "succeeded"


def test_a_block_that_a_close_has_signalled_is_not_kept(client: Holdfast, service: Service) -> None:
    explicit = client.acquire("explicit", keep=60)

    @client.lock("block", keep=60)
    def work() -> int:
        client.close(grace=0)
        return 7

    with pytest.raises(LockLostError, match="work has returned") as caught:
        work()
    assert (caught.value.work_returned, caught.value.value) == (True, 7)
    assert service.next("release")["name"] == "block"
    explicit.release()
    keeps = [(one["name"], one["ttlMs"]) for one in service.requests["renew"].queue if "ttlMs" in one]
    assert keeps == [("explicit", 60_000)]


def test_the_value_of_a_nested_call_is_not_reported_as_the_outer_one(client: Holdfast) -> None:
    inner = client.lock("inner")(lambda: client.close(release=False))
    with pytest.raises(LockLostError) as caught:
        client.once("job", "monday", lambda _lock: inner())
    assert not caught.value.work_returned
    assert getattr(caught.value.__cause__, "work_returned", False)
