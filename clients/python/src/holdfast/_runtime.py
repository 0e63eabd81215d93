"""The daemon thread on which all clients of a process run, and the ways to call into it.

The thread has an event loop of its own, so locks are renewed whatever the callers' threads and
loops are doing. It starts with the first call, and again in the child after a fork.
"""

from __future__ import annotations

import asyncio
import atexit
import os
import random
import selectors
import socket
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, Generic, TypeVar

from . import _limits as limits
from ._errors import UnavailableError

T = TypeVar("T")
Work = Callable[[], Coroutine[Any, Any, T]]

# Unlike time.monotonic, these clocks count while the machine sleeps, and tests that freeze the
# time leave them alone.
now: Callable[[], float]
if sys.platform == "linux":
    now = partial(time.clock_gettime, time.CLOCK_BOOTTIME)
elif sys.platform == "win32":
    now = time.monotonic
else:
    now = partial(time.clock_gettime, time.CLOCK_MONOTONIC)

# Not the module's generator: the program may have seeded it.
jitter = random.Random()


def settle(future: asyncio.Future[T], result: T) -> None:
    if not future.done():
        future.set_result(result)


async def in_thread(function: Callable[[], T]) -> T:
    """Calls a blocking function. Not in an executor, whose threads would delay the interpreter's exit."""
    loop = asyncio.get_running_loop()
    outcome: asyncio.Future[tuple[T] | Exception] = loop.create_future()

    def call() -> None:
        result: tuple[T] | Exception
        try:
            result = (function(),)
        except Exception as error:
            result = error
        loop.call_soon_threadsafe(settle, outcome, result)

    threading.Thread(target=call, name="holdfast-call", daemon=True).start()
    result = await outcome
    if isinstance(result, Exception):
        raise result
    return result[0]


class _Loop(asyncio.SelectorEventLoop):
    def time(self) -> float:
        return now()

    async def getaddrinfo(self, *args: Any, **kwargs: Any) -> Any:
        return await in_thread(partial(socket.getaddrinfo, *args, **kwargs))


class Mailbox:
    """Runs functions on a loop, in order. Any thread may post, and many posts share one wakeup."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self._functions: deque[Callable[[], object]] = deque()
        self._is_awake = False

    def post(self, function: Callable[[], object]) -> None:
        self._functions.append(function)
        if self._is_awake:
            return
        try:
            self._is_awake = True
            # Nobody is left to notify on a loop that was closed.
            with suppress(RuntimeError):
                self.loop.call_soon_threadsafe(self._drain)
        except BaseException:
            # After a KeyboardInterrupt the next post must wake the loop.
            self._is_awake = False
            raise

    def _drain(self) -> None:
        self._is_awake = False
        for _ in range(len(self._functions)):
            self._functions.popleft()()


_callers = threading.local()


def callers_mailbox() -> Mailbox:
    """The mailbox of the running loop."""
    loop = asyncio.get_running_loop()
    mailbox: Mailbox | None = getattr(_callers, "mailbox", None)
    if mailbox is None or mailbox.loop is not loop:
        mailbox = _callers.mailbox = Mailbox(loop)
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
        self.task = asyncio.create_task(self._work())
        self.task.add_done_callback(self._finished)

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


class Runtime:
    def __init__(self) -> None:
        # Not epoll or kqueue: a child process would share their state with its parent.
        self._selector = getattr(selectors, "PollSelector", selectors.SelectSelector)()
        self.loop = _Loop(self._selector)
        self.post = Mailbox(self.loop).post
        # Guards the state of claims, which callers' threads read and end.
        self.mutex = threading.RLock()
        # Each says whether a connection has releases to send.
        self.release_checks: set[Callable[[], bool]] = set()
        # True in a child process, where the thread does not exist.
        self.is_inherited = False
        self._thread = threading.Thread(target=self.loop.run_forever, name="holdfast", daemon=True)
        self._thread.start()

    def run(self, work: Work[T], undo: Callable[[T], object] | None = None) -> T:
        """Blocks until the work is done. If the caller is interrupted, `undo` gets any result."""
        done = threading.Lock()
        done.acquire()
        job = _Job(work, undo, done.release)
        try:
            self.post(job.start)
            # A finalizer may call at these times, and would wait forever.
            if sys.is_finalizing() or threading.get_ident() == self._thread.ident:
                raise UnavailableError("A finalizer can't wait for the service")
            done.acquire()
            return job.task.result()
        except BaseException:
            self.post(job.abandon)
            raise

    async def run_async(self, work: Work[T], undo: Callable[[T], object] | None = None) -> T:
        """Like `run`, for a caller on an event loop."""
        mailbox = callers_mailbox()
        done: asyncio.Future[None] = mailbox.loop.create_future()
        job = _Job(work, undo, partial(mailbox.post, partial(settle, done, None)))
        try:
            self.post(job.start)
            await done
        except BaseException:
            self.post(job.abandon)
            raise
        return job.task.result()

    async def finish(self) -> None:
        give_up_at = now() + limits.FINISH
        while True:
            # Cancelled calls need a turn of the loop to queue their releases.
            await asyncio.sleep(0.002)
            if now() >= give_up_at or not any(check() for check in self.release_checks):
                return

    def disown(self) -> None:
        """Detaches a child process from its parent's sockets, without closing them for the parent."""
        self.is_inherited = True
        null = os.open(os.devnull, os.O_RDWR)
        for key in list(self._selector.get_map().values()):
            # The number stays in use, because a socket object will close it one day.
            if key.fd != null:
                os.dup2(null, key.fd, inheritable=False)
        os.close(null)


_current: Runtime | None = None
_starting = threading.RLock()
# Kept, so that the garbage collector does not report the parent's tasks as destroyed.
_inherited: list[tuple[Runtime, object]] = []


def current() -> Runtime:
    global _current
    if _current is None:
        with _starting:
            _current = _current or Runtime()
    return _current


def _after_fork() -> None:
    global _current, _starting
    _starting = threading.RLock()
    jitter.seed()
    runtime, _current = _current, None
    if runtime is not None:
        runtime.loop.set_exception_handler(lambda _loop, _context: None)
        _inherited.append((runtime, asyncio.all_tasks(runtime.loop)))
        runtime.disown()


@atexit.register
def _before_exit() -> None:
    """Sends the releases of calls that were just interrupted. Held locks end with their TTL."""
    if _current is not None:
        _current.run(_current.finish)


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_after_fork)
