"""Shows limits in a few words."""

from __future__ import annotations

from django import template
from django.template.defaultfilters import pluralize

from console.labels import STAGE_LABELS
from tenants.limits import Limits, StoredLimits

register = template.Library()


@register.filter
def limits_label(value: Limits | StoredLimits | None) -> str:
    """Return the stages and the number of clusters. A reader with limits may not know the clusters' names."""
    limits = value if isinstance(value, Limits) else Limits.from_json(value)
    if limits is None:
        return "All clusters"
    parts = [label for stage, label in STAGE_LABELS.items() if stage in limits.stages]
    if count := len(limits.clusters):
        parts.append(f"{count} cluster{pluralize(count)}")
    return ", ".join(parts) or "No clusters"
