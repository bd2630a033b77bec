"""Converts between Camunda 7's typed variables and the values of FEEL in its decisions."""

from __future__ import annotations

from decimal import Decimal
from typing import TYPE_CHECKING, Any

from flowplane_engine.languages.dmn.camunda7_dates import write_as_java
from flowplane_engine.languages.dmn.camunda7_objects import OwnObject, read_stored
from flowplane_engine.languages.feel import Context, as_text, decode_json, type_name
from flowplane_engine.languages.feel.lazy_variables import LazyVariables
from flowplane_engine.languages.feel.temporal import Temporal
from flowplane_engine.languages.juel import Stored
from flowplane_engine.languages.juel.values import Long, TypedList, TypedMap, fits
from flowplane_engine.languages.variable_json import split

if TYPE_CHECKING:
    from collections.abc import Mapping


def read_variables(
    variables: bytes, typed: Mapping[str, Stored], zone: str, context: Context, *, for_camunda7: bool
) -> LazyVariables:
    """Return the variables as FEEL in a decision sees them. `typed` is the result of `select_typed`."""
    untyped = {name: value for name, value in decode_json(variables).items() if name not in typed}
    # An object needs its declarations only if the decision reads it.
    return LazyVariables(
        untyped, typed, lambda _, stored: read_stored(stored, zone, context, for_camunda7=for_camunda7)
    )


def select_typed(variables: bytes, types: Mapping[str, str]) -> dict[str, Stored]:
    """Return the variables that have a type, for JUEL in a decision."""
    if not types:
        return {}
    return {name: Stored(bytes(json), types[name]) for name, json in split(variables).items() if name in types}


def to_java(value: Any, type_ref: str, context: Context) -> Any:
    """Return a value of FEEL as Java gets it from a column of this type. Raises `EvaluationError`."""
    context.spend(1)
    if type(value) is list:
        return TypedList([to_java(item, type_ref, context) for item in value])
    if type(value) is dict:
        origins = context.objects.list_origins(value) if context.objects is not None else []
        entries = {key: _unpack_entry(value, key, type_ref, context) for key in value}
        return TypedMap(entries, "", tuple(it.class_name for it in origins))
    if isinstance(value, Temporal):
        return write_as_java(value, type_ref, context.clock_zone)
    match type_name(value):
        case "boolean" | "string":
            return value
        case "number" if type_ref == "double" or value != int(value) or not fits(int(value), 64):
            return float(Decimal(value))
        case "number":
            return int(value) if type_ref == "integer" else Long(value)
        case "function":
            return as_text(value)
    # Java has no class for a range.
    return None


def _unpack_entry(entries: dict[str, Any], key: str, type_ref: str, context: Context) -> Any:
    """Camunda 7 turns an application's object into a map of its fields, and leaves each field as Java has it."""
    owner = context.objects.find_owner(entries, key) if context.objects is not None else None
    if not isinstance(owner, OwnObject):
        return to_java(entries[key], type_ref, context)
    return owner.read_field(key, context)
