"""Gives an object of a declared class the fields that its JSON lacks, before an expression sees any part of it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.object_types import OBJECT, read_object_type
from flowplane_engine.languages.juel.own_classes import (
    ADD_INITIAL,
    find_classes,
    find_declaration,
    list_absent,
    list_objects,
)
from flowplane_engine.languages.juel.stored import Stored

if TYPE_CHECKING:
    from flowplane_engine.languages.feel import Context
    from flowplane_engine.languages.juel.object_types import ObjectType

decode_losslessly: Final = msgspec.json.Decoder(float_hook=msgspec.Raw).decode
# A field takes about as long to add and to convert as this many steps of an expression.
_STEPS_PER_FIELD: Final = 10


def add_initial_values(value: Any, known: ObjectType, context: Context) -> bool:
    """Complete decoded JSON in place, and return whether it has changed. Raises `EvaluationError`."""
    classes = find_classes(context.platform)
    if not classes:
        return False
    has_changed = False
    # The search also enters the values that are added here.
    for fields, owner in list_objects(value, known, classes):
        for name, item in fields.items():
            declaration = find_declaration(owner, name, classes) if item is None else None
            if declaration and declaration.zero:
                fields[name] = decode_losslessly(declaration.zero)
                has_changed = True
        absent = list_absent(fields, owner, classes)
        if unknown := [name for name, initial in absent.items() if initial is None]:
            raise EvaluationError(f"the JSON of {owner.name[:100]} lacks {', '.join(unknown)[:250]}. {ADD_INITIAL}")
        for name, initial in absent.items():
            assert initial is not None
            context.spend(_STEPS_PER_FIELD, len(name) + len(initial))
            fields[name] = decode_losslessly(initial)
            has_changed = True
    return has_changed


def complete(stored: Stored, context: Context) -> Stored:
    """Return a variable with the initial values of its objects. Raises `EvaluationError`."""
    if not stored.type.startswith(OBJECT) or not find_classes(context.platform):
        return stored
    known = read_object_type(stored.type)
    if not known.has_own_class:
        return stored
    value = decode_losslessly(stored.json)
    if add_initial_values(value, known, context):
        return Stored(msgspec.json.encode(value), stored.type)
    return stored
