"""The field for a cluster's tags."""

from __future__ import annotations

from typing import Any

from django import forms

from common.errors import InvalidRequest
from tenants.tags import format_tags, parse_tags


class TagsField(forms.Field):
    """One tag on each line. Its value is None if the form was sent without it."""

    def __init__(self) -> None:
        help_text = "One on each line, such as team=payments. They appear in filters and usage exports."
        super().__init__(required=False, help_text=help_text, widget=forms.Textarea({"rows": 3, "spellcheck": "false"}))

    def prepare_value(self, value: Any) -> Any:
        """Return stored tags as lines, and typed text as it is."""
        return "\n".join(format_tags(value)) if isinstance(value, dict) else value

    def to_python(self, value: Any) -> dict[str, str] | None:
        """Parse the lines."""
        try:
            return None if value is None else parse_tags(filter(str.strip, value.splitlines()))
        except InvalidRequest as error:
            raise forms.ValidationError(error.message) from error
