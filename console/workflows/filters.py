"""The filter on instances, which lists and repairs share."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

from django import forms

from console.workflows.page import Json

_STATES = {
    "active": "Open",
    "incident": "Incident",
    "stuck": "Stuck",
    "ended": "Ended",
    "completed": "Completed",
    "canceled": "Cancelled",
    "all": "All",
}
# A label, the view's filter, and the age of the instances at its limit.
_PERIODS = {
    "hour": ("Started in the last hour", "started_after", timedelta(hours=1)),
    "day": ("Started in the last 24 hours", "started_after", timedelta(days=1)),
    "week": ("Started in the last 7 days", "started_after", timedelta(days=7)),
    "over-hour": ("Started over an hour ago", "started_before", timedelta(hours=1)),
    "over-day": ("Started over 24 hours ago", "started_before", timedelta(days=1)),
    "over-week": ("Started over 7 days ago", "started_before", timedelta(days=7)),
}
_PASSED_ON = ("process", "definition", "element", "stall", "root")
RUNNING_STATES = ("active", "incident", "stuck")


class InstanceFilterForm(forms.Form):
    """Reads the filter from an address. The view checks the values that this form only passes on."""

    state = forms.ChoiceField(choices=list(_STATES.items()), required=False)
    started = forms.ChoiceField(
        choices=[("", "Started at any time"), *((name, period[0]) for name, period in _PERIODS.items())], required=False
    )
    process = forms.CharField(required=False)
    definition = forms.CharField(required=False)
    element = forms.CharField(required=False)
    stall = forms.CharField(required=False)
    root = forms.CharField(required=False)

    def __init__(self, query: Any) -> None:
        super().__init__(query)
        self.variables: list[str] = [text.strip() for text in query.getlist("variable") if text.strip()]

    @property
    def problem(self) -> str:
        """Why the filter cannot be used, or ""."""
        return " ".join(f"The filter “{name}” is not valid. Choose it again." for name in self.errors)

    @property
    def query(self) -> Json:
        """The valid part of the filter, for a link."""
        self.is_valid()
        values = {**self.cleaned_data, "state": self.cleaned_data.get("state") or "active", "variable": self.variables}
        return {name: value for name, value in values.items() if value}

    def to_filter(self, now: datetime) -> Json:
        """Return the filter as the view takes it."""
        wanted = self.query
        if wanted["state"] == "all":
            del wanted["state"]
        if period := _PERIODS.get(wanted.pop("started", "")):
            wanted[period[1]] = (now - period[2]).isoformat()
        return wanted

    def describe(self) -> list[str]:
        """Return the conditions in words."""
        wanted = self.query
        conditions = [_STATES[wanted["state"]]]
        labels = ("Process {}", "One version", "At the step {}", "Held by one stall", "Instance {} and those it calls")
        conditions += [
            text.format(wanted[name]) for name, text in zip(_PASSED_ON, labels, strict=True) if name in wanted
        ]
        conditions += [_PERIODS[wanted["started"]][0]] if "started" in wanted else []
        return [*conditions, *self.variables]
