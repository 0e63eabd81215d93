"""Pairs direct calls of `__enter__` and `__exit__`, such as those of a wrapper class.

An exit belongs to the only open entry, or else to the latest one that the same function call made.
If neither applies, it can't tell which claim is its own. It then releases nothing, because another
block may still rely on that claim, and the last exit releases them all.
"""

from __future__ import annotations

import inspect
import itertools
import os
import threading
from contextlib import AbstractContextManager
from types import FrameType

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


class DirectCalls[E]:
    def __init__(self) -> None:
        self._numbers = itertools.count()
        self._open: dict[int, E] = {}
        # The numbers of the open entries, by the frame that made them and that frame's position.
        self._by_caller: dict[FrameType, dict[int, list[int]]] = {}
        self._unmatched_exits = 0
        # By process, because a fork can copy a mutex that is held.
        self._mutexes: dict[int, AbstractContextManager[bool]] = {}

    def __reduce__(self) -> tuple[type[DirectCalls[E]], tuple[()]]:
        return DirectCalls, ()

    def enter(self, entry: E) -> None:
        frame, position = _caller()
        with self._mutex():
            number = next(self._numbers)
            self._open[number] = entry
            if frame is not None:
                self._by_caller.setdefault(frame, {}).setdefault(position, []).append(number)

    def exit(self) -> list[E]:
        """Returns the entries whose blocks have certainly ended, the caller's first if it is known."""
        frame, position = _caller()
        with self._mutex():
            if not self._open:
                raise RuntimeError("This lock object was left without being entered")
            ended = self._take_latest(frame, position) if frame else []
            self._unmatched_exits += 0 if ended else 1
            if self._unmatched_exits >= len(self._open):
                ended += self._open.values()
                self._open, self._by_caller, self._unmatched_exits = {}, {}, 0
        return ended

    def _take_latest(self, frame: FrameType, position: int) -> list[E]:
        by_position = self._by_caller.get(frame, {})
        # A thread pool's loop makes the calls of different blocks from one position.
        own = [numbers for at, numbers in by_position.items() if numbers and at != position]
        if not own:
            return []
        entry = self._open.pop(max(own, key=lambda numbers: numbers[-1]).pop())
        if not any(by_position.values()):
            del self._by_caller[frame]
        return [entry]

    def _mutex(self) -> AbstractContextManager[bool]:
        return self._mutexes.setdefault(os.getpid(), threading.RLock())
