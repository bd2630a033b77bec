"""Pages for the lists that a view only sends whole. Cutting them here works with every engine release."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from provisioning.workflows.contract import RESPONSES, Json, ViewRoute
from tenants.paging import LIST_CURSOR, Page, slice_list

# As for the lists that the view cuts itself.
_MAX_LIMIT = 1000
_IDENTIFYING = ("id", "key", "instance_key", "process_id", "type", "source", "name")


def is_whole_list(route: ViewRoute) -> bool:
    """Return whether a route lists items, and the view has no pages for it."""
    members = RESPONSES[route.response]["properties"] if route.method == "GET" else ()
    return "items" in members and "next_cursor" not in members


def make_page_fields() -> Json:
    """Return the parameters that choose a page."""
    return {
        "limit": serializers.IntegerField(
            min_value=1, max_value=_MAX_LIMIT, required=False, help_text="Without it, the list is whole."
        ),
        "cursor": serializers.RegexField(
            LIST_CURSOR,
            required=False,
            allow_blank=True,
            help_text="`next_cursor` of the previous page.",
            error_messages={"invalid": "This cursor is not valid. Start again without it."},
        ),
    }


def cut_page(response: Json, limit: int | None = None, cursor: str = "") -> Json:
    """Return the response with one page of its items."""
    page = slice_list(response["items"], Page(limit or len(response["items"]), cursor), _identify)
    return response | {"items": page.items, "next_cursor": page.next_cursor or None}


def _identify(item: Any) -> object:
    return [item.get(name) for name in _IDENTIFYING] if isinstance(item, dict) else item
