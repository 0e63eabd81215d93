"""Which values may be part of a derived name. It also runs on the oldest and the newest Python."""

from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum, Flag, IntEnum, IntFlag
from ipaddress import ip_address
from pathlib import PurePosixPath
from types import SimpleNamespace
from typing import NamedTuple
from uuid import UUID

import pytest

from holdfast import BadRequestError
from holdfast._naming import namer_of
from holdfast._stable_text import _warn_once

Color = Enum("Color", "RED")
Level = IntEnum("Level", "LOW")
Right = Flag("Right", "READ WRITE")
Bits = IntFlag("Bits", "ONE")


class Region(str, Enum):  # noqa: UP042
    EU = "eu"


class Size(int, Enum):
    SMALL = 1


class Choice(str, Enum):  # noqa: UP042
    """Like StrEnum, and Django's TextChoices."""

    YES = "y"

    def __str__(self) -> str:
        return self.value


class Sku(str):
    pass


class Day(date):
    pass


class Pair(NamedTuple):
    left: object


@dataclass
class Box:
    content: object
    hidden: object = field(default_factory=object, repr=False)


@dataclass
class OrderId:
    hidden: object

    def __str__(self) -> str:
        return "{42}"


@dataclass(slots=True)
class Slotted:
    content: object


@pytest.fixture(autouse=True)
def forget_warnings() -> None:
    _warn_once.cache_clear()


def name_of(template: str, value: object) -> str:
    return namer_of(template, lambda v: None)(value)


@pytest.mark.parametrize(
    ("template", "value", "name"),
    [
        ("{v}", [1, "é", None, (True, 1.5, b"a")], "[1, 'é', None, (True, 1.5, b'a')]"),
        ("{v:04d}", 7, "0007"),
        ("{v:.0f} {v!s}", 7.0, "7 7.0"),
        ("{v}", Decimal("100"), "100"),
        ("{v}", Decimal("1.05"), "1.05"),
        ("{v:.2f} {v!s}", Decimal("1.50"), "1.50 1.50"),
        ("{v}", UUID(int=1), "00000000-0000-0000-0000-000000000001"),
        ("{v:%Y-%m}", date(2027, 1, 2), "2027-01"),
        ("{v}", datetime(2027, 1, 2, tzinfo=UTC), "2027-01-02 00:00:00+00:00"),
        ("{v} {v!r}", PurePosixPath("/a"), "/a PurePosixPath('/a')"),
        ("{v}", ip_address("127.0.0.1"), "127.0.0.1"),
        ("{v} {v!r}", Color.RED, "Color.RED <Color.RED: 1>"),
        ("{v} {v!r}", Level.LOW, "1 <Level.LOW: 1>"),
        ("{v} {v!r}", Choice.YES, "y <Choice.YES: 'y'>"),
        ("{v.value} {v.name}", Region.EU, "eu EU"),
        ("{v}", Sku("a"), "a"),
        ("{v}", Box(Pair(Color.RED)), "Box(content=Pair(left=<Color.RED: 1>))"),
        ("{v[id]}", {"id": 7}, "7"),
    ],
)
def test_a_known_value_has_the_text_of_str_format(
    template: str, value: object, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    assert name_of(template, value) == template.format(v=value) == name
    assert "name of a lock" not in caplog.text


CYCLE: list[object] = ["{"]
CYCLE += [CYCLE, CYCLE]


@pytest.mark.parametrize(
    ("template", "value"),
    [
        ("{v} {v!s}", OrderId({"a", object()})),
        ("{v} {v:%Y}", Day(2027, 1, 2)),
        ("{v}", [SimpleNamespace(a=1)]),
        ("{v}", {"a": 1}),
        ("{v}", ip_address("::1")),
        ("{v}", CYCLE),
        ("{v:n}", 1000),
        ("{v:%B}", date.min),
    ],
)
def test_what_cannot_be_judged_is_accepted_with_one_warning(
    template: str, value: object, caplog: pytest.LogCaptureFixture
) -> None:
    assert name_of(template, value) == name_of(template, value) == template.format(v=value)
    assert caplog.text.count("name of a lock") == 1


@pytest.mark.parametrize("value", [{1, 9}, frozenset("ab"), {"a": 1, "b": 2}, object(), iter([]), name_of])
def test_sets_dicts_and_addresses_are_rejected_at_any_depth(value: object) -> None:
    for wrapped in (value, (value,), [Box(Pair(value))], {"a": Slotted(value)}, SimpleNamespace(a=value)):
        for template in ("{v}", "{v!s}", "{v!r}"):
            with pytest.raises(BadRequestError, match=r"use an attribute.*changes the name"):
                name_of(template, wrapped)


@pytest.mark.parametrize("value", [Region.EU, Size.SMALL, Level.LOW, Right.READ | Right.WRITE, Bits.ONE])
def test_an_enum_keeps_its_name(value: Enum) -> None:
    assert name_of("{v!s} {v!r}", value) == f"{value!s} {value!r}"
    assert name_of("{v}", value) == format(value)


@pytest.mark.parametrize(
    ("value", "usual"),
    [
        (42.0, "42"),
        (Decimal("10.00"), "10"),
        (Decimal("1.50"), "1.5"),
        (Decimal("1E+2"), "100"),
        (datetime.fromisoformat("2027-01-02 03:00+01:00"), "2027-01-02 02:00:00+00:00"),
    ],
)
def test_another_spelling_of_an_equal_value_needs_a_format(value: object, usual: str) -> None:
    with pytest.raises(BadRequestError) as caught:
        name_of("{v}", value)
    assert f"{value} equals {usual}, but" in str(caught.value)
