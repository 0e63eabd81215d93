"""Pauses the runtime's thread while uWSGI's master forks.

uWSGI forks without the GIL, and by default without Python's fork hooks. If the thread has the GIL at that
moment, the worker hangs before it runs any Python code. Only the C library's fork handlers see such a fork.
"""

from __future__ import annotations

import atexit
import os
import sys
from collections.abc import Callable
from typing import Any

from . import _limits as limits
from ._threads import unpatched

Post = Callable[[Callable[[], object]], None]


def is_master() -> bool:
    worker_id = getattr(sys.modules.get("uwsgi"), "worker_id", None)
    return worker_id is not None and worker_id() == 0 and sys.modules["uwsgi"].mule_id() == 0


def pause_at_forks(post: Post) -> None:
    """`post` runs a function on the thread that is to pause."""
    if not is_master() or "py-call-uwsgi-fork-hooks" in sys.modules["uwsgi"].opt:
        return
    master, new_lock, sleep = os.getpid(), unpatched("_thread", "allocate_lock"), unpatched("time", "sleep")
    forks: list[Any] = []

    def before() -> None:
        if os.getpid() != master:
            return
        running, forking = new_lock(), new_lock()
        running.acquire()
        forking.acquire()
        forks.append(forking)
        post(lambda: (running.release(), forking.acquire(timeout=limits.FORK_PAUSE_MAX)))
        running.acquire(timeout=limits.FORK_PAUSE_MAX)
        # The thread needs the GIL once more to begin its wait.
        sleep(limits.POLL)

    def after() -> None:
        if forks:
            forks.pop().release()

    try:
        _register(before, after)
    except (ImportError, AttributeError, OSError, MemoryError) as error:
        raise RuntimeError(
            "Holdfast can't prepare for uWSGI's fork here: add --py-call-uwsgi-fork-hooks or --lazy-apps"
        ) from error


def _register(before: Callable[[], None], after: Callable[[], None]) -> None:
    # Some builds of Python lack this module.
    import ctypes

    libc = ctypes.CDLL(None)
    handlers = [ctypes.CFUNCTYPE(None)(function) for function in (before, after)]
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(handlers))
    if hasattr(libc, "__register_atfork"):
        # glibc has only this name. It can also remove the handlers before the interpreter is gone.
        owner = ctypes.c_void_p(id(handlers))
        failure = libc["__register_atfork"](*handlers, None, owner)
        atexit.register(libc["__cxa_finalize"], owner)
    else:
        failure = libc.pthread_atfork(*handlers, None)
    if failure:
        raise OSError(failure, os.strerror(failure))
