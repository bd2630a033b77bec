"""Java's values in Python.

`None`, `bool`, `str`, `float`, `list` and `dict` stand for their Java counterparts, `Decimal` for a BigDecimal, and
`datetime` for Joda's DateTime.
A plain `int` has the type that Java's JSON readers give it: Integer if it fits, and otherwise Long. Decoded JSON
therefore needs no conversion.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.java_times import Constant, JavaTime

if TYPE_CHECKING:
    from uuid import UUID

SPIN_LIST: Final = "Object:org.camunda.spin.impl.SpinListImpl"
# Of a BigDecimal or a BigInteger, on each side of its point. The smallest Double has 1,074 places.
MAX_DIGITS: Final = 2000


class Long(int):
    __slots__ = ()


class Short(int):
    __slots__ = ()


class BigInteger(int):
    """A plain `int` is one only if no Long can hold it."""

    __slots__ = ()


class Float(float):
    """A number that 32 bits can hold."""

    __slots__ = ()


class TypedList(list[Any]):
    """A list that keeps its Java classes when it is stored again. Without a `stored_type`, its items decide."""

    def __init__(self, items: list[Any], stored_type: str = "") -> None:
        super().__init__(items)
        self.stored_type = stored_type


class TypedSet(TypedList):
    """A set. It behaves as a list, except that it equals only sets, in any order."""


class TypedArray(TypedList):
    """An array. It behaves as a list, except that it equals only itself."""


class TypedMap(dict[Any, Any]):
    """A map or an object that keeps its Java classes as a `TypedList` does. All its keys have one type.

    Attributes:
        origins: the application's classes from whose objects a decision has made this map.
    """

    def __init__(self, entries: dict[Any, Any], stored_type: str = "", origins: tuple[str, ...] = ()) -> None:
        super().__init__(entries)
        self.stored_type = stored_type
        self.origins = origins


@dataclass(frozen=True, slots=True)
class Date:
    """A java.util.Date."""

    moment: datetime


@dataclass(frozen=True, slots=True, eq=False)
class Json:
    """A node of Spin. As in Java, it equals only itself."""

    value: Any


@dataclass(frozen=True, slots=True, eq=False)
class JsonQuery:
    """What Spin's `jsonPath` has found."""

    value: Any


@dataclass(frozen=True, slots=True)
class TypedValue:
    """A variable as it is stored, which keeps its type wherever it is stored again."""

    json: bytes
    stored_type: str


@dataclass(frozen=True, slots=True)
class Owner:
    """The object `execution` or `task`."""

    name: str


_NAMES: Final[dict[type, str]] = {
    type(None): "Null",
    bool: "Boolean",
    str: "String",
    float: "Double",
    list: "List",
    TypedList: "List",
    TypedSet: "List",
    TypedArray: "List",
    Decimal: "BigDecimal",
    dict: "Map",
    TypedMap: "Map",
    datetime: "DateTime",
}


def name_type(value: Any) -> str:
    """Return the name of a value's type, which selects its methods."""
    if type(value) is int:
        if fits(value, 32):
            return "Integer"
        return "Long" if fits(value, 64) else "BigInteger"
    if isinstance(value, Owner):
        return value.name
    if isinstance(value, JavaTime | Constant):
        return value.kind
    return _NAMES.get(type(value)) or type(value).__name__


def has_key(entries: dict[Any, Any], key: Any) -> bool:
    """Return whether a map has a key. Unlike Python, Java tells the Integer 7 from the Long 7."""
    return bool(entries) and name_type(key) == name_type(next(iter(entries))) and key in entries


def is_whole(value: Any) -> bool:
    """Return whether a value has one of the types of whole numbers."""
    return type(value) in (int, Long, Short, BigInteger)


def is_number(value: Any) -> bool:
    """Return whether a value is a number. Python's `bool` is not."""
    return type(value) in (int, Long, Short, float, BigInteger, Float, Decimal)


def is_big_integer(value: Any) -> bool:
    """Return whether a value is a BigInteger."""
    return type(value) is BigInteger or (type(value) is int and not fits(value, 64))


def make_decimal(number: Decimal) -> Decimal:
    """Return a BigDecimal, whose zero has no sign. Raises `EvaluationError` beyond `MAX_DIGITS`."""
    if number.adjusted() >= MAX_DIGITS or int(number.as_tuple().exponent) < -MAX_DIGITS:
        raise EvaluationError(f"a number has more than {MAX_DIGITS:,} digits before or after its point")
    return number or number.copy_abs()


def make_float(number: float) -> Float:
    """Round to a Float. Raises `OverflowError`."""
    return Float(struct.unpack(">f", struct.pack(">f", number))[0])


def split_uuid(uuid: UUID) -> tuple[int, int]:
    """Return the two signed halves by which Java compares UUIDs."""
    return wrap(uuid.int >> 64, 64), wrap(uuid.int, 64)


def fits(number: int, bits: int) -> bool:
    """Return whether a signed number of this width can hold the number."""
    return -(1 << bits - 1) <= number < 1 << bits - 1


def wrap(number: int, bits: int) -> int:
    """Let a number overflow as it does in Java."""
    half = 1 << bits - 1
    return (number + half) % (2 * half) - half
