"""Judges the values in a lock's name. If two processes wrote one differently, each would get its own lock.

A value whose text is known to differ is rejected. One that can't be judged is accepted with a warning.
"""

from __future__ import annotations

import dataclasses
import logging
import re
from collections import deque
from collections.abc import Callable, Iterable, MappingView
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, Flag, IntEnum
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network
from pathlib import PosixPath, PurePosixPath, PureWindowsPath, WindowsPath
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

from . import _limits as limits
from ._errors import BadRequestError

# As in "<shop.Database object at 0x7f3c5e2b1d90>", also inside the text of another object.
ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+[>;:,]")

_SCALARS = {str, bytes, int, bool, float, Decimal, type(None), UUID, date, timedelta}
_SCALARS |= {IPv4Address, IPv4Network, PosixPath, PurePosixPath, WindowsPath, PureWindowsPath}
_ZONES = {type(None), timezone, ZoneInfo}
# A subclass of these is stable if it has the text of its base class.
_BASES: dict[type, Callable[[Any], str]] = {str: str.__str__, int: int.__repr__, UUID: UUID.__str__}
# The other directives of strftime depend on the locale, the local time zone or the system.
_NUMERIC_TIME = re.compile(r"(?:[^%]|%-?[YyGmdejHIMSfzuwUWVFTRD%])*")
_RENAMES = "If that changes the name, old and new processes don't exclude each other during the rollout"


def unstable(reason: str, instead: str = "an attribute such as an id") -> BadRequestError:
    return BadRequestError(f"{reason}: for the name of a lock, use {instead}. {_RENAMES}")


def check_field(value: object, conversion: str | None) -> None:
    """`conversion` is the letter after the "!" in a template."""
    if conversion in (None, "s") and _has_plain_text(value, conversion):
        return
    kind = type(value).__name__
    text = repr(value) if conversion in ("r", "a") else str(value)
    if isinstance(value, Enum) and text == f"{kind}.{value.name}":
        unknown: type | None = type(value) if isinstance(value, IntEnum) else None
    else:
        unknown = _unknown_type_in(value, text, 0)
    if unknown is None:
        return
    if not isinstance(value, str | bytes) and ADDRESS.search(text):
        raise unstable(f"the text of a value of type {kind} contains a memory address")
    if _shows_unordered(value, text):
        instead = "an attribute such as an id, or sorted() in a naming function"
        raise unstable("equal sets and dicts can show their items in different orders", instead)
    _warn_once(f"a value of type {unknown.__module__}.{unknown.__qualname__}")


def check_format(value: object, spec: str) -> None:
    if not spec:
        _check_spelling(value)
    if not _NUMERIC_TIME.fullmatch(spec) if isinstance(value, date | time) else spec.endswith("n"):
        _warn_once(f"the format {spec!r}, which depends on the locale or the system")


def _check_spelling(value: object) -> None:
    """Equal numbers and times have several spellings. Only one of them is accepted."""
    if isinstance(value, float) and value.is_integer():
        usual, instead = str(int(value)), "an int, a format such as :.0f"
    elif isinstance(value, Decimal) and re.search(r"[Ee]|\.\d*0$", str(value)):
        usual, instead = re.sub(r"\.0*$|(\.\d*[1-9])0+$", r"\1", f"{value:f}"), "a format such as :.2f"
    elif isinstance(value, datetime) and value.utcoffset():
        usual, instead = str(value.astimezone(UTC)), "a time in UTC, a format such as :%F"
    else:
        return
    reason = f"the {type(value).__name__} {value} equals {usual}, but would name another lock"
    raise unstable(reason, f"{instead}, or !s to keep the name")


@lru_cache(limits.NAME_WARNINGS_MAX)
def _warn_once(part: str) -> None:
    logging.getLogger("holdfast").warning(
        f"The name of a lock contains {part}. Holdfast can't tell whether equal values have the same text "
        "in every process. If they do, a naming function that returns the same name avoids this warning. "
        f"Otherwise use an id. {_RENAMES}"
    )


def _has_plain_text(value: object, conversion: str | None) -> bool:
    if type(value) in _SCALARS or type(value) in (datetime, time):
        return True
    if isinstance(value, Flag | IntEnum) and isinstance(value, int) and conversion is None:
        return format(value) == int.__repr__(value)
    return any(
        isinstance(value, base) and str(value) == format(value) == text_of(value)
        for base, text_of in _BASES.items()
    )


def _unknown_type_in(value: Any, text: str, depth: int) -> type | None:
    """Returns None if the text is the standard repr() of values that are all known to be stable."""
    kind = type(value)
    if kind in _SCALARS or (kind in (datetime, time) and type(value.tzinfo) in _ZONES):
        return None
    if depth == limits.NAME_DEPTH_MAX or (parts := _standard_parts_of(value, text)) is None:
        return kind
    for part in parts:
        if (unknown := _unknown_type_in(part, repr(part), depth + 1)) is not None:
            return unknown
    return None


def _standard_parts_of(value: Any, text: str) -> Iterable[object] | None:
    kind = type(value)
    if kind in (tuple, list):
        return list(value)
    if isinstance(value, Enum):
        return [value.value] if text == f"<{kind.__name__}.{value.name}: {value.value!r}>" else None
    if dataclasses.is_dataclass(kind) and text.startswith(f"{kind.__qualname__}("):
        title, names = kind.__qualname__, [field.name for field in dataclasses.fields(value) if field.repr]
    elif isinstance(value, tuple) and hasattr(value, "_fields"):
        title, names = kind.__name__, list(value._fields)
    else:
        return None
    parts = {name: getattr(value, name, None) for name in names}
    shown = ", ".join(f"{name}={part!r}" for name, part in parts.items())
    return parts.values() if text == f"{title}({shown})" else None


def _shows_unordered(value: Any, text: str) -> bool:
    """Whether the text has the standard repr() of a set, or of a dict with several items, in the value."""
    if "{" not in text and "set()" not in text:
        return False
    unvisited, seen = deque([value]), {id(value): value}
    while unvisited and len(seen) < limits.NAME_PARTS_MAX:
        one = unvisited.popleft()
        show: object = type(one).__repr__
        is_unordered = show in (set.__repr__, frozenset.__repr__) or (show is dict.__repr__ and len(one) > 1)
        if is_unordered and repr(one) in text:
            return True
        for part in _references_of(one):
            if type(part) not in _SCALARS and id(part) not in seen:
                seen[id(part)] = part
                unvisited.append(part)
    return False


def _references_of(value: Any) -> list[object]:
    """It checks types and not instances, which would make a lazy object load itself."""
    kind = type(value)
    if issubclass(kind, dict):
        return [*value, *value.values()]
    if issubclass(kind, tuple | list | deque | MappingView):
        return list(value)
    slots = [name for base in kind.__mro__ for name in vars(base).get("__slots__", ())]
    return [*getattr(value, "__dict__", {}).values(), *(getattr(value, name, None) for name in slots)]
