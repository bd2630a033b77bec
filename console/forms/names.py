"""The field for a name."""

from __future__ import annotations

from django import forms

from tenants.naming import MAX_NAME_LENGTH

# Longer than any valid name, so that users see the service's length error instead of Django's.
MAX_INPUT_LENGTH = 10 * MAX_NAME_LENGTH


def name_field(label: str = "Name", help_text: str = "", placeholder: str = "") -> forms.CharField:
    """Return a field for a raw name, which `tenants.naming` validates later."""
    widget = forms.TextInput(attrs={"autocomplete": "off", "placeholder": placeholder})
    return forms.CharField(
        label=label,
        max_length=MAX_INPUT_LENGTH,
        help_text=help_text,
        strip=False,
        widget=widget,
        error_messages={"required": "Enter a name."},
    )
