"""Helpers shared by REST views: strict request bodies, pagination and the actor."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.http import QueryDict
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from tenants.actor import Actor
from tenants.paging import Slice

NEXT_CURSOR_HELP = "Send it as `cursor` to get the next page. Null on the last page."


class StrictSerializer(serializers.Serializer[Any]):
    """A request body that rejects unknown fields, so that typos are not ignored."""

    def to_internal_value(self, data: Any) -> Any:
        """Return the validated body. Raises `ValidationError` naming the first unknown field."""
        if isinstance(data, dict):
            known = [name for name, field in self.fields.items() if not field.read_only]
            for name in data:
                if name not in known:
                    raise serializers.ValidationError(
                        {name: [f"Unknown field. Available: {', '.join(known) or 'none'}."]}
                    )
        return super().to_internal_value(data)


def actor_in(request: Request) -> Actor:
    """Return the request's actor. The view's permission class guarantees that there is one."""
    assert isinstance(request.auth, Actor)
    return request.auth


def read_body(serializer: type[serializers.Serializer[Any]], request: Request) -> dict[str, Any]:
    """Return the request body, validated by this serializer. Raises `ValidationError`."""
    # An empty form arrives as a QueryDict, where REST framework would read every missing boolean as false.
    body = serializer(data={} if isinstance(request.data, QueryDict) else request.data)
    body.is_valid(raise_exception=True)
    return dict(body.validated_data)


def page_response(items: Slice[Any], serialize: Callable[[Any], dict[str, Any]]) -> Response:
    """Return the response for one page of a list."""
    return Response({"items": [serialize(item) for item in items], "next_cursor": items.next_cursor or None})


def page_serializer(name: str, item: type[serializers.Serializer[Any]]) -> type[serializers.Serializer[Any]]:
    """Return a serializer for a page of these items, for the OpenAPI document."""
    fields = {
        "items": item(many=True, help_text="The entries of this page."),
        "next_cursor": serializers.CharField(allow_null=True, help_text=NEXT_CURSOR_HELP),
    }
    return type(f"{name}Page", (serializers.Serializer,), fields)
