"""Converts between Camunda 7's typed variables and the values of FEEL in its decisions."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from flowplane_engine.languages.bpmn.assignments import read_time, write_time
from flowplane_engine.languages.dmn.camunda7_objects import read_objects
from flowplane_engine.languages.feel import (
    Context,
    as_text,
    decode_json,
    due_time,
    encode_json,
    parse_temporal,
    type_name,
)
from flowplane_engine.languages.feel.opaque import OPAQUE
from flowplane_engine.languages.juel import Stored
from flowplane_engine.languages.juel.initial_values import add_initial_values
from flowplane_engine.languages.juel.moments import from_millis, read_iso, write_iso
from flowplane_engine.languages.juel.object_types import ANY, CLASSES, ObjectType, read_object_type
from flowplane_engine.languages.juel.own_classes import (
    check_absent,
    find_classes,
    find_field,
    is_quoted_number,
    refuse_field,
)
from flowplane_engine.languages.juel.values import Date, Long, TypedList, TypedMap, fits
from flowplane_engine.languages.local_times import to_local
from flowplane_engine.languages.variable_json import split

if TYPE_CHECKING:
    from collections.abc import Mapping

_DATE = ObjectType(CLASSES["Date"])


def read_date(text: str, zone: str) -> Any:
    """Return a Date as a local time, because tables compare it with times that have no zone. Raises `ValueError`."""
    stored = read_time(text, zone)
    if zone:
        try:
            stored = write_time(to_local(due_time(stored, 0), zone))
        except OverflowError:
            raise ValueError("the local time is beyond the year 9999") from None
    return parse_temporal(stored.removesuffix("Z"))


def write_date(value: Any, zone: str) -> str:
    """Return a date and time of FEEL as a Date is stored. Raises `ValueError`."""
    return read_time(as_text(value), zone)


def read_dates(
    variables: Mapping[str, Any], types: Mapping[str, str], zone: str, context: Context, *, has_opaque: bool
) -> dict[str, Any]:
    """Return the variables for a decision, in which each Date is a date and time of FEEL."""
    values = dict(variables)
    for name, stored_type in types.items():
        if name in values:
            values[name] = _apply_type(values[name], stored_type, zone, context, has_opaque)
    return values


def select_typed(variables: bytes, types: Mapping[str, str]) -> dict[str, Stored]:
    """Return the variables that have a type, for JUEL in a decision."""
    if not types:
        return {}
    return {name: Stored(bytes(json), types[name]) for name, json in split(variables).items() if name in types}


def read_stored(stored: Stored, zone: str, context: Context, *, has_opaque: bool) -> Any:
    """Return a variable as FEEL in a decision sees it. `has_opaque` is as for `read_objects`."""
    return _apply_type(decode_json(stored.json), stored.type, zone, context, has_opaque)


def _apply_type(value: Any, stored_type: str, zone: str, context: Context, has_opaque: bool) -> Any:
    classes = find_classes(context.platform)
    known = _DATE if stored_type == "Date" else read_object_type(stored_type)
    add_initial_values(value, known, context, decode_json)
    value = read_objects(value, stored_type, classes, has_opaque=has_opaque)
    if known is _DATE or _DATE.name in stored_type or (classes and known.has_own_class):
        return _find_dates(value, known, zone, context)
    return value


def _find_dates(value: Any, known: ObjectType, zone: str, context: Context) -> Any:
    if type(value) in (str, int) and known.name == _DATE.name:
        with suppress(ValueError, OverflowError):
            return read_date(write_iso(from_millis(value)) if type(value) is int else value, zone)
    if type(value) is list and not known.has_evident_items:
        return [_find_dates(item, known.find_item(position), zone, context) for position, item in enumerate(value)]
    if type(value) is dict and value is not OPAQUE and not known.has_evident_items:
        value = {key: _read_field(item, known, key, zone, context) for key, item in value.items()}
        if known.is_own_class:
            context.add_object(value, partial(check_absent, known, classes=find_classes(context.platform)))
    return value


def _read_field(value: Any, owner: ObjectType, name: str, zone: str, context: Context) -> Any:
    field = find_field(owner, name, find_classes(context.platform)) or ANY
    if owner.is_own_class and is_quoted_number(value, field):
        return decode_json(value.encode())
    found = _find_dates(value, field, zone, context)
    if owner.is_own_class and field.name == _DATE.name and type(found) in (str, int):
        raise refuse_field(owner, name, field)
    return found


def to_java(value: Any, type_ref: str, context: Context) -> Any:
    """Return a value of FEEL as JUEL gets it. A whole number is a Long, unless its column has another type."""
    context.spend(1)
    if type(value) is list:
        return TypedList([to_java(item, type_ref, context) for item in value])
    if type(value) is dict:
        return TypedMap({key: to_java(item, type_ref, context) for key, item in value.items()})
    match type_name(value):
        case "null" | "boolean" | "string":
            return value
        case "number" if type_ref == "double" or value != int(value) or not fits(int(value), 64):
            return float(value)
        case "number":
            return int(value) if type_ref == "integer" else Long(value)
        case "date and time":
            with suppress(ValueError):
                return Date(read_iso(write_date(value, context.clock_zone)))
    return decode_json(encode_json(value))
