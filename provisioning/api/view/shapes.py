"""A short notation for the view's answers in the OpenAPI document."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

Shape = type[serializers.Serializer[Any]]

_NUMBERS = frozenset({"version", "attempts", "retries", "size", "count", "total"})


def _field(member: str) -> Any:
    """Return the field for a member. The view's names tell their types, and a final `?` allows null."""
    name, allow_null = member.removesuffix("?"), member.endswith("?")
    if name.endswith("_at") or name == "as_of":
        return serializers.DateTimeField(allow_null=allow_null)
    if name.startswith("is_"):
        return serializers.BooleanField(allow_null=allow_null)
    if name.endswith(("_count", "_ms", "_size")) or name in _NUMBERS:
        return serializers.IntegerField(allow_null=allow_null)
    return serializers.CharField(allow_null=allow_null)


def shape(title: str, members: str = "", /, *, base: Shape = serializers.Serializer, **nested: Any) -> Shape:
    """Return the shape of an object. `members` names its plain members, separated by spaces."""
    fields = {member.removesuffix("?"): _field(member) for member in members.split()}
    return type(f"View{title}", (base,), fields | nested)


def texts() -> Any:
    """Return the field for a list of strings."""
    return serializers.ListField(child=serializers.CharField())


def numbers() -> Any:
    """Return the field for a list of integers."""
    return serializers.ListField(child=serializers.IntegerField())


def answer(content: Shape) -> Shape:
    """Return the shape with the member that every answer has."""
    return type(f"{content.__name__}Answer", (content,), {"view": _FRESHNESS()})


def page(item: Shape) -> Shape:
    """Return the shape of one page of a list."""
    title = f"{item.__name__.removeprefix('View')}Page"
    return shape(title, "next_cursor? total is_total_exact", items=item(many=True))


_FRESHNESS = shape("Freshness", "state as_of? age_ms?")
