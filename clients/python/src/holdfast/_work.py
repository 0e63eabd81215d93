"""Checks functions that run under a lock, and what they return. Their body must not run later, or never."""

from __future__ import annotations

import inspect
from collections.abc import Callable

from ._errors import LockLostError, lost_error


class Returned[R]:
    """Encloses the block of a lock, and adds what its work has returned to a `LockLostError`."""

    value: R

    def __enter__(self) -> Returned[R]:
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        if not isinstance(error, LockLostError):
            return
        if hasattr(self, "value"):
            mark_returned(error)
            error.value = self.value
        elif error.work_returned:
            # It was a nested call's work that returned, not this one.
            raise lost_error(error.name, error.reason) from error


def mark_returned(loss: LockLostError) -> None:
    if not loss.work_returned:
        loss.work_returned = True
        loss.args = (f"{loss}. Its work has returned, so its effects may stand",)


def is_generator(value: object) -> bool:
    return inspect.isgenerator(value) or inspect.isasyncgen(value)


def _is_generator_function(function: object) -> bool:
    return inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)


def check_work(parameter: str, function: object) -> None:
    if not callable(function):
        raise TypeError(
            f"{parameter} must be a function that takes the lock, not of type {type(function).__name__}"
        )
    if _is_generator_function(function):
        raise TypeError(f"{parameter} must not be a generator function, because a call does not run its body")


def check_decorated(function: Callable[..., object]) -> None:
    if _is_generator_function(function):
        raise _decorated_generator()


def finished[R](function: Callable[..., object], result: R) -> R:
    """Another decorator or a lambda may have hidden that a function is async, or a generator."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError("use AsyncHoldfast for an async function")
    if is_generator(result) and _is_generator_function(inspect.unwrap(function)):
        raise _decorated_generator()
    return result


def _decorated_generator() -> TypeError:
    return TypeError("a generator can't be decorated with a lock: use a with block inside it")
