"""Which outcome a firing reports. The suite in test/clients has the scenarios with real servers."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import suppress
from functools import partial, wraps
from typing import Any

import pytest
from scripted import PATIENCE, Service

from holdfast import AsyncHoldfast, AsyncLock, Holdfast, Lock, LockLostError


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


def assert_held(lock: Lock) -> None:
    with suppress(LockLostError):
        lock.assert_held()


def renew(lock: Lock) -> None:
    with suppress(LockLostError):
        lock.renew()


@pytest.mark.parametrize("is_late", [True, False])
@pytest.mark.parametrize(
    "check",
    [lambda lock: bool(lock.lost), lambda lock: lock.ended.wait(0), Lock.remaining, assert_held, renew],
    ids=["lost", "ended", "remaining", "assert_held", "renew"],
)
def test_work_has_failed_only_if_it_has_seen_the_close(
    client: Holdfast, service: Service, check: Callable[[Lock], object], is_late: bool
) -> None:
    def work(lock: Lock) -> None:
        check(lock)
        client.close(grace=0)
        if is_late:
            check(lock)

    if is_late:
        with pytest.raises(LockLostError, match="closed"):
            client.once("job", "monday", work)
    else:
        assert client.once("job", "monday", work)
    assert service.next("release")["outcome"] == ("failed" if is_late else "succeeded")


@pytest.mark.parametrize("cause", ["close", "cancel"])
def test_work_that_catches_its_cancellation_has_failed(service: Service, cause: str) -> None:
    async def main() -> None:
        started = asyncio.Event()

        async def work(_lock: AsyncLock) -> None:
            started.set()
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(PATIENCE)

        async with AsyncHoldfast(service.url, timeout=PATIENCE) as client:
            firing = asyncio.create_task(client.once("job", "monday", work))
            await started.wait()
            await client.close(grace=0) if cause == "close" else firing.cancel()
            with pytest.raises(LockLostError if cause == "close" else asyncio.CancelledError):
                await firing

    asyncio.run(main())
    assert service.next("release")["outcome"] == "failed"
