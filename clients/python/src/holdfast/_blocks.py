"""Ties each claim to the `with` statement that acquired it.

Neither the thread nor the task identifies a block: FastAPI enters on one thread and leaves on another.
But a `with` statement, like `ExitStack`, looks up `__exit__` before it calls `__enter__`, and keeps
the result until the block ends. So each lookup returns a new function that has an `Entry` of its own.

A signal handler can raise at any point, even before the first line of `__exit__`. The statement then
drops that function, which the runtime's thread sees through a weak reference.
"""

from __future__ import annotations

import inspect
import weakref
from collections.abc import Callable, Sequence
from functools import partial
from types import FrameType
from typing import Any

from ._direct_calls import DirectCalls


class Entry:
    """One run of a block. The runtime's thread releases its claims once it is over."""

    held: Any = None
    # Setting an attribute is no call, so no signal handler can run before it.
    is_left = False
    # Whether the block has raised an exception. It is set before `is_left`.
    has_failed = False
    # Whether the holder has called `release` itself, before the block ended. It is set before `is_left`.
    is_released_by_call = False
    # Something that the statement references for as long as it runs.
    anchor: Callable[[], object] | None = None

    def is_over(self) -> bool:
        return self.is_left or (self.anchor is not None and self.anchor() is None)


# The lookups that wait for their `__enter__`, by the frame that made them: the id of the context
# manager (or of None), the entry, and a weak reference that removes the item if the lookup is dropped.
_lookups: dict[tuple[int, int], tuple[int, Entry, Any]] = {}
# `ExitStack` looks up `__exit__` through these functions, on the object.
_STACK_HELPERS = (("inspect", "_descriptor_get"), ("contextlib", "_lookup_special"))


def _key_of(caller: FrameType | None) -> tuple[int, int]:
    return id(caller), id(caller and caller.f_code)


class Exit:
    """The descriptor for `__exit__` and `__aexit__`. `leave` gets the entry before the usual arguments."""

    def __init__(self, leave: Callable[..., object]) -> None:
        self._leave = leave

    def __get__(self, context: object, _owner: object = None) -> Callable[..., Any]:
        entry = Entry()
        # Some wrappers ask the class, and keep the function as a stack does.
        is_stack = context is None
        caller = inspect.currentframe()
        caller = caller and caller.f_back
        while caller and (caller.f_globals.get("__name__"), caller.f_code.co_name) in _STACK_HELPERS:
            caller, is_stack = caller.f_back, True
        # A traceback keeps the arguments of a function alive, but not the `partial` that called it.
        leave = partial(self._leave, entry) if context is None else partial(self._leave, entry, context)
        # Dropping a stack is no reason to release, as after `pop_all`.
        if not is_stack:
            entry.anchor = weakref.ref(leave)
        key = _key_of(caller)
        _lookups[key] = (id(context), entry, weakref.ref(leave, partial(_lookups.pop, key)))
        return leave


class Blocks[H]:
    """A context manager that several threads or tasks may be inside at once."""

    def __init__(
        self,
        acquire: Callable[..., Any],
        *,
        takes_entry: bool = False,
        kind: str = "",
        names: Sequence[str] = (),
    ) -> None:
        """A block has a span if it has a `kind`."""
        self._kind = kind
        self._names = names
        self._acquire = acquire
        self._takes_entry = takes_entry
        self._direct: DirectCalls[Entry] = DirectCalls()

    def _looked_up(self, frame: FrameType | None) -> Entry | None:
        """Returns the entry of the statement that called `frame`."""
        lookup = _lookups.pop(_key_of(frame and frame.f_back), None)
        return lookup[1] if lookup is not None and lookup[0] in (id(self), id(None)) else None

    def _acquire_for(self, entry: Entry) -> Any:
        return self._acquire(_entry=entry) if self._takes_entry else self._acquire()

    def _take(self, entry: Entry) -> list[H]:
        """Returns what the block that ends must release."""
        held: list[H] = []
        for ended in self._direct.exit() if entry.held is None else [entry]:
            ended.has_failed = entry.has_failed
            ended.is_left = True
            held.append(ended.held)
            # The claims refer to the entry, and a cycle would wait for the garbage collector.
            ended.held = None
        return held
