"""Runs the client's operations on the runtime's thread, without an asyncio task for each.

A task needs a turn of the event loop to start, one for each response and one to report its result.
A job continues its coroutine in the callback that brings the response. In return, the coroutine
can await only a `Pending`. Code that needs asyncio goes through `in_task`.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Generator, Iterable
from typing import Any

from . import _limits as limits

type Work[T] = Callable[[], Coroutine[Any, Any, T]]


class Pending[T]:
    """A value that comes later. One job can await it, before it has come."""

    done: Callable[[T], None] | None = None

    def resolve(self, value: T) -> None:
        if self.done is not None:
            self.done(value)

    def __await__(self) -> Generator[Pending[T], T, T]:
        try:
            return (yield self)
        finally:
            self.done = None


class Job[T]:
    """`notify` is called when the work has ended. `undo` gets a result that the caller no longer wants."""

    __slots__ = ("_coroutine", "_notify", "_result", "_undo", "_work", "error")
    _result: T

    def __init__(
        self,
        work: Work[T],
        undo: Callable[[T], object] | None = None,
        notify: Callable[[], None] | None = None,
    ) -> None:
        self._work = work
        self._undo = undo
        self._notify = notify
        # None before the start and after the end.
        self._coroutine: Coroutine[Pending[Any], Any, T] | None = None
        self.error: BaseException | None = None

    def start(self) -> None:
        self._continue(None)

    def result(self) -> T:
        if self.error is not None:
            raise self.error
        return self._result

    async def join(self) -> None:
        """Waits for the end of a job that has started, in place of `notify`."""
        if self._coroutine is not None:
            end: Pending[None] = Pending()
            self._notify = lambda: end.resolve(None)
            await end

    async def run(self, if_abandoned: type[Exception]) -> T:
        """Runs it as a part of the calling job, which gets that error if someone else abandons it."""
        try:
            self.start()
            await self.join()
        except asyncio.CancelledError:
            self.abandon()
            raise
        if isinstance(self.error, asyncio.CancelledError):
            raise if_abandoned
        return self.result()

    def abandon(self) -> None:
        """The caller was interrupted. A job without `undo`, such as a release, runs to its end."""
        if self._undo is None:
            return
        if self._coroutine is not None:
            self._continue(None, is_cancelled=True)
        elif hasattr(self, "_result"):
            self._undo(self._result)

    def _continue(self, value: object, is_cancelled: bool = False) -> None:
        try:
            coroutine = self._coroutine = self._coroutine or self._work()
            pending = coroutine.throw(asyncio.CancelledError()) if is_cancelled else coroutine.send(value)
            pending.done = self._continue
            return
        except StopIteration as end:
            self._result = end.value
        except BaseException as error:
            self.error = error
        self._coroutine = None
        if self._notify is not None:
            self._notify()


async def run_all(works: Iterable[Work[None]], is_cancellable: bool = False) -> None:
    """Runs a bounded number of the works at a time. When all have ended, it raises the first error."""
    jobs: deque[Job[None]] = deque()
    errors: list[BaseException] = []

    async def join_oldest() -> None:
        await jobs[0].join()
        if (error := jobs.popleft().error) is not None:
            errors.append(error)

    try:
        for work in works:
            jobs.append(Job(work, (lambda _: None) if is_cancellable else None))
            jobs[-1].start()
            if len(jobs) == limits.GROUP_OPEN_MAX:
                await join_oldest()
        while jobs:
            await join_oldest()
    except asyncio.CancelledError:
        for job in jobs:
            job.abandon()
        raise
    if errors:
        raise errors[0]


async def in_task[T](work: Work[T]) -> T:
    """Lets a job await work that uses asyncio."""
    task = asyncio.create_task(work())
    end: Pending[object] = Pending()
    # asyncio would log an error that an interrupted caller never reads.
    task.add_done_callback(lambda _task: end.resolve(task.cancelled() or task.exception()))
    try:
        await end
    except asyncio.CancelledError:
        task.cancel()
        raise
    return task.result()
