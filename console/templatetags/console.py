"""Shared template tags and filters: icons, form fields, status labels and durations."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

from django import forms, template
from django.forms.boundfield import BoundField
from django.templatetags.static import static
from django.utils import timezone
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from django.utils.timesince import timesince

from console import buttons
from console.browsers import browser_name
from console.labels import (
    STAGE_LABELS,
    Label,
    audited_changes_of,
    changes_of,
    format_duration,
    format_layout,
    label_for,
    rollback_title,
    title_of,
    waits_for_maintenance,
)
from provisioning.enums import STEP_TITLES, StepKind
from provisioning.policy import Change
from provisioning.selectors import ClusterDetail, OperationDetail
from tenants.actor import Actor

register = template.Library()
register.filter(browser_name)
register.filter(waits_for_maintenance)
register.filter("audited", audited_changes_of)
register.simple_tag(buttons.for_operation, name="operation_buttons")

_URL = re.compile(r"(https?://[^\s<>\"]+)")


@register.simple_tag
def icon(name: str) -> SafeString:
    """Render a decorative icon from the sprite sheet."""
    return format_html(
        '<svg class="icon" width="20" height="20" aria-hidden="true" focusable="false"><use href="{}#{}"/></svg>',
        static("console/icons.svg"),
        name,
    )


@register.simple_tag
def status(value: Any) -> SafeString:
    """Render a coloured status badge for any value that `label_for` accepts."""
    badge: Label = label_for(value)
    return format_html('<span class="status-word hue-{}">{}</span>', badge.hue, badge.text)


@register.inclusion_tag("console/parts/buttons.html")
def button_row(row: Sequence[buttons.Button]) -> dict[str, Any]:
    """Render buttons, and below them why some are disabled. The parent must be a flex container that wraps."""
    refusals = buttons.by_refusal(row)
    reason_ids = {refusal: f"why-{disabled[0].id}" for refusal, disabled in refusals.items()}
    return {"buttons": [(button, reason_ids.get(button.refusal)) for button in row], "refusals": refusals.items()}


@register.simple_tag
def may_request(cluster: ClusterDetail, actor: Actor, change: str) -> bool:
    """Return whether the page offers this change to the actor."""
    return buttons.may_request(cluster, actor, Change(change))


@register.filter
def label(value: Any) -> str:
    """Return the display text of a state, kind or role."""
    return label_for(value).text


@register.filter
def stage_label(stage: str) -> str:
    """Return a stage's name as the forms show it."""
    return STAGE_LABELS.get(stage, stage)


@register.filter
def operation_title(operation: OperationDetail) -> str:
    """Return an operation's title. Restore tests and rollbacks have their own titles."""
    rollback = rollback_title(operation.kind, operation.changes)
    return rollback or title_of(operation.kind, is_drill=operation.drill_of is not None)


@register.filter
def changed(operation: OperationDetail) -> list[tuple[str, str]]:
    """Return the title and "before → after" of each cluster field that an operation changed."""
    return [] if operation.drill_of else changes_of(operation.changes)


@register.filter
def hue(value: Any) -> str:
    """Return the colour family of a state."""
    return label_for(value).hue


@register.filter(name="duration")
def duration_filter(seconds: float | None) -> str:
    """Format seconds as 0.4 s, 12 s, 2 min 5 s or 1 h 3 min. None becomes an empty string."""
    return "" if seconds is None else format_duration(seconds)


@register.simple_tag
def layout_of(row: Any) -> str:
    """Describe the layout of a backup or a size."""
    return format_layout(row.nodes, row.partitions, row.replication_factor)


@register.filter
def with_links(text: str) -> SafeString:
    """Turn the URLs in plain text into links. E-mail addresses stay text."""
    parts = _URL.split(text)
    return format_html_join(
        "", "{}", ((format_html('<a href="{0}">{0}</a>', part) if i % 2 else part,) for i, part in enumerate(parts))
    )


@register.inclusion_tag("console/parts/field.html")
def field(bound: BoundField) -> dict[str, Any]:
    """Render a form field with its label, hint and errors, associated for screen readers."""
    widget = bound.field.widget
    is_check = isinstance(widget, forms.CheckboxInput)
    is_group = isinstance(widget, forms.RadioSelect | forms.CheckboxSelectMultiple)
    classes = "form-select" if isinstance(widget, forms.Select) else "form-control"
    if is_check:
        classes = "form-check-input"
    if bound.errors:
        classes += " is-invalid"
    return {
        "bound": bound,
        "widget": bound.as_widget(attrs={"class": classes}),
        "is_hint_repeated": any(str(error.code).startswith("password_") for error in bound.errors.as_data()),
        "is_check": is_check,
        "is_group": is_group,
    }


@register.filter
def ago(moment: datetime) -> str:
    """Format a time relative to now, to the minute."""
    return "just now" if timezone.now() - moment < timedelta(minutes=1) else f"{timesince(moment, depth=1)} ago"


@register.filter
def step_title(step: StepKind) -> str:
    """Return a step's title."""
    return STEP_TITLES[step]


@register.filter
def took(operation: OperationDetail) -> float | None:
    """Return the seconds from an operation's request to its end, or None if it has not finished."""
    if operation.finished_at is None:
        return None
    return (operation.finished_at - operation.created_at).total_seconds()
