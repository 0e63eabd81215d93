"""The client's own event loop, which is safe across forks and does not depend on gevent's hub."""

from __future__ import annotations

import asyncio
import os
import selectors
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from ._errors import unavailable_error
from ._threads import Starter, start_thread, unpatched

# Unlike time.monotonic, these clocks count while the machine sleeps, and tests that freeze the
# time leave them alone.
now: Callable[[], float]
if sys.platform == "linux":
    now = partial(time.clock_gettime, time.CLOCK_BOOTTIME)
elif sys.platform == "win32":
    now = time.monotonic
else:
    now = partial(time.clock_gettime, time.CLOCK_MONOTONIC)

_ignores_wall_clock = False


def wall_time() -> float:
    """If a virtual machine was paused, only the wall clock may show it. Only its jumps matter."""
    return now() if _ignores_wall_clock else time.time()


def ignore_wall_clock() -> None:
    """For a process whose tests move the clock. To earlier claims, the clock seems to be set back."""
    global _ignores_wall_clock
    _ignores_wall_clock = True


# Not epoll or kqueue: a child process would share their state with its parent.
if TYPE_CHECKING or hasattr(selectors, "PollSelector"):
    _BaseSelector = selectors.PollSelector
elif sys.platform == "win32":
    _BaseSelector = selectors.SelectSelector
else:

    class _BaseSelector(selectors._PollLikeSelector):
        """eventlet has removed `PollSelector`."""

        _EVENT_READ = unpatched("select", "POLLIN")
        _EVENT_WRITE = unpatched("select", "POLLOUT")


def settle[T](future: asyncio.Future[T], result: T) -> None:
    if not future.done():
        future.set_result(result)


async def off_loop[T](start: Starter, function: Callable[[], T]) -> T:
    """Calls a blocking function."""
    loop = asyncio.get_running_loop()
    outcome: asyncio.Future[tuple[T] | Exception] = loop.create_future()

    def call() -> None:
        result: tuple[T] | Exception
        try:
            result = (function(),)
        except Exception as error:
            result = error
        loop.call_soon_threadsafe(settle, outcome, result)

    try:
        start(call)
    except RuntimeError as error:
        raise unavailable_error(f"No thread could be started: {error}", error) from error
    result = await outcome
    if isinstance(result, Exception):
        raise result
    return result[0]


class _Selector(_BaseSelector):
    # True while only a socket or another thread can wake the loop.
    is_idle = False

    def __init__(self) -> None:
        self._selector_cls = lambda: unpatched("select", "poll")()
        super().__init__()
        self._files: dict[int, os.stat_result] = {}

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        key = super().register(fileobj, events, data)
        if sys.platform != "win32":
            self._files[key.fd] = os.fstat(key.fd)
        return key

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self.is_idle = timeout is None
        ready = super().select(timeout)
        self.is_idle = False
        return ready

    def disown(self) -> None:
        """Detaches a child process from its parent's sockets, without closing them for the parent."""
        null = os.open(os.devnull, os.O_RDWR)
        for number, file in self._files.items():
            # The number may have been closed, or reused for another file.
            with suppress(OSError):
                if os.path.samestat(file, os.fstat(number)):
                    # The number stays in use, because a socket object will close it one day.
                    os.dup2(null, number, inheritable=False)
        os.close(null)


class Loop(asyncio.SelectorEventLoop):
    time = staticmethod(now)

    def __init__(self) -> None:
        self.selector = _Selector()
        super().__init__(self.selector)
        # In debug mode, asyncio calls log handlers on this loop.
        self.set_debug(False)

    async def getaddrinfo(self, *args: Any, **kwargs: Any) -> Any:
        return await off_loop(start_thread, partial(unpatched("socket", "getaddrinfo"), *args, **kwargs))
