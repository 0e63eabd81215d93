"""Pairs direct calls of `__enter__` and `__exit__`, such as those of a wrapper class.

An exit belongs to the only open entry, or else to the latest one that the same function call made.
If neither applies, it can't tell which claim is its own. It then releases nothing, because another
block may still rely on that claim, and the last exit releases them all.
"""

from __future__ import annotations

import inspect
import os
import threading
from contextlib import AbstractContextManager
from types import FrameType
from typing import Generic, TypeVar

E = TypeVar("E")

_PROTOCOL_METHODS = frozenset({"__enter__", "__exit__", "__aenter__", "__aexit__"})


def _caller() -> tuple[FrameType | None, int]:
    """The nearest frame outside this package and any wrapper's methods, and its position in its code."""
    frame = inspect.currentframe()
    while frame is not None and frame.f_globals.get("__package__") == __package__:
        frame = frame.f_back
    if frame is not None and frame.f_code.co_name not in _PROTOCOL_METHODS:
        return frame, frame.f_lineno
    while frame is not None and frame.f_code.co_name in _PROTOCOL_METHODS:
        frame = frame.f_back
    # A `with` statement enters and leaves on one line, so only the instruction tells them apart.
    return frame, frame.f_lasti if frame else 0


class DirectCalls(Generic[E]):
    def __init__(self) -> None:
        # Each entry, with the frame that made it and that frame's position.
        self._open: list[tuple[E, FrameType | None, int]] = []
        self._unmatched_exits = 0
        # By process, because a fork can copy a mutex that is held.
        self._mutexes: dict[int, AbstractContextManager[bool]] = {}

    def __reduce__(self) -> tuple[type[DirectCalls[E]], tuple[()]]:
        return DirectCalls, ()

    def enter(self, entry: E) -> None:
        frame, position = _caller()
        with self._mutex():
            self._open.append((entry, frame, position))

    def exit(self) -> list[E]:
        """Returns the entries whose blocks have certainly ended, the caller's first if it is known."""
        frame, position = _caller()
        with self._mutex():
            if not self._open:
                raise RuntimeError("This lock object was left without being entered")
            # A thread pool's loop makes the calls of different blocks from one position.
            own = [i for i, (_, by, at) in enumerate(self._open) if by and by is frame and at != position]
            ended = [self._open.pop(own[-1])] if own else []
            self._unmatched_exits += 0 if own else 1
            if self._unmatched_exits >= len(self._open):
                ended += self._open
                self._open, self._unmatched_exits = [], 0
        return [entry for entry, _, _ in ended]

    def _mutex(self) -> AbstractContextManager[bool]:
        return self._mutexes.setdefault(os.getpid(), threading.RLock())
