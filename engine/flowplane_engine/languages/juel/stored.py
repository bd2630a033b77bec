"""Converts between stored variables, the evaluator's values, and the values of FEEL."""

from __future__ import annotations

import math
from datetime import datetime
from typing import Any, Final, NamedTuple

import msgspec

from flowplane_engine.languages.feel import Context, EvaluationError, decode_json, encode_json, parse_temporal
from flowplane_engine.languages.juel.coercion import refuse_conversion, write_double
from flowplane_engine.languages.juel.moments import read_iso, write_iso
from flowplane_engine.languages.juel.values import (
    SPIN_LIST,
    Date,
    Json,
    Long,
    Short,
    TypedList,
    TypedMap,
    name_type,
)

_OBJECTS: Final = {
    "List": "Object:java.util.ArrayList",
    "Map": "Object:java.util.LinkedHashMap",
    "BigInteger": "Object:java.math.BigInteger",
}
_TYPES_BY_FIRST_BYTE: Final = {
    b'"': "String",
    b"t": "Boolean",
    b"f": "Boolean",
    b"n": "Null",
    b"[": _OBJECTS["List"],
    b"{": _OBJECTS["Map"],
}
_NUMBERS: Final = {"Long": Long, "Short": Short, "Double": float}
# A number with this many characters is beyond a Long, whatever follows.
_BEYOND_LONG: Final = 21


class Stored(NamedTuple):
    """A variable as it is stored.

    Attributes:
        json: The value. That of a Json or an Object is not wrapped in a string, and that of a Date is ISO 8601.
        type: Camunda 7's name of the type, such as `Long` or `Object:java.util.ArrayList`. If it is empty, `type_of`
            decides.
    """

    json: bytes
    type: str = ""


def type_of(json: bytes) -> str:
    """Return the type of a value that was stored without one."""
    text = json.strip()
    if text[:1] in _TYPES_BY_FIRST_BYTE:
        return _TYPES_BY_FIRST_BYTE[text[:1]]
    if not text.lstrip(b"-").isdigit():
        return "Double"
    name = name_type(int(text[:_BEYOND_LONG]))
    return _OBJECTS.get(name, name)


def type_of_items(list_type: str) -> str:
    """Return the type that all items of a list have, or "" if their JSON decides."""
    if list_type in (SPIN_LIST, "Json"):
        return "Json"
    for name in _NUMBERS:
        if list_type.endswith(f"<java.lang.{name}>"):
            return name
    return ""


def load(stored: Stored) -> Any:
    """Return the value of a stored variable."""
    return _apply_type(msgspec.json.decode(stored.json), stored.type)


def _apply_type(value: Any, stored_type: str) -> Any:
    if value is None or not stored_type:
        return value
    if stored_type == "Json":
        return Json(value)
    if stored_type in _NUMBERS and type(value) is int:
        return _NUMBERS[stored_type](value)
    if stored_type == "Date" and type(value) is str:
        return Date(read_iso(value))
    if type(value) is dict:
        return TypedMap(value, stored_type)
    if type(value) is list:
        if item_type := type_of_items(stored_type):
            value = [_apply_type(item, item_type) for item in value]
        return TypedList(value, stored_type)
    return value


def store(value: Any, context: Context) -> Stored:
    """Return a value as a variable holds it, with its type."""
    json = encode_json(to_plain(value))
    context.spend(0, len(json))
    if isinstance(value, TypedList | TypedMap):
        return Stored(json, value.stored_type)
    if isinstance(value, datetime):
        return Stored(json, "Date")
    name = name_type(value)
    return Stored(json, _OBJECTS.get(name, name))


def to_plain(value: Any) -> Any:
    """Return a value in JSON's types."""
    match value:
        case Long() | Short():
            return int(value)
        case float() if not math.isfinite(value):
            raise EvaluationError(f"the result is {write_double(value)}, which a variable cannot hold")
        case Json():
            return value.value
        case Date():
            return write_iso(value.moment)
        case datetime():
            return write_iso(value)
        case TypedList():
            return [to_plain(item) for item in value]
        case TypedMap():
            return dict(value)
        case None | str() | int() | float() | list() | dict():
            return value
    raise refuse_conversion(value, "a variable")


def to_feel(value: Any, context: Context) -> Any:
    """Return a value as FEEL has it, which is what the rest of the engine works with."""
    if value is None or type(value) in (bool, str):
        return value
    if isinstance(value, Date | datetime):
        return parse_temporal(to_plain(value))
    return decode_json(store(value, context).json)
