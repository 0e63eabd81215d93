"""Rejects functions whose body would run only after their lock is released, or never."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import TypeVar

R = TypeVar("R")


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


def finished(function: Callable[..., object], result: R) -> R:
    """Another decorator or a lambda may have hidden that a function is async, or a generator."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError("use AsyncHoldfast for an async function")
    if is_generator(result) and _is_generator_function(inspect.unwrap(function)):
        raise _decorated_generator()
    return result


def _decorated_generator() -> TypeError:
    return TypeError("a generator can't be decorated with a lock: use a with block inside it")
