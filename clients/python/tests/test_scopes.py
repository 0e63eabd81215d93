"""A lock that an interrupt has made unreachable is released. One that the program has dropped stays held."""

import asyncio
import gc
import itertools
import sys
from collections.abc import Callable
from contextlib import AsyncExitStack, ExitStack, suppress
from types import FrameType
from typing import Any

import pytest
from scripted import PATIENCE, Service, until

from holdfast import AsyncHoldfast, Holdfast, Lock

Form = Callable[[Any], Any]


class TimeLimit(Exception):
    pass


def try_finally(client: Holdfast) -> None:
    lock = client.acquire("a")
    try:
        for _ in range(2):
            if not lock.name:
                return
    finally:
        lock.release()


def if_acquired(client: Holdfast) -> None:
    lock = client.try_acquire("a")
    if not lock:
        return
    with lock:
        pass


def through_a_function(client: Holdfast) -> None:
    def acquire() -> Lock:
        return client.acquire("a")

    with acquire():
        pass


def stacked_block(client: Holdfast) -> None:
    with ExitStack() as stack:
        [stack.enter_context(client.lock(name)) for name in "a"]


def stacked_group(client: Holdfast) -> None:
    with ExitStack() as stack:
        stack.enter_context(client.acquire_all(["a", "b"]))


async def async_finally(client: AsyncHoldfast) -> None:
    lock = await client.acquire("a")
    try:
        lock.assert_held()
    finally:
        await lock.release()


async def async_stack(client: AsyncHoldfast) -> None:
    async with AsyncExitStack() as stack:
        await stack.enter_async_context(client.lock("a"))


def interrupt(number: int, form: Form, client: object) -> bool:
    """Raises as a function begins or ends. Returns False if the form has fewer such points."""
    points = itertools.count()

    def profile(frame: FrameType, event: str, _argument: object) -> None:
        module = frame.f_globals.get("__name__", "")
        is_watched = module.startswith(("holdfast", "contextlib")) and module != "holdfast._scopes"
        is_point = event in ("call", "c_return") or (event == "return" and isinstance(client, Holdfast))
        if is_watched and is_point and next(points) == number:
            raise TimeLimit

    try:
        sys.setprofile(profile)
        if coroutine := form(client):
            asyncio.run(coroutine)
    except TimeLimit:
        pass
    finally:
        sys.setprofile(None)
    return next(points) > number


def held(service: Service) -> set[str]:
    gc.collect()
    return service.tokens_of("acquire") - service.tokens_of("release")


@pytest.mark.parametrize(
    "form",
    [try_finally, if_acquired, through_a_function, stacked_block, stacked_group, async_finally, async_stack],
)
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_no_interrupt_leaves_a_scoped_lock_held(
    service: Service, form: Form, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Python ignores an exception in a generator that it discards.
    monkeypatch.setattr(sys, "unraisablehook", lambda _: None)
    client = (AsyncHoldfast if form.__name__.startswith("async") else Holdfast)(service.url, timeout=PATIENCE)
    assert next(number for number in itertools.count() if not interrupt(number, form, client)) > 50
    until(lambda: not held(service))


def discarded(client: Holdfast) -> None:
    client.acquire("a")


def released_if_unwanted(client: Holdfast) -> None:
    lock = client.acquire("a")
    try:
        is_wanted = bool(lock.name)
    finally:
        if not is_wanted:
            lock.release()


def released_on_failure(client: Holdfast) -> None:
    lock = client.acquire("a")
    try:
        lock.assert_held()
    except BaseException:
        lock.release()
        raise


def released_on_success(client: Holdfast) -> None:
    with suppress(ValueError):
        lock = client.acquire("a")
        int(lock.name)
        lock.release()


def replaced(client: Holdfast) -> None:
    lock = client.acquire("a")
    lock = client.acquire("b")
    with lock:
        pass


def popped(client: Holdfast) -> None:
    with ExitStack() as stack:
        stack.enter_context(client.lock("a"))
        stack.pop_all()


def never_closed(client: Holdfast) -> None:
    with ExitStack():
        ExitStack().enter_context(client.lock("a"))


def test_a_lock_that_is_dropped_on_purpose_stays_held(client: Holdfast, service: Service) -> None:
    forms = [
        discarded,
        released_if_unwanted,
        released_on_failure,
        released_on_success,
        replaced,
        popped,
        never_closed,
    ]
    for form in forms:
        form(client)
    gc.collect()
    # This sends the releases of all claims that count as left.
    client.close(release=False)
    assert len(held(service)) == len(forms)
