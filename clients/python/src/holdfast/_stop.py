"""Ends a campaign or firing when the program sets an event. An event calls nobody back, so it is polled."""

from __future__ import annotations

import asyncio
from typing import Protocol, cast

from . import _limits as limits
from ._errors import BadRequestError
from ._job import Job, Work
from ._options import LockOptions


class Stop(Protocol):
    """Such as a `threading.Event` or an `asyncio.Event`."""

    def is_set(self) -> bool: ...


class StoppedError(Exception):
    """The event was set while the call waited for its lock. The program never sees this."""


def is_stopped(stop: Stop | None) -> bool:
    return stop is not None and stop.is_set()


def checked_stop(stop: Stop) -> Stop:
    if not callable(getattr(stop, "is_set", None)):
        raise BadRequestError(f"stop must be an event, not of type {type(stop).__name__}")
    return stop


def with_stop(options: LockOptions, stop: Stop | None) -> LockOptions:
    """The event travels as an option, because a subclass may override `acquire`."""
    return options if stop is None else cast(LockOptions, {**options, "_stop": checked_stop(stop)})


async def until_stopped[T](work: Work[T], stop: Stop, loop: asyncio.AbstractEventLoop) -> T:
    """For a job. Cancels the work once the event is set."""
    job = Job(work, undo=lambda _result: None)
    timer: asyncio.TimerHandle

    def check() -> None:
        nonlocal timer
        timer = loop.call_later(limits.TICK, check)
        if stop.is_set():
            job.abandon()

    timer = loop.call_later(limits.TICK, check)
    try:
        return await job.run(if_abandoned=StoppedError)
    finally:
        timer.cancel()
