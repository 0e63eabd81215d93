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
import time
import traceback
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, Protocol

from . import _limits as limits
from . import _uwsgi
from ._background import Background
from ._errors import UnavailableError
from ._job import Job, Work, in_task
from ._log import Log
from ._loop import Loop, now, settle
from ._mailbox import NO_TOPIC, RuntimeMailbox, Topic, callers_mailbox
from ._threads import new_waiter, start_thread, starter_for_user_code, unpatched

# Not the module's generator: the program may have seeded it.
jitter = random.Random()


class Active(Protocol):
    """A connection that has locks or calls, or had some a moment ago."""

    def has_releases(self) -> bool: ...

    def awaits_confirmations(self) -> bool: ...

    def warn_at_exit(self) -> None: ...

    def hang_up_if_idle(self) -> None: ...

    def restart_ticks(self) -> None: ...


class Runtime:
    def __init__(self) -> None:
        self.loop = Loop()
        self.start_user_code = starter_for_user_code()
        self.log = Log(self.loop, self.start_user_code)
        # The ends of claims, for the program's meter. A meter that blocks also blocks new acquires, so the
        # queue is no longer than the number of claims.
        self.reports = Background(self.loop, self.start_user_code)
        self.active: set[Active] = set()
        self._mailbox = RuntimeMailbox(self.loop)
        self.defer = self._mailbox.defer
        self._pid = os.getpid()
        self._is_ended = False
        # From the start of `finish` on. A later handler of `atexit` may still make calls.
        self._is_exiting = False
        self._is_in_uwsgi = "uwsgi" in sys.modules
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

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Starts a background task. An unexpected error is logged, and followed by `restart_ticks`."""
        task = self.loop.create_task(coroutine)
        task.add_done_callback(lambda _task: task.cancelled() or task.result())
        return task

    def run[T](self, work: Work[T], undo: Callable[[T], object] | None = None, topic: Topic = NO_TOPIC) -> T:
        """Blocks until the work is done. If the caller is interrupted, `undo` gets any result."""
        # A finalizer may call at these times, and would wait forever.
        if sys.is_finalizing() or asyncio._get_running_loop() is self.loop:
            if undo is None:
                self.post(Job(work).start)
            raise UnavailableError("A finalizer can't wait for the service")
        done = new_waiter()
        job = Job(work, undo, done.wake)
        try:
            self._mailbox.post(job.start, topic)
            while not done.wait():
                pass
            if self.may_fork_unseen:
                self._come_to_rest()
            return job.result()
        except BaseException:
            self.post(job.abandon)
            raise

    async def run_async[T](
        self, work: Work[T], undo: Callable[[T], object] | None = None, topic: Topic = NO_TOPIC
    ) -> T:
        """Like `run`, for a caller on an event loop."""
        mailbox = callers_mailbox()
        done: asyncio.Future[None] = mailbox.loop.create_future()
        job = Job(work, undo, partial(mailbox.post, partial(settle, done, None)))
        try:
            self._mailbox.post(job.start, topic)
            await done
            if self.may_fork_unseen:
                self._come_to_rest()
            return job.result()
        except BaseException:
            self.post(job.abandon)
            raise

    @property
    def may_fork_unseen(self) -> bool:
        """True in uWSGI's master, whose calls must be over when they return."""
        return self._is_in_uwsgi and _uwsgi.is_master()

    @property
    def can_finish_later(self) -> bool:
        """Whether a release may go on after its call has returned, because the exit will wait for it."""
        # The parent of a daemonic process, such as a worker of a `Pool`, ends it with a signal.
        current_process = getattr(sys.modules.get("multiprocessing"), "current_process", None)
        is_daemonic = current_process is not None and current_process().daemon
        return not (self._is_exiting or self.may_fork_unseen or is_daemonic)

    async def finish(self) -> None:
        is_first_call, self._is_exiting = not self._is_exiting, True
        while True:
            # Cancelled calls need a turn of the loop to queue their releases.
            await asyncio.sleep(limits.POLL)
            if not any(one.awaits_confirmations() for one in list(self.active)):
                break
        if is_first_call:
            for one in list(self.active):
                one.warn_at_exit()
        give_up_at = now() + limits.FINISH
        while now() < give_up_at:
            if not self.log.is_writing and not any(one.has_releases() for one in list(self.active)):
                return
            await asyncio.sleep(limits.POLL)

    def disown(self) -> None:
        # A later descendant may get the same process id.
        self._pid = 0
        self.loop.selector.disown()

    def end(self) -> None:
        def stop() -> None:
            self._is_ended = True
            self.loop.stop()

        self.post(stop)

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
        self._mailbox.close()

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


_IMPORTED_BY = os.getpid()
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
        elif pid != _IMPORTED_BY:
            # `multiprocessing` removes the handlers that a child has inherited.
            atexit.register(_before_exit)
    return _runtimes[pid]


def _disown_inherited() -> None:
    jitter.seed()
    for pid in list(_runtimes):
        if pid != os.getpid() and (runtime := _runtimes.pop(pid, None)):
            _inherited.append((runtime, asyncio.all_tasks(runtime.loop)))
            runtime.disown()


@atexit.register
def _before_exit() -> None:
    """Finishes early releases, and those of interrupted calls. Held locks end with their TTL."""
    if runtime := _runtimes.get(os.getpid()):
        runtime.run(partial(in_task, runtime.finish))


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_disown_inherited)
