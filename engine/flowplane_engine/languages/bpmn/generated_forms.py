"""Generated forms: the fields that a user task or a start event lists become a form for form-js."""

from __future__ import annotations

import json
import re
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.assignments import read_time
from flowplane_engine.languages.bpmn.camunda7_settings import FormField
from flowplane_engine.languages.bpmn.dialects import list_extensions, list_parts, read_setting
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.warnings import WarningCode
from flowplane_engine.languages.variable_json import join, split
from flowplane_engine.languages.variable_types import TYPES_PREFIX, attach_types

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.reading.source import Source

# With its space, this cannot be the id of a form in a model.
GENERATED_FORM_ID: Final = "generated form"

_COMPONENTS: Final[dict[str, dict[str, Any]]] = {
    "string": {"type": "textfield"},
    "long": {"type": "number", "decimalDigits": 0},
    "boolean": {"type": "checkbox"},
    "date": {"type": "datetime", "subtype": "date"},
    "enum": {"type": "select"},
}
_LIMITS: Final = {"min": "min", "max": "max", "minlength": "minLength", "maxlength": "maxLength"}
_NUMBER: Final = re.compile(r"-?[0-9]{1,18}")


def has_generated_form(xml: XmlElement) -> bool:
    """Return whether an element lists fields, and names no other form."""
    has_other = read_setting(xml, "formKey") or read_setting(xml, "formRef")
    return not has_other and bool(list_extensions(xml, "formData", "formField"))


def read_fields(source: Source, xml: XmlElement) -> list[FormField]:
    """Return the fields of a user task or a start event."""
    fields = []
    for field in list_extensions(xml, "formData", "formField"):
        name = document.attribute(field, "id")
        kind = document.attribute(field, "type")
        subject = f"the form field {shorten(name)!r}"
        if kind not in _COMPONENTS:
            source.problems.add(xml, f"has {subject} of the type {shorten(kind)!r}: use {', '.join(_COMPONENTS)}")
        if not name or "." in name:
            source.problems.add(xml, f"has {subject}: give it an id without dots")
        for rule, limit in _read_constraints(field).items():
            if rule not in ("required", "readonly") and not (rule in _LIMITS and _NUMBER.fullmatch(limit)):
                advice = f"use required, readonly, or a number for {', '.join(_LIMITS)}"
                source.problems.add(xml, f"has {subject} with the constraint {shorten(rule)!r}: {advice}")
        default = None
        if text := document.attribute(field, "defaultValue"):
            default = source.read_juel(xml, f"a default for {subject}", text)
            if default.variable != name and _read_default(field) is None:
                warning = f"has {subject}, whose default the form does not show: set its variable before the form"
                source.warnings.add(xml, WarningCode.IGNORED_SETTING, warning)
        if _is_computed(document.attribute(field, "label")):
            source.warnings.add(xml, WarningCode.IGNORED_SETTING, f"has {subject}, whose label is not evaluated")
        options = [document.attribute(option, "id") for option in list_parts(field, "value")]
        fields.append(FormField(name, kind, default, _read_constraints(field), options))
    return fields


def generate_form(xml: XmlElement) -> str:
    """Return the schema for an element's fields, or "" if it has no generated form."""
    if not has_generated_form(xml):
        return ""
    components = [_describe_field(field) for field in list_extensions(xml, "formData", "formField")]
    return json.dumps({"id": document.attribute(xml, "id"), "type": "default", "components": components})


def _describe_field(field: XmlElement) -> dict[str, Any]:
    name = document.attribute(field, "id")
    kind = document.attribute(field, "type")
    constraints = _read_constraints(field)
    rules = {
        _LIMITS[rule]: int(limit) for rule, limit in constraints.items() if rule in _LIMITS and _NUMBER.fullmatch(limit)
    }
    # In form-js, a required checkbox must be ticked. In Camunda 7, false is a value too.
    if "required" in constraints and kind != "boolean":
        rules["required"] = True
    label = document.attribute(field, "label") or name
    component = {"id": f"field-{name}", "key": name, "label": label, "validate": rules, **_COMPONENTS.get(kind, {})}
    if "readonly" in constraints:
        component["disabled"] = True
    if (default := _read_default(field)) is not None:
        component["defaultValue"] = default
    if kind == "date":
        component["dateLabel"] = label
    elif kind == "enum":
        options = list_parts(field, "value")
        component["values"] = [{"value": it.get("id"), "label": it.get("name") or it.get("id")} for it in options]
    return component


def _read_default(field: XmlElement) -> str | int | None:
    text = document.attribute(field, "defaultValue")
    kind = document.attribute(field, "type")
    if not text or _is_computed(text) or kind == "date":
        return None
    if kind == "boolean":
        return text.lower() == "true"
    if kind == "long":
        return int(text) if _NUMBER.fullmatch(text) else None
    return text


def _is_computed(text: str) -> bool:
    return "${" in text or "#{" in text


def _read_constraints(field: XmlElement) -> dict[str, str]:
    return {
        document.attribute(constraint, "name"): document.attribute(constraint, "config")
        for validation in list_parts(field, "validation")
        for constraint in list_parts(validation, "constraint")
    }


def type_submission(
    fields: Sequence[FormField], variables: bytes, present_types: Mapping[str, str], zone: str
) -> bytes:
    """Give the values of a submitted form the types of their fields, unless the client has sent types."""
    if not fields or variables.startswith(TYPES_PREFIX):
        return variables
    values = split(variables)
    types = dict(present_types)
    for field in fields:
        if field.type == "long":
            types[field.id] = "Long"
        elif field.type == "date" and field.id in values:
            types[field.id] = "Date"
            # A value that does not fit its type is stored without one.
            with suppress(ValueError, msgspec.ValidationError):
                values[field.id] = msgspec.Raw(join(read_time(msgspec.json.decode(values[field.id], type=str), zone)))
    return attach_types(join(values), types)
