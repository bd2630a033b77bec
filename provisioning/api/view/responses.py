"""Describes the view's responses for the OpenAPI document. They pass through unchanged, so nothing is serialized."""

from __future__ import annotations

from functools import cache
from typing import Any

from rest_framework import serializers

from provisioning.api.view.pages import is_whole_list
from provisioning.workflows.contract import RESPONSES, Json, ViewRoute
from tenants.api.base import NEXT_CURSOR_HELP

_FRESHNESS_HELP = "How current and complete the history was when it gave this answer."
_PLAIN: dict[str | None, Any] = {
    "string": serializers.CharField,
    "date-time": serializers.DateTimeField,
    "integer": serializers.IntegerField,
    "number": serializers.FloatField,
    "boolean": serializers.BooleanField,
    "object": serializers.DictField,
    None: serializers.JSONField,
}


def make_response(route: ViewRoute, name: str) -> Any:
    """Return the serializer of one of a route's responses."""
    is_cut = is_whole_list(route)
    return _make_answer(name, route.needs_view, is_cut) if route.needs_view or is_cut else _make_object(name)


@cache
def _make_answer(name: str, has_freshness: bool, is_cut: bool) -> Any:
    fields = {"view": _make_object("Freshness")(help_text=_FRESHNESS_HELP)} if has_freshness else {}
    fields |= {"next_cursor": serializers.CharField(allow_null=True, help_text=NEXT_CURSOR_HELP)} if is_cut else {}
    return type(f"View{name}Answer", (_make_object(name),), fields)


@cache
def _make_object(name: str) -> Any:
    schema = RESPONSES[name]
    fields = {key: _make_field(it, required=key in schema["required"]) for key, it in schema["properties"].items()}
    return type(f"View{name}", (serializers.Serializer,), {"__doc__": schema["description"], **fields})


def _make_field(member: Json, **options: Any) -> Any:
    is_any = member.keys().isdisjoint({"type", "ref"})
    options |= {"help_text": member.get("description"), "allow_null": member.get("nullable", is_any)}
    if "ref" in member:
        return _make_object(member["ref"])(**options)
    if "items" in member:
        return serializers.ListField(child=_make_field(member["items"]), **options)
    if "additionalProperties" in member:
        return serializers.DictField(child=_make_field(member["additionalProperties"]), **options)
    return _PLAIN[member.get("format", member.get("type"))](**options)
