"""Applies the generated form of a user task or a start event: the types, defaults and constraints of its fields."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.languages.dmn.camunda7_host import show_types
from flowplane_engine.languages.feel import Context, EvaluationError, decode_json
from flowplane_engine.languages.variable_json import join, split
from flowplane_engine.languages.variable_types import attach_types, detach_types
from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.protocol.camunda7.names import TIME_ZONE
from flowplane_engine.protocol.camunda7.variables import TypedValue, read_value

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.languages.bpmn.camunda7_settings import FormField
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.node.partitions.partition import Partition

_TYPES: Final = {"string": "String", "enum": "String", "long": "Long", "boolean": "Boolean", "date": "Date"}
# Camunda 7's generated forms write a day as 31/01/2027.
_DAY: Final = re.compile(rb'^"(\d\d)/(\d\d)/(\d{4})"$')


def read_form(element: Element | None, visible: bytes, partition: Partition) -> tuple[bytes, dict[str, str]]:
    """Return the visible variables with the default of each field that has none, and the types of these defaults."""
    TIME_ZONE.set(partition.engine.state.controls.time_zone)
    values = split(detach_types(visible)[0])
    types = {}
    for field in _list_fields(element):
        if field.id not in values:
            values[field.id] = _convert(field, _evaluate_default(visible, field, partition))
            types[field.id] = _TYPES[field.type]
    return join(values), types


def submit_form(element: Element | None, visible: bytes, submitted: bytes, partition: Partition) -> bytes:
    """Return the variables that a submission writes. Raises `Refused`."""
    TIME_ZONE.set(partition.engine.state.controls.time_zone)
    plain, attached = detach_types(submitted)
    values = split(plain)
    types = attached or {}
    present = split(detach_types(visible)[0])
    for field in _list_fields(element):
        given = _convert(field, bytes(values.get(field.id, b"null")))
        has_variable = bytes(present.get(field.id, b"null")) != b"null"
        if rule := _find_broken_rule(field, msgspec.json.decode(given), has_variable=has_variable):
            raise invalid_argument(f"The form field {field.id!r} breaks its constraint: {rule}.")
        if field.id in values:
            values[field.id] = given
        elif field.default is not None:
            values[field.id] = _convert(field, _evaluate_default(visible, field, partition))
        else:
            continue
        types[field.id] = _TYPES[field.type]
    return attach_types(join(values), types)


def _list_fields(element: Element | None) -> Sequence[FormField]:
    if element is None or element.camunda7 is None:
        return ()
    return element.camunda7.fields


def _evaluate_default(visible: bytes, field: FormField, partition: Partition) -> bytes:
    if field.default is None:
        return b"null"
    state = partition.engine.state
    plain, types = detach_types(visible)
    try:
        context = Context(
            decode_json(plain), partition.read_ms(), state.cluster_variables.platform, state.controls.time_zone
        )
        show_types(context, plain, types)
        return field.default.evaluate_stored(context).json
    except EvaluationError as error:
        raise invalid_argument(f"The default of the form field {field.id!r} has failed: {error}") from None


def _convert(field: FormField, value: bytes) -> msgspec.Raw:
    if field.type == "date":
        value = b"null" if value == b'""' else _DAY.sub(rb'"\3-\2-\1"', value)
    converted, _ = read_value(field.id, TypedValue(msgspec.Raw(value), _TYPES[field.type]))
    return msgspec.Raw(converted)


def _find_broken_rule(field: FormField, value: Any, *, has_variable: bool) -> str:
    rules = field.constraints
    if "required" in rules and (value == "" or (value is None and not has_variable)):
        return "required"
    if value is None:
        return ""
    if "readonly" in rules:
        return "readonly"
    if field.type == "enum" and value not in field.options:
        return f"one of {', '.join(field.options)}"
    lower = "min"
    upper = "max"
    if isinstance(value, str):
        lower = "minlength"
        upper = "maxlength"
        value = len(value)
    if lower in rules and value < int(rules[lower]):
        return f"{lower} {rules[lower]}"
    if upper in rules and value > int(rules[upper]):
        return f"{upper} {rules[upper]}"
    return ""
