"""Template tags and filters for the pages of the view."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from typing import Any
from uuid import UUID

from django import template
from django.urls import reverse
from django.utils import timezone
from django.utils.html import format_html
from django.utils.safestring import SafeString

from console.labels import count_of, format_duration
from console.times import format_time
from console.workflows import error_texts, words
from console.workflows.change_words import word_differences
from console.workflows.load import plot_load
from console.workflows.performance.figures import format_span
from console.workflows.plots import plot_hours

register = template.Library()
register.filter(count_of)
register.filter(words.instance_state)
register.filter(words.missing_variable)
register.filter(words.token_mark)
register.filter(words.token_reason)
register.filter(error_texts.headline)
register.filter(word_differences)
register.filter("span", format_span)
register.simple_tag(error_texts.trace)
register.simple_tag(plot_hours)
register.simple_tag(plot_load)


@register.filter
def number(count: int) -> str:
    """Format a count as 1,204."""
    return f"{count:,}"


@register.filter
def total(counts: Sequence[int]) -> str:
    """Format the sum of counts."""
    return number(sum(counts))


@register.filter
def percent(share: float) -> str:
    """Format a share from 0 to 1. Only none and all are rounded to 0 % and 100 %."""
    if 0 < share < 0.01:
        return "under 1 %"
    return f"{min(round(share * 100), 99 if share < 1 else 100)} %"


@register.filter
def milliseconds(count: int | None) -> str:
    """Format a duration that is given in milliseconds."""
    return "" if count is None else format_duration(count / 1000)


@register.filter
def lasted(start: datetime, end: datetime | None = None) -> str:
    """Format the time from a start to an end, or to now."""
    return format_duration(max(((end or timezone.now()) - start).total_seconds(), 0))


@register.filter
def time_left(due: datetime) -> str:
    """Format how soon something is due."""
    now = timezone.now()
    return f"in {lasted(now, due)}" if due >= now else f"{lasted(due, now)} ago"


@register.filter
def repair_title(kind: str) -> str:
    """Return the name of a kind of repair."""
    return words.REPAIR_TITLES.get(kind, "Repair")


@register.simple_tag
def view_state(kind: str, state: str) -> SafeString:
    """Render the mark and the word of a state. One that a later engine has added is shown as it is."""
    return format_html('<span class="state {}">{}</span>', *words.STATES[kind].get(state, ("", state)))


@register.simple_tag
def csv_url(cluster_id: UUID, wanted: dict[str, Any], columns: Iterable[tuple[str, str]]) -> str:
    """Return the address of the file with all instances that match a filter."""
    return reverse("console:view_instances_csv", args=[cluster_id], query=wanted | {"column": list(dict(columns))})


@register.simple_tag(takes_context=True)
def clock(context: Any, moment: datetime, seconds: bool = False) -> SafeString:
    """Render a time briefly in the reader's zone: the date only if it is not today. The tooltip has all of it."""
    zone = context.get("reader_zone", UTC)
    local, today = moment.astimezone(zone), timezone.now().astimezone(zone).date()
    day = (
        ""
        if local.date() == today
        else f"{local.day} {local:%b} " + ("" if local.year == today.year else f"{local.year} ")
    )
    text = day + local.strftime("%H:%M:%S" if seconds else "%H:%M")
    title = format_time(moment.replace(microsecond=0), zone)
    return format_html('<time datetime="{}" title="{}">{}</time>', moment.isoformat(), title, text)


@register.simple_tag(takes_context=True)
def history_clock(context: Any, moment: datetime, seconds: bool = False) -> SafeString:
    """Render a time of the history. In a gap, only its upper bound is known."""
    shown: SafeString = clock(context, moment, seconds)
    return format_html("by {}", shown) if context["gaps"].hides(moment) else shown


@register.simple_tag(takes_context=True)
def history_duration(context: Any, text: str, start: datetime, end: datetime | None = None) -> str:
    """Qualify a formatted duration whose start or end lies in a gap."""
    if context["gaps"].hides(end):
        return "unknown"
    return f"over {text}" if text and context["gaps"].hides(start) else text
