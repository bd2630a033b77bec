"""Checks the declarations of an application's classes before a cluster stores them."""

from __future__ import annotations

import re
from typing import Any, Final

import msgspec

from flowplane_engine.languages.feel import Context, EvaluationError
from flowplane_engine.languages.juel.fields import load_field
from flowplane_engine.languages.juel.initial_values import add_initial_values
from flowplane_engine.languages.juel.object_types import ANY, CLASSES, ObjectType
from flowplane_engine.languages.juel.own_classes import VARIABLE_NAME, OwnClasses, split_declaration
from flowplane_engine.languages.juel.source_types import NEEDS_TYPE, check_inner_classes, check_type, is_primitive

_CLASS_NAME: Final = re.compile(r"[\w$]+(\.[\w$]+)*")
_MAX_DECLARATION_LENGTH: Final = 300
_EXAMPLE: Final = '{"com.example.Order": {"id": "Long", "items": "List<com.example.Item>"}}'


def check_classes(classes: Any) -> None:
    """Raise `ValueError` unless a value declares classes."""
    if type(classes) is not dict or not all(type(fields) is dict for fields in classes.values()):
        raise ValueError(f"it does not give each class its fields, as in {_EXAMPLE}")
    # All initial values together share the limits of one expression.
    context = Context({}, 0, {"vars": {"env": {VARIABLE_NAME: classes}}})
    for name, fields in classes.items():
        if not _CLASS_NAME.fullmatch(name) or not ObjectType(name).is_own_class:
            raise ValueError(f"{name[:100]!r} is not the full name of one of your classes, such as com.example.Order")
        try:
            check_inner_classes(name)
        except ValueError as error:
            raise ValueError(f"{name[:100]} {error}") from None
        for field, text in fields.items():
            try:
                _check_field(text, classes, context)
            except ValueError as error:
                raise ValueError(f"the field {field[:100]!r} of {name[:100]} {error}") from None


def _check_field(text: Any, classes: OwnClasses, context: Context) -> None:
    # Null says that the class has no such property.
    if text is None:
        return
    if type(text) is not str:
        raise ValueError(NEEDS_TYPE)
    if len(text) > _MAX_DECLARATION_LENGTH:
        raise ValueError(f"has a declaration of more than {_MAX_DECLARATION_LENGTH} characters")
    type_text, initial = split_declaration(text)
    field = check_type(type_text, classes)
    if initial is None:
        return
    try:
        value = msgspec.json.decode(initial)
    except msgspec.DecodeError:
        raise ValueError(
            'needs its initial value as JSON, such as null, 0, true, "EUR", [] or {}. '
            "If Java computes that value, leave it out, and add the field to the variables that lack it"
        ) from None
    if field.name == CLASSES["BigDecimal"] and type(value) is float and repr(value).encode() != initial:
        raise ValueError(f'needs its initial value in quotes, or it loses digits: "{initial.decode()}"')
    is_possible = not is_primitive(type_text) if value is None else _fits(value, field, classes)
    if not is_possible:
        raise ValueError(f"has the initial value {initial.decode()}, which does not fit the type {type_text}")
    try:
        add_initial_values(value, field, context)
    except RecursionError:
        raise ValueError("has an initial value that contains itself") from None
    except EvaluationError as error:
        raise ValueError(f"has an initial value that cannot be completed: {error}") from None


def _fits(value: Any, field: ObjectType, classes: OwnClasses) -> bool:
    if classes.get(field.name):
        return type(value) is dict
    # An application's class without declared fields may be an enum.
    if field.name == ANY.name or field.is_own_class:
        return True
    if field.name not in CLASSES.values():
        return type(value) is (dict if field.name.endswith("Map") else list)
    try:
        load_field(value, field)
    except ValueError:
        return False
    return True
