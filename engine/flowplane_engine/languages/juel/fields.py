"""Reads one field of an object of an application's own class, in the class that `own_classes` has for it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.languages.juel.coercion import spend_on_texts
from flowplane_engine.languages.juel.object_types import CLASSES
from flowplane_engine.languages.juel.own_classes import (
    check_absent,
    check_declared,
    find_classes,
    find_field,
    is_evident,
    is_exact,
    is_quoted_number,
    refuse_field,
)
from flowplane_engine.languages.juel.stored import load, type_item
from flowplane_engine.languages.juel.values import Long, Short, fits, name_type
from flowplane_engine.languages.variable_json import join

if TYPE_CHECKING:
    from flowplane_engine.languages.feel import Context
    from flowplane_engine.languages.juel.object_types import ObjectType
    from flowplane_engine.languages.juel.values import TypedMap


def read_field(owner: TypedMap, known: ObjectType, name: str, context: Context) -> Any:
    """Return a field, and tell the context whether its classes are guessed. Raises `EvaluationError`."""
    classes = find_classes(context.platform)
    if name not in owner:
        check_absent(known, name, classes)
    value = owner.get(name)
    field = find_field(known, name, classes)
    if field is None:
        check_declared({name: value}, known, classes, is_whole=False)
    context.guesses_classes = not is_evident(value) if field is None else not is_exact(field)
    if field is None or value is None or name in known.members:
        return value
    try:
        return load_field(value, field, context)
    except ValueError:
        raise refuse_field(known, name, field) from None


def load_field(value: Any, field: ObjectType, context: Context | None = None) -> Any:
    """Return decoded JSON in the class of its field. Raises `ValueError` if it does not fit."""
    # Like Spin, this reads a fraction as a Double first. So the BigDecimal 100.10 has one place.
    json = value.encode() if is_quoted_number(value, field) else join(value)
    if context is not None:
        spend_on_texts(context, json)
    try:
        found = load(type_item(json, field))
    except OverflowError:
        raise ValueError(f"the value is beyond the range of a {field.name}") from None
    if field.name in CLASSES.values() and CLASSES.get(name_type(found)) != field.name:
        raise ValueError(f"the value is no {field.name}")
    if isinstance(found, Long | Short) and not fits(found, 64 if isinstance(found, Long) else 16):
        raise ValueError(f"the value is beyond the range of a {field.name}")
    return found
