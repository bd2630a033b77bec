"""Response schemas that also build their bodies, so that each field is declared once."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from operator import attrgetter
from typing import Any

from rest_framework import serializers

_Reader = Callable[[Any], Any]


class FormattedField:
    """A mixin for a field whose value `ResponseSchema.build` must convert for the JSON renderer."""

    def format_value(self, value: Any) -> Any:
        """Return what the response contains for a value other than None."""
        raise NotImplementedError


class ResponseSchema(serializers.Serializer[Any]):
    """Only declared fields are sent. Each comes from the static method `read_<field>`, or else from its `source`."""

    @classmethod
    def build(cls, instance: Any) -> dict[str, Any]:
        """Return the body. This is faster than `data`, which copies all fields for each response.

        It reads only attributes. For a dictionary or a `SerializerMethodField`, use `data`.
        """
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
        case FormattedField():
            return field.format_value
    return None
