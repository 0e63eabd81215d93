"""Which values may be part of a derived name. It also runs on the oldest and the newest Python."""

from dataclasses import dataclass, field
from datetime import date, datetime, timezone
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

Color = Enum("Color", "RED")
Level = IntEnum("Level", "LOW")
Right = Flag("Right", "READ WRITE")
Bits = IntFlag("Bits", "ONE")


class Region(str, Enum):
    EU = "eu"


class Size(int, Enum):
    SMALL = 1


class Choice(str, Enum):
    """Like StrEnum, and Django's TextChoices."""

    YES = "y"

    def __str__(self) -> str:
        return self.value


class Sku(str):
    pass


class Salted(str):
    def __str__(self) -> str:
        return str(hash(self))

    __repr__ = __str__


class Pair(NamedTuple):
    left: object


@dataclass
class Box:
    content: object
    hidden: object = field(default_factory=object, repr=False)


@dataclass
class Custom:
    def __repr__(self) -> str:
        return str(id(self))


def name_of(template: str, value: object) -> str:
    return namer_of(template, lambda v: None)(value)


@pytest.mark.parametrize(
    ("template", "value", "name"),
    [
        ("{v}", [1, "é", None, (True, 1.5, b"a")], "[1, 'é', None, (True, 1.5, b'a')]"),
        ("{v:04d}", 7, "0007"),
        ("{v}", Decimal("1.50"), "1.50"),
        ("{v}", UUID(int=1), "00000000-0000-0000-0000-000000000001"),
        ("{v:%Y-%m}", date(2027, 1, 2), "2027-01"),
        ("{v}", datetime(2027, 1, 2, tzinfo=timezone.utc), "2027-01-02 00:00:00+00:00"),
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
def test_an_accepted_value_has_the_text_of_str_format(template: str, value: object, name: str) -> None:
    assert name_of(template, value) == template.format(v=value) == name


@pytest.mark.parametrize(
    "value",
    [
        *(
            {1, 9},
            frozenset([1]),
            {"a": 1},
            {"a": 1}.keys(),
            SimpleNamespace(a=1),
            Custom(),
            Salted("a"),
            Box,
        ),
        *(Region.EU, Size.SMALL, Right.READ | Right.WRITE, Bits.ONE, ip_address("::ffff:127.0.0.1")),
    ],
)
def test_any_other_value_is_rejected_at_any_depth(value: object) -> None:
    for wrapped in (value, (value,), [Box(Pair(value))]):
        for template in ("{v}", "{v!s}", "{v!r}"):
            with pytest.raises(BadRequestError, match="use an attribute"):
                name_of(template, wrapped)


def test_unstable_formats_and_cycles_are_rejected() -> None:
    cycle: list[object] = []
    cycle.append(cycle)
    for template, value in (("{v:n}", 1000), ("{v:%B}", date.min), ("{v!s}", Level.LOW), ("{v}", cycle)):
        with pytest.raises(BadRequestError, match="for the name of a lock"):
            name_of(template, value)
