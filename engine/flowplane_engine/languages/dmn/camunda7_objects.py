"""What FEEL in a Camunda 7 decision sees of Java's own value classes, such as a LocalDate."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

from flowplane_engine.languages.feel import Context, decode_json, parse_temporal
from flowplane_engine.languages.feel.temporal import TimeDuration
from flowplane_engine.languages.juel.coercion import to_text
from flowplane_engine.languages.juel.java_times import JavaTime, write_time
from flowplane_engine.languages.juel.object_types import CLASSES, OBJECT, VALUE_CLASSES, ObjectType, read_object_type
from flowplane_engine.languages.juel.stored import Stored, load, store
from flowplane_engine.languages.juel.value_classes import KINDS, read_value
from flowplane_engine.languages.juel.values import Float

# Camunda 7's FEEL has no type for these. It reads each as a context, which equals no text.
_OPAQUE: Final = tuple(VALUE_CLASSES[it] for it in ("UUID", "Instant", "ZoneOffset", "ZoneRegion"))


def keep_texts(result: Stored, type_ref: str, context: Context) -> Stored:
    """Return a result of JUEL for `read_objects`. In Camunda 7, it reaches its column without passing through FEEL."""
    if not result.type.startswith(OBJECT) or result.json == b"null":
        return result
    if type_ref == "string" and result.type in KINDS:
        return store(to_text(load(result), context), context)
    stored_type = result.type
    for name in _OPAQUE:
        stored_type = stored_type.replace(name, CLASSES["String"])
    return Stored(result.json, stored_type)


def read_objects(value: Any, stored_type: str) -> Any:
    """Return a variable's JSON with those values of FEEL that its type names."""
    if not stored_type.startswith(OBJECT):
        return value
    if "[F" not in stored_type and not any(name in stored_type for name in VALUE_CLASSES.values()):
        return value
    return _convert(value, read_object_type(stored_type))


def _convert(value: Any, known: ObjectType) -> Any:
    if value is not None and known.name in _OPAQUE:
        return {}
    if known.stored_type in KINDS:
        return _convert_single(value, KINDS[known.stored_type])
    if type(value) is list and not known.has_evident_items:
        return [_convert(item, known.find_item(position)) for position, item in enumerate(value)]
    if type(value) is dict and not known.has_evident_items:
        return {key: _convert(item, known.find_item(key)) for key, item in value.items()}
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
