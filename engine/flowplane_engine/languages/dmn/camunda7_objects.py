"""What FEEL in a Camunda 7 decision sees of Java's own classes, such as a LocalDate or a set."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Any, Final

from flowplane_engine.languages.feel import decode_json, parse_temporal
from flowplane_engine.languages.feel.opaque import OPAQUE
from flowplane_engine.languages.feel.temporal import TimeDuration
from flowplane_engine.languages.juel.java_times import JavaTime, write_time
from flowplane_engine.languages.juel.object_types import ANY, VALUE_CLASSES, ObjectType, read_object_type
from flowplane_engine.languages.juel.own_classes import OwnClasses, find_field
from flowplane_engine.languages.juel.value_classes import KINDS, read_value
from flowplane_engine.languages.juel.values import Float

# Camunda 7's FEEL has no type for these, nor for an array or any other collection that is no List.
_OPAQUE_VALUES: Final = tuple(VALUE_CLASSES[it] for it in ("UUID", "Instant", "ZoneOffset", "ZoneRegion"))
# Java's JSON readers make a LinkedList for the interfaces Queue and Deque.
_NO_LIST: Final = re.compile(r"\[|\w(?:Queue|Deque)\b|Set\b")
_NEEDS_CONVERSION: Final = re.compile("|".join([_NO_LIST.pattern, *map(re.escape, VALUE_CLASSES.values())]))


def read_objects(value: Any, stored_type: str, classes: OwnClasses, *, has_opaque: bool) -> Any:
    """Return a variable's JSON with those values of FEEL that its type names.

    With `has_opaque`, an object for which Camunda 7's FEEL has no type is `OPAQUE`.
    """
    known = read_object_type(stored_type)
    if _NEEDS_CONVERSION.search(stored_type) or (classes and known.has_own_class):
        return _convert(value, known, classes, has_opaque)
    return value


def _convert(value: Any, known: ObjectType, classes: OwnClasses, has_opaque: bool) -> Any:
    if value is not None and known.name in _OPAQUE_VALUES:
        return OPAQUE if has_opaque else value
    if known.stored_type in KINDS:
        return _convert_single(value, KINDS[known.stored_type])
    if has_opaque and type(value) is list and _NO_LIST.search(known.name):
        return OPAQUE
    names_items = known.arguments or known.members or known.is_array or known.is_own_class
    if type(value) is list and names_items:
        return [_convert(item, known.find_item(position), classes, has_opaque) for position, item in enumerate(value)]
    if type(value) is dict and names_items:
        return {
            key: _convert(item, find_field(known, key, classes) or ANY, classes, has_opaque)
            for key, item in value.items()
        }
    return value


def _convert_single(value: Any, kind: str) -> Any:
    found = read_value(kind, value)
    if type(found) is Float:
        return decode_json(repr(found).encode())
    if not isinstance(found, JavaTime):
        return value
    with suppress(ValueError, OverflowError):
        return TimeDuration(found.nanos) if kind == "Duration" else parse_temporal(write_time(found, with_seconds=True))
    return value
