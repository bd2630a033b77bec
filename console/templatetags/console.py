"""Shared template tags and filters: icons, form fields, status labels and durations."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any
from uuid import UUID

from django import forms, template
from django.forms.boundfield import BoundField
from django.urls import reverse
from django.utils import timezone
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from django.utils.timesince import timesince

from billing.pricing.money import format_money
from billing.pricing.status import AccountStatus
from common.errors import ControlPlaneError
from console import buttons
from console.assets import icon_shapes
from console.audit_sentences import sentence_for
from console.browsers import browser_name
from console.forms.sizes import SizeWidget
from console.labels import (
    STAGE_LABELS,
    audited_changes_of,
    changes_of,
    figures_of,
    format_days,
    format_duration,
    format_layout,
    format_mebibytes,
    label_for,
    operation_title,
    release_direction,
    waits_for_maintenance,
)
from console.navigation.links import page_tabs
from console.times import format_time, format_time_input
from provisioning.domain.enums import StepKind, StepState
from provisioning.domain.steps import declaration_of_step
from provisioning.errors import TimeNotRestorable
from provisioning.policy import OtherChange
from provisioning.selectors import ClusterDetail, OperationDetail
from provisioning.selectors.names import load_display_names
from tenants.actor import Actor
from tenants.tags import (
    format_tags,
)

register = template.Library()
register.filter("tag_texts", format_tags)
register.filter(browser_name)
register.filter(waits_for_maintenance)
register.filter(operation_title)
register.filter(release_direction)
register.filter("audited", audited_changes_of)
register.filter("audit_sentence", sentence_for)
register.filter("figures", figures_of)
register.filter("mebibytes", format_mebibytes)
register.filter("money", format_money)
register.filter("days", format_days)
register.simple_tag(buttons.for_operation, name="operation_buttons")

_URL = re.compile(r"(https?://[^\s<>\"]+)")
_INSTANT = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z)")


@register.simple_tag
def icon(name: str) -> SafeString:
    """Render a decorative icon. Templates name it with a literal, so that the wheel's build finds it."""
    shapes = SafeString(icon_shapes(name))
    return format_html('<svg class="icon" viewBox="0 0 24 24" aria-hidden="true">{}</svg>', shapes)


@register.simple_tag
def status(value: Any) -> SafeString:
    """Render the mark and the word of any value that `label_for` accepts."""
    state = label_for(value)
    return format_html('<span class="state {}">{}</span>', state.mark, state.text)


@register.inclusion_tag("console/parts/buttons.html")
def button_row(row: Sequence[buttons.Button]) -> dict[str, Any]:
    """Render buttons, and below them why some are disabled."""
    refusals = buttons.by_refusal(row)
    reason_ids = {refusal: f"why-{disabled[0].id}" for refusal, disabled in refusals.items()}
    return {"buttons": [(button, reason_ids.get(button.refusal)) for button in row], "refusals": refusals.items()}


@register.inclusion_tag("console/parts/button_menu.html")
def button_menu(row: Sequence[buttons.Button]) -> dict[str, Any]:
    """Render the main buttons, and the menu “More” with all others."""
    leading = buttons.leading(row)
    return {"leading": leading, **button_row([button for button in row if button not in leading])}


register.inclusion_tag("console/parts/tabs.html")(page_tabs)


@register.simple_tag
def may_request(cluster: ClusterDetail, actor: Actor, change: str) -> bool:
    """Return whether the page offers this change, which is no kind of operation, to the actor."""
    return buttons.may_request(cluster, actor, OtherChange(change))


@register.filter
def label(value: Any) -> str:
    """Return the display text of a state, kind or role."""
    return label_for(value).text


@register.filter
def numbers_below(count: int) -> range:
    """Return the numbers from 0, to draw one dot or row for each."""
    return range(count)


@register.filter
def sentence_case(heading: str) -> str:
    """Write one of allauth's headings, which capitalize every word, like the console's own."""
    return heading.strip().capitalize()


@register.filter
def stage_label(stage: str) -> str:
    """Return a stage's name as the forms show it."""
    return STAGE_LABELS.get(stage, stage)


@register.filter
def changed(operation: OperationDetail) -> list[tuple[str, str]]:
    """Return the title and "before → after" of each cluster field that an operation changed."""
    return [] if operation.drill_of else changes_of(operation.changes, load_display_names())


@register.filter
def step_mark(state: StepState) -> str:
    """Return the class of a step in a `.way`."""
    return {StepState.DONE: "done", StepState.RUNNING: "now", StepState.FAILED: "stopped"}.get(state, "later")


@register.filter
def waits_outside_steps(operation: OperationDetail) -> bool:
    """Return whether an operation waits for something that neither its steps nor its error name."""
    named = {"", operation.error_message, *(step.waits_for for step in operation.steps if step.state != StepState.DONE)}
    return operation.is_open and operation.waits_for not in named


@register.filter(name="duration")
def duration_filter(seconds: float | None) -> str:
    """Format seconds as 0.4 s, 12 s, 2 min 5 s or 1 h 3 min. None becomes an empty string."""
    return "" if seconds is None else format_duration(seconds)


@register.simple_tag
def layout_of(row: Any) -> str:
    """Describe the layout of a backup or a size."""
    return format_layout(row.nodes, row.partitions, row.replication_factor, row.cells)


@register.filter
def with_links(text: str) -> SafeString:
    """Turn the URLs in plain text into links. E-mail addresses stay text."""
    parts = _URL.split(text)
    return format_html_join(
        "", "{}", ((format_html('<a href="{0}">{0}</a>', part) if i % 2 else part,) for i, part in enumerate(parts))
    )


@register.inclusion_tag("console/parts/field.html", takes_context=True)
def field(context: template.Context, bound: BoundField) -> dict[str, Any]:
    """Render a form field with its label, hint and errors, associated for screen readers."""
    widget = bound.field.widget
    return {
        "bound": bound,
        "offers": context.get("size_offers"),
        "chooser": context.get("chooser") if isinstance(widget, SizeWidget) else None,
        "plans_url": context.get("plans_url"),
        "is_hint_repeated": any(str(error.code).startswith("password_") for error in bound.errors.as_data()),
        "is_check": isinstance(widget, forms.CheckboxInput),
        "is_group": isinstance(widget, forms.RadioSelect | forms.CheckboxSelectMultiple),
    }


@register.filter
def ago(moment: datetime) -> str:
    """Format a time relative to now, to the minute."""
    return "just now" if timezone.now() - moment < timedelta(minutes=1) else f"{timesince(moment)} ago"


@register.filter
def from_iso(text: str) -> datetime:
    """Read a time that is stored in JSON."""
    return datetime.fromisoformat(text)


@register.simple_tag(takes_context=True)
def exact_time(context: template.Context, moment: datetime) -> SafeString:
    """Render a time in the reader's zone, with as much precision as it has."""
    return _time_element(context, moment, moment)


@register.simple_tag(takes_context=True)
def second_time(context: template.Context, moment: datetime) -> SafeString:
    """Render a time in the reader's zone, to the second."""
    return _time_element(context, moment, moment.replace(microsecond=0))


@register.simple_tag(takes_context=True)
def minute_time(context: template.Context, moment: datetime) -> SafeString:
    """Render a time in the reader's zone, to the minute."""
    return _time_element(context, moment, moment.replace(second=0, microsecond=0))


@register.simple_tag(takes_context=True)
def account_status(context: template.Context, status: AccountStatus) -> SafeString:
    """Render an account's status, with its dates in the reader's zone."""
    dates = [minute_time(context, step.at) for step in status.steps if step.at]
    # No sentence and no address has this character.
    texts = status.describe(*"\0" * len(dates)).split("\0")
    return format_html_join("", "{}{}", zip(texts, [*dates, ""], strict=True))


def _zone_of(context: template.Context) -> tzinfo:
    return context.get("reader_zone") or UTC


def _time_element(context: template.Context, moment: datetime, shown: datetime) -> SafeString:
    text = format_time(shown, _zone_of(context))
    return format_html('<time datetime="{}">{}</time>', moment.isoformat(), text)


@register.simple_tag(takes_context=True)
def time_ago(context: template.Context, moment: datetime) -> SafeString:
    """Render how long ago a time was, with the time itself as a tooltip."""
    title = format_time(moment.replace(microsecond=0), _zone_of(context))
    return format_html('<time datetime="{}" title="{}">{}</time>', moment.isoformat(), title, ago(moment))


@register.simple_tag(takes_context=True)
def backup_time(context: template.Context, row: Any) -> SafeString:
    """Render the time whose data a backup holds: exactly for a pinned one, and otherwise to the minute."""
    return minute_time(context, row.taken_at) if row.as_of is None else exact_time(context, row.taken_at)


@register.simple_tag(takes_context=True)
def time_url(context: template.Context, cluster_id: UUID, moment: datetime) -> str:
    """Return the address of the page that shows a cluster at a time."""
    zone = _zone_of(context)
    query = {"at": format_time_input(moment, zone)} | ({} if zone is UTC else {"zone": str(zone)})
    return reverse("console:point_in_time", args=[cluster_id], query=query)


@register.simple_tag(takes_context=True)
def time_link(context: template.Context, cluster_id: UUID, moment: datetime) -> SafeString:
    """Render a restorable time as a link to its page."""
    return format_html('<a href="{}">{}</a>', time_url(context, cluster_id, moment), exact_time(context, moment))


@register.simple_tag(takes_context=True)
def with_time_links(context: template.Context, error: ControlPlaneError, cluster_id: UUID) -> SafeString:
    """Render an error's message with its times in the console's format, and the nearest restorable ones as links."""
    nearest = {error.details.get("nearest_before"), error.details.get("nearest_after")}

    def render(text: str) -> SafeString:
        moment = datetime.fromisoformat(text)
        return time_link(context, cluster_id, moment) if text in nearest else exact_time(context, moment)

    # Other messages may quote a cluster's name, which can look like a time without being one.
    parts = _INSTANT.split(error.message) if isinstance(error, TimeNotRestorable) else [error.message]
    return format_html_join("", "{}", ((render(part) if i % 2 else part,) for i, part in enumerate(parts)))


@register.filter
def step_title(step: StepKind) -> str:
    """Return a step's title."""
    return declaration_of_step(step).title


@register.filter
def took(operation: OperationDetail) -> float | None:
    """Return the seconds from an operation's request to its end, or None if it has not finished."""
    if operation.finished_at is None:
        return None
    return (operation.finished_at - operation.created_at).total_seconds()
