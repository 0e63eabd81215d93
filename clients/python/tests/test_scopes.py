"""A lock that an interrupt has made unreachable is released. One that the program has dropped stays held."""

import asyncio
import gc
import itertools
import sys
from collections.abc import Callable
from contextlib import ExitStack, nullcontext
from types import FrameType
from typing import Any

import pytest
from scripted import PATIENCE, Service, until

from holdfast import AsyncHoldfast, Holdfast, Lock

Form = Callable[[Any], Any]


class TimeLimit(Exception):
    pass


def acquired(client: Holdfast) -> None:
    with client.acquire("a"):
        pass


def group(client: Holdfast) -> None:
    with client.acquire_all(["a", "b"]):
        pass


async def async_acquired(client: AsyncHoldfast) -> None:
    async with await client.acquire("a"):
        pass


async def async_block(client: AsyncHoldfast) -> None:
    async with client.lock("a"):
        pass


def interrupt(number: int, form: Form, client: object) -> bool:
    """Raises as a function begins or ends. Returns False if the form has fewer such points."""
    points = itertools.count()

    def profile(frame: FrameType, event: str, _argument: object) -> None:
        is_watched = frame.f_globals.get("__package__") == "holdfast"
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


@pytest.mark.parametrize("form", [acquired, group, async_acquired, async_block])
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_no_interrupt_leaves_a_scoped_lock_held(
    service: Service, form: Form, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Python ignores an exception in a generator that it discards.
    monkeypatch.setattr(sys, "unraisablehook", lambda _: None)
    client = (AsyncHoldfast if form.__name__.startswith("async") else Holdfast)(service.url, timeout=PATIENCE)
    assert next(number for number in itertools.count() if not interrupt(number, form, client)) > 50
    until(lambda: not held(service))


def test_a_lock_from_a_variable_is_released_if_its_exit_never_runs(
    client: Holdfast, service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Lock, "__exit__", lambda *_: None)
    lock = client.acquire("a")
    with lock:
        del lock
    until(lambda: not held(service))


def discarded(client: Holdfast) -> None:
    client.acquire("a")


def entered(client: Holdfast) -> None:
    with nullcontext():
        client.acquire("a").__enter__()


def kept_after_an_error(client: Holdfast) -> None:
    lock = client.acquire("a")
    try:
        int(lock.name)
    except ValueError:
        return
    with lock:
        pass


def passed_on(client: Holdfast) -> None:
    with nullcontext(client.acquire("a")):
        pass


def popped(client: Holdfast) -> None:
    with ExitStack() as stack:
        stack.enter_context(client.lock("a"))
        (lambda: stack.pop_all())()


@pytest.mark.parametrize("form", [discarded, entered, kept_after_an_error, passed_on, popped])
def test_a_lock_that_is_dropped_on_purpose_stays_held(client: Holdfast, service: Service, form: Form) -> None:
    form(client)
    gc.collect()
    # This sends the releases of all claims that count as left.
    client.close(release=False)
    assert held(service)
