"""The links to an operator's actions, for the pages of the operator site."""

from __future__ import annotations

from typing import Any

from django import template
from django.http import HttpRequest

from provisioning.admin.actions import list_links

register = template.Library()


@register.inclusion_tag("admin/actions/links.html")
def action_links(request: HttpRequest, row: Any) -> dict[str, Any]:
    """Render a list item for each action on this row."""
    return {"links": list_links(request, row)}
