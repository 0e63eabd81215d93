"""Tells whether a `with` statement owns a lock or session that it did not acquire itself.

In `with client.session():`, a signal handler can raise before the first line of `__enter__` or `__exit__`.
The object then becomes unreachable. That alone is no reason to release, because programs also drop a lock
that they want to hold until they exit. So the caller's adjacent instruction must be that of a `with`.

On an unknown interpreter the result is False, which never ends a lock early.
"""

from __future__ import annotations

import inspect
import sys
from dis import opname

_IS_KNOWN = sys.implementation.name == "cpython" and sys.version_info[:2] <= (3, 15)
_WITH = "LOAD_SPECIAL"
# Padding, and the instructions of an `await`.
_SKIPPED = frozenset(
    {"CACHE", "EXTENDED_ARG", "NOP", "COPY", "GET_AWAITABLE", "LOAD_CONST", "SEND", "END_SEND"}
    | {"YIELD_VALUE", "RESUME", "JUMP_BACKWARD_NO_INTERRUPT", "PUSH_NULL", "LOAD_COMMON_CONSTANT"}
)
# The statement calls `__enter__` with an instruction of its own.
_SKIPPED_BACKWARDS = _SKIPPED | {"CALL"}


def returns_to_with() -> bool:
    """Whether the result of the current call goes straight to a `with` statement."""
    code, at = _position_of_caller()
    return _finds_with(code, range(at + 2, len(code), 2), _SKIPPED)


def is_entered_by_with() -> bool:
    """Whether a `with` statement has made the current call of `__enter__` or `__aenter__`."""
    code, at = _position_of_caller()
    return _finds_with(code, range(at, 0, -2), _SKIPPED_BACKWARDS)


def _position_of_caller() -> tuple[bytes, int]:
    frame = inspect.currentframe() if _IS_KNOWN else None
    while frame is not None and frame.f_globals.get("__package__") == __package__:
        frame = frame.f_back
    return (frame.f_code.co_code, frame.f_lasti) if frame else (b"", 0)


def _finds_with(code: bytes, offsets: range, skipped: frozenset[str]) -> bool:
    for at in offsets:
        if (op := opname[code[at]]) not in skipped:
            return op == _WITH
    return False
