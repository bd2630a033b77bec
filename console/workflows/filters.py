"""The filter on instances, which lists and repairs share."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

from django import forms

from console.workflows.page import Json
from console.workflows.words import count_of, describe_condition
from provisioning.workflows.filters import read_conditions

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
_LABELS = {
    "process": "Process {}",
    "definition": "One version",
    "element": "At the step {}",
    "root": "Instance {} and those it calls",
    "business_id": "The business id is “{}”",
    "message": "An incident’s message contains “{}”",
}
_LISTS = ("variable", "key", "incident")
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
    message = forms.CharField(required=False)
    business_id = forms.CharField(required=False)

    def __init__(self, query: Any, others: tuple[str, ...], *, allows_empty: bool = True) -> None:
        """`others` are the page's own parameters. Only a search form has a reason to send empty ones."""
        super().__init__(query)
        self._given: dict[str, list[str]] = {name: values for name, values in query.lists() if name not in others}
        self._allows_empty = allows_empty
        self.variables: list[str] = [text.strip() for text in query.getlist("variable") if text.strip()]

    @property
    def problem(self) -> str:
        """Why the filter cannot be used, or "". Ignoring a part of it would select more instances."""
        for name, values in self._given.items():
            if name not in (*self.fields, *_LISTS):
                return f"There is no filter “{name[:100]}”. The filters are: {', '.join((*self.fields, *_LISTS))}."
            if len(values) > 1 and name not in _LISTS:
                return f"The filter “{name}” is given more than once."
            if not self._allows_empty and not all(value.strip() for value in values):
                return f"The filter “{name}” is empty. Give it a value, or leave it out."
        return " ".join(f"The filter “{name}” is not valid. Choose it again." for name in self.errors)

    @property
    def query(self) -> Json:
        """The valid part of the filter, for a link."""
        self.is_valid()
        values = {**self.cleaned_data, "state": self.cleaned_data.get("state") or "active", "variable": self.variables}
        values |= {name: self._given.get(name) for name in ("key", "incident")}
        return {name: value for name, value in values.items() if value}

    def to_filter(self, now: datetime) -> Json:
        """Return the filter as the view takes it."""
        wanted = self.query
        if wanted["state"] == "all":
            del wanted["state"]
        if period := _PERIODS.get(wanted.pop("started", "")):
            wanted[period[1]] = (now - period[2]).isoformat()
        return wanted

    def describe_variables(self) -> list[str]:
        """Return how the conditions on variables are read. Raises `InvalidRequest`."""
        return [describe_condition(condition) for condition in read_conditions(self.query)]

    def describe(self) -> list[str]:
        """Return the conditions in words, except the stall. Raises `InvalidRequest`."""
        wanted = self.query
        conditions = [_STATES[wanted["state"]]]
        conditions += [text.format(wanted[name]) for name, text in _LABELS.items() if name in wanted]
        rows = {"key": "selected instance", "incident": "selected incident"}
        conditions += [count_of(len(wanted[name]), noun) for name, noun in rows.items() if name in wanted]
        conditions += [_PERIODS[wanted["started"]][0]] if "started" in wanted else []
        return [*conditions, *self.describe_variables()]
