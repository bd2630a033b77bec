"""Helpers that display values and links on the operator site."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from uuid import UUID

from django.contrib import admin
from django.contrib.admin.utils import quote
from django.db.models import Model
from django.urls import reverse
from django.utils.html import format_html
from django.utils.http import urlencode
from django.utils.safestring import SafeString

_STATES = {"good": "runs", "warning": "waits", "bad": "stops", "neutral": ""}


def page_of(row: Model) -> str:
    """Return the URL of a row's page."""
    return reverse(f"admin:{row._meta.app_label}_{row._meta.model_name}_change", args=[quote(row.pk)])


def list_of(model: type[Model], **filters: str | UUID) -> str:
    """Return the URL of a filtered list."""
    query = urlencode({name: str(value) for name, value in filters.items()})
    return reverse(f"admin:{model._meta.app_label}_{model._meta.model_name}_changelist") + f"?{query}"


def link(url: str, text: object) -> SafeString:
    """Return a link with an escaped text."""
    return format_html('<a href="{}">{}</a>', url, text)


def badge(text: str, tone: str = "neutral") -> SafeString:
    """Return a status badge. The tone is good, warning, bad or neutral."""
    return format_html('<span class="state {}">{}</span>', _STATES[tone], text)


def yes_or_no(field: str, label: str) -> Callable[[Any, Model], str]:
    """Return an admin method that shows a flag as text. Django's red cross makes a harmless "no" look like an error."""

    @admin.display(description=label, ordering=field)
    def show(_page: Any, row: Model) -> str:
        return "Yes" if getattr(row, field) else "No"

    return show
