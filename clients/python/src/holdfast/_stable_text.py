"""The values that may be part of a lock's name: those with the same text in every process and version.

If two processes wrote a value differently, each would get a lock of its own. The guide has the same list.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, Flag, IntEnum
from ipaddress import IPv4Address
from pathlib import PosixPath, PurePosixPath, PureWindowsPath, WindowsPath
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

from . import _limits as limits
from ._errors import BadRequestError

_SCALARS = {str, bytes, int, bool, float, Decimal, type(None), UUID, IPv4Address, date, timedelta}
_PATHS = {PosixPath, PurePosixPath, WindowsPath, PureWindowsPath}
_ZONES = {type(None), timezone, ZoneInfo}
# A subclass of these is accepted if it has the text of its base class.
_BASES: dict[type, Callable[[Any], str]] = {str: str.__str__, int: int.__repr__, UUID: UUID.__str__}
# The other directives of strftime depend on the locale, the local time zone or the system.
_NUMERIC_TIME = re.compile(r"(?:[^%]|%-?[YyGmdejHIMSfzuwUWVFTRD%])*")


def unstable(reason: str) -> BadRequestError:
    return BadRequestError(f"{reason}: for the name of a lock, use an attribute such as an id")


def check_field(value: object, conversion: str | None) -> None:
    """`conversion` is the letter after the "!" in a template."""
    if conversion in ("r", "a"):
        _check_repr(value, 0)
    elif not _has_plain_text(value, conversion):
        _check_repr(value, 0)
        usual = f"{type(value).__name__}.{value.name}" if isinstance(value, Enum) else repr(value)
        if isinstance(value, IntEnum) or not str(value) == format(value) == usual:
            raise _rejection_of(value)


def check_format(value: object, spec: str) -> None:
    if not _NUMERIC_TIME.fullmatch(spec) if isinstance(value, date | time) else spec.endswith("n"):
        raise BadRequestError(
            f"the format {spec!r} depends on the locale or the system: "
            "for the name of a lock, use one with plain digits, such as d or %Y-%m-%d"
        )


def _has_plain_text(value: object, conversion: str | None) -> bool:
    kind = type(value)
    if kind in _SCALARS or kind in _PATHS or kind in (datetime, time):
        return True
    # Python 3.11 has changed str() of these two, and format() of other enums with a second base class.
    if isinstance(value, Flag | IntEnum):
        return isinstance(value, IntEnum) and conversion is None and format(value) == int.__repr__(value)
    return any(
        isinstance(value, base) and str(value) == format(value) == text_of(value)
        for base, text_of in _BASES.items()
    )


def _check_repr(value: Any, depth: int) -> None:
    kind = type(value)
    if kind in _SCALARS or kind in _PATHS or (kind in (datetime, time) and type(value.tzinfo) in _ZONES):
        return
    if depth == limits.NAME_DEPTH_MAX:
        raise unstable(f"the {kind.__name__} contains itself, or is nested too deeply")
    for part in _parts_of(value):
        _check_repr(part, depth + 1)


def _parts_of(value: Any) -> list[object]:
    """Returns what the standard repr() of the value shows. Raises if it has another one."""
    kind = type(value)
    if kind in (tuple, list):
        return list(value)
    if isinstance(value, Enum):
        is_mixed = any(not issubclass(base, Enum) for base in kind.__mro__[:-1])
        is_listed = isinstance(value, IntEnum) or not is_mixed or _has_plain_text(value, None)
        usual = f"<{kind.__name__}.{value.name}: {value.value!r}>"
        if is_listed and not isinstance(value, Flag) and repr(value) == usual:
            return [value.value]
    elif dataclasses.is_dataclass(kind):
        shown = [field.name for field in dataclasses.fields(value) if field.repr]
        return _fields_of(value, kind.__qualname__, shown)
    elif isinstance(value, tuple) and hasattr(value, "_fields"):
        return _fields_of(value, kind.__name__, list(value._fields))
    raise _rejection_of(value)


def _fields_of(value: object, title: str, names: list[str]) -> list[object]:
    shown = ", ".join(f"{name}={getattr(value, name)!r}" for name in names)
    if repr(value) != f"{title}({shown})":
        raise _rejection_of(value)
    return [getattr(value, name) for name in names]


def _rejection_of(value: object) -> BadRequestError:
    kind = type(value).__name__
    if isinstance(value, Enum):
        return BadRequestError(
            f"the text of the enum {kind} may differ between versions of Python: "
            "for the name of a lock, use an attribute: its .value or .name"
        )
    if isinstance(value, set | frozenset | dict):
        return BadRequestError(
            f"the items of two equal values of type {kind} may be in a different order: "
            "for the name of a lock, use an attribute such as an id, or sorted() in a naming function"
        )
    return unstable(f"the text of a value of type {kind} may differ between processes")
