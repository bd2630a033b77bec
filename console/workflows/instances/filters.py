"""The filter on instances, which lists and repairs share."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any

from django import forms
from django.utils import timezone

from console.labels import count_of
from console.times import UnreadableTime, format_time, parse_time
from console.workflows.durations import DurationField, write_duration
from console.workflows.page import Json
from console.workflows.words import describe_condition
from provisioning.workflows.filters import read_conditions
from tenants.typed_numbers import describe_misread_fraction

STATES = {
    "active": "Open",
    "incident": "Incident",
    "stuck": "Stuck",
    "retrying": "Waits for a retry",
    "suspended": "Suspended",
    "ended": "Ended",
    "completed": "Completed",
    "canceled": "Cancelled",
    "all": "All",
}
# A label, the view's filter, and the age of the instances at its limit.
PERIODS = {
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
    "job_type": "With a job of the type “{}”",
    "timer": "Waits for the timer {}",
    "root": "Instance {} and those it calls",
    "message": "An incident’s message contains “{}”",
    "longer_than": "Running for longer than {}",
    "shorter_than": "Running for less than {}",
}
_RANGE = {"started_after": "Started from {}", "started_before": "Started before {}"}
# For a running instance, each limit of its duration is one of its start.
_DURATIONS = {"longer_than": "started_before", "shorter_than": "started_after"}
SORTS = {"": "Newest first", "longest": "Longest first", "shortest": "Shortest first"}
_MAX_BUSINESS_KEYS = 100
_LISTED_KEY = re.compile(r'\s*"([^"]+)"\s*(?:[,;]|$)|([^,;\t\r\n]+)')
_LISTS = ("variable", "key", "incident")
# The states that the view takes as `waits_for`.
_AWAITED = {"retrying": "retry", "suspended": "resumption"}
RUNNING_STATES = ("active", "incident", "stuck", *_AWAITED)


class InstanceFilterForm(forms.Form):
    """Reads the filter from an address. The view checks the values that this form only passes on."""

    state = forms.ChoiceField(choices=list(STATES.items()), required=False)
    started = forms.ChoiceField(choices=[(name, period[0]) for name, period in PERIODS.items()], required=False)
    process = forms.CharField(required=False)
    definition = forms.CharField(required=False)
    element = forms.CharField(required=False)
    stall = forms.CharField(required=False)
    root = forms.CharField(required=False)
    job_type = forms.CharField(required=False, strip=False)
    timer = forms.CharField(required=False)
    message = forms.CharField(required=False)
    business_key = forms.CharField(required=False)
    started_after = forms.CharField(required=False)
    started_before = forms.CharField(required=False)
    longer_than = DurationField(required=False)
    shorter_than = DurationField(required=False)
    sort = forms.ChoiceField(choices=list(SORTS.items()), required=False)

    def __init__(self, query: Any, others: tuple[str, ...], *, allows_empty: bool = True, zone: tzinfo = UTC) -> None:
        """`others` are the page's own parameters. Only a search form has a reason to send empty ones."""
        super().__init__(query)
        self._given: dict[str, list[str]] = {name: values for name, values in query.lists() if name not in others}
        self._allows_empty = allows_empty
        self._zone = zone
        self.times: dict[str, datetime] = {}
        self._durations: dict[str, int] = {}
        self.variables: list[str] = [text.strip() for text in query.getlist("variable") if text.strip()]

    def clean(self) -> None:
        """Give the times their offset, so that a link means the same to every reader."""
        for name in filter(self.cleaned_data.get, _RANGE):
            try:
                self.times[name] = parse_time(self.cleaned_data[name], timezone.now(), self._zone)
                self.cleaned_data[name] = self.times[name].isoformat()
            except UnreadableTime as error:
                self.add_error(name, str(error))
        for name in _DURATIONS:
            if (duration := self.cleaned_data.get(name)) is not None:
                self._durations[name] = duration
                self.cleaned_data[name] = write_duration(duration)

    @property
    def business_keys(self) -> list[str]:
        """The keys of a pasted list. Quotes keep a key with a comma together."""
        text = self.query.get("business_key", "")
        keys = dict.fromkeys((quoted or plain).strip() for quoted, plain in _LISTED_KEY.findall(text))
        return [it for it in keys if it] or ([text] if text else [])

    @property
    def has_durations(self) -> bool:
        """Whether a duration was typed, even a wrong one."""
        return any(map(self.data.get, _DURATIONS))

    @property
    def order(self) -> Json:
        """The order of a list as the view takes it. Running instances are sorted by their start, which is faster."""
        wanted = self.query
        if "sort" not in wanted:
            return {}
        is_longest = wanted["sort"] == "longest"
        if wanted["state"] in RUNNING_STATES:
            return {"order": "asc" if is_longest else "desc"}
        return {"sort": "duration", "order": "desc" if is_longest else "asc"}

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
        if len(self.business_keys) > _MAX_BUSINESS_KEYS:
            return f"Search for at most {_MAX_BUSINESS_KEYS} business keys at once."
        for condition in self.variables:
            if problem := describe_misread_fraction(re.split("[<>=]", condition)[-1]):
                return problem
        if self.is_valid() and len(self.times) > 1 and self.times["started_after"] >= self.times["started_before"]:
            return "The time range must end after it begins."
        for name in _DURATIONS.keys() & self.errors.keys():
            return str(self.errors[name][0])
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
        wanted.pop("sort", None)
        if len(keys := self.business_keys) > 1:
            # The whole text may be one key, such as "Smith, Ann".
            wanted["business_keys"] = [*keys, wanted.pop("business_key")]
        elif keys:
            wanted["business_key"] = keys[0]
        limits = []
        for name, duration in self._durations.items():
            del wanted[name]
            if wanted["state"] in RUNNING_STATES:
                limits.append((_DURATIONS[name], now - timedelta(milliseconds=duration)))
            else:
                wanted[f"{name}_ms"] = str(duration)
        if wanted["state"] == "all":
            del wanted["state"]
        elif wanted["state"] in _AWAITED:
            wanted |= {"state": "active", "waits_for": _AWAITED[wanted["state"]]}
        if period := PERIODS.get(wanted.pop("started", "")):
            limits.append((period[1], now - period[2]))
        times = dict(self.times)
        for name, limit in limits:
            times[name] = (max if name == "started_after" else min)(limit, times.get(name, limit))
        return wanted | {name: time.isoformat() for name, time in times.items()}

    def describe_variables(self) -> list[str]:
        """Return how the conditions on variables are read. Raises `InvalidRequest`."""
        return [describe_condition(condition) for condition in read_conditions(self.query)]

    def describe(self, names: Json) -> list[str]:
        """Return the conditions in words, except the stall. `names` replace their ids. Raises `InvalidRequest`."""
        wanted = self.query | names
        conditions = [STATES[wanted["state"]]]
        conditions += [text.format(wanted[name]) for name, text in _LABELS.items() if name in wanted]
        if keys := self.business_keys:
            conditions.append(f"The business key is “{'” or “'.join(keys)}”")
        rows = {"key": "selected instance", "incident": "selected incident"}
        conditions += [count_of(len(wanted[name]), noun) for name, noun in rows.items() if name in wanted]
        conditions += [PERIODS[wanted["started"]][0]] if "started" in wanted else []
        conditions += [_RANGE[name].format(format_time(it, self._zone)) for name, it in self.times.items()]
        return [*conditions, *self.describe_variables()]
