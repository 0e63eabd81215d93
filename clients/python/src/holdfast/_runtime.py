"""The daemon thread on which all clients of a process run, and the ways to call into it.

The thread has an event loop of its own, so locks are renewed whatever the callers' threads and
loops are doing. It starts with the first call, and again in the child after a fork.
"""

from __future__ import annotations

import asyncio
import atexit
import os
import random
import sys
import threading
import time
import traceback
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, Generic, Protocol, TypeVar

from . import _limits as limits
from . import _uwsgi
from ._errors import UnavailableError
from ._log import Log
from ._loop import Loop, now, settle
from ._threads import new_waiter, start_thread, starter_for_user_code, unpatched

T = TypeVar("T")
Work = Callable[[], Coroutine[Any, Any, T]]

# Not the module's generator: the program may have seeded it.
jitter = random.Random()


class Mailbox:
    """Runs functions on a loop, in order. Any thread may post, and many posts share one wakeup."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self._functions: deque[Callable[[], object]] = deque()
        self._drains = 0
        self._woken_after = -1

    def post(self, function: Callable[[], object]) -> None:
        self._functions.append(function)
        drains = self._drains
        if self._woken_after == drains:
            return
        try:
            self.wake()
        except RuntimeError:
            # Nobody is left to notify on a loop that was closed.
            if not self.loop.is_closed():
                raise
        # Set last, so that nobody relies on a wakeup that a signal handler delays or prevents.
        self._woken_after = drains

    def wake(self) -> None:
        self.loop.call_soon_threadsafe(self._drain)

    def _drain(self) -> None:
        self._drains += 1
        for _ in range(len(self._functions)):
            self._functions.popleft()()


class _CallersMailbox(Mailbox):
    """A signal handler can abort a drain here. A second one follows, and may repeat a function."""

    def wake(self) -> None:
        super().wake()
        super().wake()

    def _drain(self) -> None:
        self._drains += 1
        for _ in range(len(self._functions)):
            self._functions[0]()
            self._functions.popleft()


_callers = threading.local()


def callers_mailbox() -> Mailbox:
    """The mailbox of the running loop."""
    loop = asyncio.get_running_loop()
    mailbox: Mailbox | None = getattr(_callers, "mailbox", None)
    if mailbox is None or mailbox.loop is not loop:
        mailbox = _callers.mailbox = _CallersMailbox(loop)
    return mailbox


class _Job(Generic[T]):
    """A coroutine that runs for a caller on another thread."""

    __slots__ = ("_notify", "_undo", "_work", "task")
    task: asyncio.Task[T]

    def __init__(self, work: Work[T], undo: Callable[[T], object] | None, notify: Callable[[], None]) -> None:
        self._work = work
        self._undo = undo
        self._notify = notify

    def start(self) -> None:
        try:
            self.task = asyncio.create_task(self._work())
            self.task.add_done_callback(self._finished)
        except BaseException:
            self._notify()
            raise

    def result(self) -> T:
        if not hasattr(self, "task") or not self.task.done():
            raise UnavailableError("The client's thread could not start the call; its log has the cause")
        return self.task.result()

    def abandon(self) -> None:
        """The caller was interrupted. A job without `undo`, such as a release, runs to its end."""
        if self._undo is None or not hasattr(self, "task") or self.task.cancel():
            return
        if not self.task.cancelled() and self.task.exception() is None:
            self._undo(self.task.result())

    def _finished(self, task: asyncio.Task[T]) -> None:
        if not task.cancelled():
            # asyncio would log an error that an interrupted caller never reads.
            task.exception()
        self._notify()


class Active(Protocol):
    """A connection that has locks or calls, or had some a moment ago."""

    def has_releases(self) -> bool: ...

    def hang_up_if_idle(self) -> None: ...

    def restart_ticks(self) -> None: ...


class Runtime:
    def __init__(self) -> None:
        self.loop = Loop()
        self.start_user_code = starter_for_user_code()
        self.log = Log(self.loop, self.start_user_code)
        self.active: set[Active] = set()
        self._mailbox = Mailbox(self.loop)
        self._pid = os.getpid()
        self._is_ended = False
        self._sleep = unpatched("time", "sleep")
        self.loop.set_exception_handler(self._report)
        _uwsgi.pause_at_forks(self.post)
        start_thread(self._serve, "holdfast")

    @property
    def is_inherited(self) -> bool:
        """True in a child process, where the thread does not exist. uWSGI forks without telling Python."""
        return self._pid != os.getpid()

    def post(self, function: Callable[[], object]) -> None:
        if not self.is_inherited:
            self._mailbox.post(function)

    def run(self, work: Work[T], undo: Callable[[T], object] | None = None) -> T:
        """Blocks until the work is done. If the caller is interrupted, `undo` gets any result."""
        # A finalizer may call at these times, and would wait forever.
        if sys.is_finalizing() or asyncio._get_running_loop() is self.loop:
            if undo is None:
                self.post(_Job(work, undo, lambda: None).start)
            raise UnavailableError("A finalizer can't wait for the service")
        done = new_waiter()
        job = _Job(work, undo, done.wake)
        try:
            self._mailbox.post(job.start)
            while not done.wait():
                pass
            if _uwsgi.is_master():
                self._come_to_rest()
            return job.result()
        except BaseException:
            self.post(job.abandon)
            raise

    async def run_async(self, work: Work[T], undo: Callable[[T], object] | None = None) -> T:
        """Like `run`, for a caller on an event loop."""
        mailbox = callers_mailbox()
        done: asyncio.Future[None] = mailbox.loop.create_future()
        job = _Job(work, undo, partial(mailbox.post, partial(settle, done, None)))
        try:
            self._mailbox.post(job.start)
            await done
            if _uwsgi.is_master():
                self._come_to_rest()
            return job.result()
        except BaseException:
            self.post(job.abandon)
            raise

    async def finish(self) -> None:
        give_up_at = now() + limits.FINISH
        while now() < give_up_at:
            # Cancelled calls need a turn of the loop to queue their releases.
            await asyncio.sleep(limits.POLL)
            if not self.log.is_writing and not any(one.has_releases() for one in list(self.active)):
                return

    def disown(self) -> None:
        # A later descendant may get the same process id.
        self._pid = 0
        self.loop.selector.disown()

    def end(self) -> None:
        self._is_ended = True
        self.post(self.loop.stop)

    def _serve(self) -> None:
        """Outlives every exception: without this thread no lock is renewed, and no call ends."""
        has_run = False
        while not self._is_ended:
            try:
                if has_run:
                    self._sleep(limits.RESTART_PAUSE)
                    self._recover()
                has_run = True
                self.loop.run_forever()
            except BaseException as error:
                with suppress(Exception):
                    self._log_error("The event loop has failed, and is restarted", error)
        self.loop.close()

    def _recover(self) -> None:
        """Replaces the callbacks that an exception, such as `MemoryError`, may have cut short."""
        self._mailbox.wake()
        for connection in self.active:
            connection.restart_ticks()

    def _report(self, _loop: object, context: dict[str, Any]) -> None:
        # Stopping needs no memory, and `_serve` then tries to recover until that succeeds.
        self.loop.stop()
        self._log_error(context["message"], context.get("exception"))

    def _log_error(self, message: str, error: BaseException | None) -> None:
        trace = "".join(traceback.format_exception(error)) if error else ""
        self.post(partial(self.log.warning, f"Holdfast: {message}\n{trace}"))

    def _come_to_rest(self) -> None:
        """Leaves no idle socket for uWSGI's workers to inherit, and no log thread that may have the GIL."""

        def hang_up() -> None:
            for connection in list(self.active):
                connection.hang_up_if_idle()
            done.wake()

        done = new_waiter()
        self.post(hang_up)
        done.wait(limits.FINISH)
        give_up_at = now() + limits.FINISH
        while now() < give_up_at:
            time.sleep(limits.POLL)
            if self.active or (self.loop.selector.is_idle and not self.log.is_writing):
                return


# By process id. It has no mutex, which a fork could copy in its locked state.
_runtimes: dict[int, Runtime] = {}
# Kept, so that the garbage collector does not run the cleanup of the parent's tasks.
_inherited: list[tuple[Runtime, object]] = []


def current() -> Runtime:
    pid = os.getpid()
    if pid not in _runtimes:
        _disown_inherited()
        runtime = Runtime()
        if _runtimes.setdefault(pid, runtime) is not runtime:
            runtime.end()
    return _runtimes[pid]


def _disown_inherited() -> None:
    jitter.seed()
    for pid in list(_runtimes):
        if pid != os.getpid() and (runtime := _runtimes.pop(pid, None)):
            _inherited.append((runtime, asyncio.all_tasks(runtime.loop)))
            runtime.disown()


@atexit.register
def _before_exit() -> None:
    """Sends the releases of calls that were just interrupted. Held locks end with their TTL."""
    if runtime := _runtimes.get(os.getpid()):
        runtime.run(runtime.finish)


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_disown_inherited)
