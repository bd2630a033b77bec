"""Reads the contract's parameters and bodies as the rest of the API does. The view checks what depends on its data."""

from __future__ import annotations

import re
from functools import cache
from typing import Any

from drf_spectacular.utils import OpenApiParameter
from rest_framework import serializers
from rest_framework.request import Request

from provisioning.api.view.pages import is_whole_list, make_page_fields
from provisioning.workflows.contract import REQUESTS, Json, ViewRoute, members_of
from tenants.api.base import StrictSerializer, read_body
from tenants.api.queries import Flag, Query
from tenants.api.serializers import EmptyBody
from tenants.api.times import InstantField

# JavaScript's numbers cannot hold every key.
_KEY = {"pattern": "^[0-9]{1,18}$", "invalid": "Give a key, which is a number."}


class _InstantText(InstantField):
    def to_internal_value(self, data: Any) -> Any:
        return super().to_internal_value(data).isoformat()


def make_query(route: ViewRoute) -> type[Query]:
    """Return the serializer of a route's parameters."""
    # The view refuses a request that lacks one, after the caller's right to the cluster has been checked.
    fields = {name: _make_field(member, required=False) for name, member in members_of(route.query).items()}
    fields |= {name: Flag(it["description"]) for name, it in members_of(route.body).items() if it.get("in_query")}
    return type(route.query or "Query", (Query,), fields | (make_page_fields() if is_whole_list(route) else {}))


def document_parameters(route: ViewRoute) -> list[Any]:
    """Return what the OpenAPI document must add, because the view checks it: required parameters, and keys in paths."""
    members = members_of(route.query)
    required = {name: _make_field(it) for name, it in members.items() if name in REQUESTS[route.query]["required"]}
    keys = re.findall(r"\{(\w+_key|repair_id|delivery_id|alert_id)\}", route.path)
    parts = [OpenApiParameter(name, str, OpenApiParameter.PATH, pattern=_KEY["pattern"]) for name in keys]
    return [*parts, type("Required", (Query,), required)] if required else parts


@cache
def make_body(name: str, prefix: str = "") -> type[StrictSerializer]:
    """Return the serializer of one of the contract's objects."""
    schema = REQUESTS[name]
    members = {key: member for key, member in members_of(name).items() if not member.get("in_query")}
    fields = {key: _make_field(member, required=key in schema["required"]) for key, member in members.items()}
    return type(prefix + name, (StrictSerializer,), {"__doc__": schema["description"], **fields})


def make_kinds(route: ViewRoute) -> dict[str, type[StrictSerializer]]:
    """Return the serializer for each kind of body."""
    return {kind: make_body(it["body"], "New") for kind, it in route.kinds.items()}


def read_content(route: ViewRoute, request: Request) -> Json:
    """Return a request's valid body. Raises `ValidationError`."""
    if not route.kinds:
        return read_body(make_body(route.body) if route.body else EmptyBody, request)
    # The members of every kind pass at first, so that a misspelt `kind` is named as unknown.
    names = (name for it in route.kinds.values() for name in members_of(it["body"]))
    fields: Json = {name: serializers.JSONField(required=False, allow_null=True) for name in names}
    any_kind = type("AnyKind", (StrictSerializer,), fields | {"kind": serializers.ChoiceField(list(route.kinds))})
    return read_body(make_kinds(route)[read_body(any_kind, request)["kind"]], request)


def make_key_field() -> Any:
    """Return the field for a key in a body that the contract does not describe."""
    return _make_text(_KEY, {})


def _make_field(member: Json, **options: Any) -> Any:
    options |= {"help_text": member.get("description"), "allow_null": member.get("nullable", False)}
    match member:
        case {"ref": name}:
            return make_body(name)(**options)
        case {"enum": choices}:
            messages: Any = {"invalid_choice": f"Choose one of: {', '.join(choices)}."}
            return serializers.ChoiceField(choices, error_messages=messages, **options)
        case {"format": "key"}:
            return _make_text(_KEY, options)
        case {"format": "date-time"}:
            return _InstantText(options.pop("help_text"), **options)
        case {"type": "array"}:
            options |= {"min_length": member.get("minItems"), "max_length": member.get("maxItems")}
            return serializers.ListField(child=_make_field(member["items"]), **options)
        case {"type": "object", "additionalProperties": values}:
            return serializers.DictField(**options, **({"child": _make_field(values)} if values else {}))
        case {"type": "integer" | "number" as kind}:
            options |= {"min_value": member.get("minimum"), "max_value": member.get("maximum")}
            return (serializers.IntegerField if kind == "integer" else serializers.FloatField)(**options)
        case {"type": "boolean"}:
            return serializers.BooleanField(**options)
        case {"type": "string"}:
            return _make_text(member, options)
    return serializers.JSONField(**options)


def _make_text(member: Json, options: Json) -> Any:
    options |= {"allow_blank": member.get("blank", False), "trim_whitespace": not member.get("exact")}
    options["max_length"] = member.get("maxLength")
    if "pattern" in member:
        messages = {"invalid": member["invalid"]} if "invalid" in member else {}
        return serializers.RegexField(member["pattern"], error_messages=messages, **options)
    return serializers.CharField(**options)
