"""Response schemas that also build their bodies, so that each field is declared once."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from operator import attrgetter
from typing import Any

from rest_framework import serializers

from provisioning.policy import format_instant

_Reader = Callable[[Any], Any]


class SecondsField(serializers.FloatField):
    """A duration, rounded to milliseconds."""


class RestorableTimeField(serializers.DateTimeField):
    """A time in the form in which a restore takes it."""


class ResponseSchema(serializers.Serializer[Any]):
    """Only declared fields are sent. Each comes from the static method `read_<field>`, or else from its `source`."""

    @classmethod
    def build(cls, instance: Any) -> dict[str, Any]:
        """Return the body. This replaces `data`, which copies all fields for each response and is slow on lists."""
        return {name: read(instance) for name, read in _readers(cls)}


@cache
def _readers(schema: type[ResponseSchema]) -> list[tuple[str, _Reader]]:
    return [(name, getattr(schema, f"read_{name}", None) or _reader(field)) for name, field in schema().fields.items()]


def _reader(field: Any) -> _Reader:
    read: _Reader = (lambda instance: instance) if field.source == "*" else attrgetter(field.source)
    convert = _converter(field)
    if convert is None:
        return read
    return lambda instance: None if (value := read(instance)) is None else convert(value)


def _converter(field: Any) -> _Reader | None:
    """Return the function that prepares a value for the JSON renderer, or None if it takes the value as it is."""
    match field:
        case ResponseSchema():
            return field.build
        case serializers.ListSerializer(child=ResponseSchema() as child):
            return lambda items: [child.build(item) for item in items]
        case serializers.BaseSerializer():
            return field.to_representation
        case serializers.ListField():
            return list
        case SecondsField():
            return lambda seconds: round(seconds, 3)
        case RestorableTimeField():
            return format_instant
    return None
