"""The choices of the operator site's search fields."""

from __future__ import annotations

from typing import Any

from django.contrib.admin.views.autocomplete import AutocompleteJsonView


class ChoicesView(AutocompleteJsonView):
    """Names each organization's owner, because anybody can give an organization any name."""

    def serialize_result(self, obj: Any, to_field_name: str) -> dict[str, str]:
        """Return a choice's value and text."""
        owner = getattr(obj, "owner_email", None)
        return super().serialize_result(obj, to_field_name) | ({"text": f"{obj}, {owner}"} if owner else {})
