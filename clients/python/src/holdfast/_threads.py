"""Threads and blocking waits that also work after gevent has patched the standard library.

gevent turns threads into greenlets, which run only while the others wait. Renewals need a real
thread. The program's own functions need a greenlet, because gevent's sockets belong to one thread.
"""

from __future__ import annotations

import importlib
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from . import _limits as limits

Starter = Callable[[Callable[[], object]], object]


def _gevent() -> Any:
    """The module, if it has patched this process."""
    monkey = sys.modules.get("gevent.monkey")
    is_patched = monkey and (monkey.is_module_patched("socket") or monkey.is_module_patched("threading"))
    return sys.modules["gevent"] if is_patched else None


def unpatched(module: str, name: str) -> Any:
    if gevent := _gevent():
        return gevent.monkey.get_original(module, name)
    return getattr(sys.modules.get(module) or importlib.import_module(module), name)


def start_thread(function: Callable[[], object], name: str = "holdfast-call") -> None:
    """Starts a real daemon thread. An executor's threads would delay the interpreter's exit."""
    if _gevent():
        unpatched("_thread", "start_new_thread")(function, ())
    else:
        threading.Thread(target=function, name=name, daemon=True).start()


def starter_for_user_code() -> Starter:
    """Call this on a thread of the program. The result may be used on any thread."""
    gevent = _gevent()
    if gevent and gevent.get_hub().main_hub:
        return partial(gevent.get_hub().loop.run_callback_threadsafe, gevent.spawn)
    return start_thread


class _ThreadWaiter:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def wake(self) -> None:
        with suppress(RuntimeError):
            self._lock.release()

    def wait(self, seconds: float = limits.BLOCK_MAX) -> bool:
        return self._lock.acquire(timeout=seconds)


class _GreenletWaiter:
    def __init__(self) -> None:
        self._event = importlib.import_module("gevent.event").Event()
        self._loop = _gevent().get_hub().loop

    def wake(self) -> None:
        self._loop.run_callback_threadsafe(self._event.set)

    def wait(self, seconds: float = limits.BLOCK_MAX) -> bool:
        return bool(self._event.wait(seconds))


def new_waiter() -> _ThreadWaiter | _GreenletWaiter:
    """Blocks its creator until any thread wakes it. Unlike `Event.set`, waking takes no mutex."""
    return _GreenletWaiter() if _gevent() else _ThreadWaiter()
