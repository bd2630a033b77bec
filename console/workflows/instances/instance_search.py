"""The table of filters for the lists of instances."""

from __future__ import annotations

import re
from contextlib import suppress
from functools import partial

from django import forms
from django.utils import timezone

from common.errors import InvalidRequest, NotFound
from console.context import reader_zone
from console.times import UnreadableTime, parse_time
from console.workflows.durations import DurationField, write_duration
from console.workflows.instances.business_keys import shows_business_keys
from console.workflows.instances.filters import PERIODS, SORTS, STATES
from console.workflows.page import Json, Redirect, ViewPage
from console.workflows.search import (
    TYPED,
    Filter,
    Search,
    error_filter,
    names_filter,
    process_filter,
    read_search,
    unquote,
)
from flowplane_shared.conditions import InvalidCondition, parse_condition
from provisioning.domain.releases import Feature
from tenants.roles import Permission

_INSTANCE_KEY = re.compile("[0-9]{16,18}")
_QUOTED_PART = re.compile('"[^"]*"')
_STATES_OF_SUSPENSIONS = ("retrying", "suspended")


def search_process(page: ViewPage, process: Json) -> Search:
    """Return the field on a process's page. Raises as `read_search`."""
    versions = {str(it["version"]): str(it["version"]) for it in process["versions"]}
    return _read(page, [Filter("version", "version", versions), Filter("step", "element", _name_steps(process))])


def search_all(page: ViewPage, processes: list[Json]) -> Search:
    """Return the field of the list of all instances. Raises as `read_search`."""
    version = Filter("version", "definition", summary="one version")
    step = Filter("step", "element", example="ELEMENT_ID")
    # Only typed text is worth asking for the names of a process's steps and versions.
    # Those of the present process would be wrong for another one that the text chooses.
    typed = page.request.GET.get(TYPED, "")
    if typed and not names_filter(typed, "process") and (process_id := page.request.GET.get("process")):
        with suppress(NotFound):
            process = page.query("processes", process_id)
            versions = {it["definition_key"]: str(it["version"]) for it in process["versions"]}
            version = Filter("version", "definition", versions)
            step = Filter("step", "element", _name_steps(process), example=step.example)
    return _read(page, [process_filter(processes), version, step])


def _read(page: ViewPage, places: list[Filter]) -> Search:
    """`places` are the filters that say where in which process the instances are."""
    if _INSTANCE_KEY.fullmatch(key := page.request.GET.get(TYPED, "").strip()):
        # Otherwise the number is a business key.
        with suppress(NotFound):
            page.query("instances", key)
            raise Redirect(page.url("instance", key))
    has_suspensions, has_durations = page.can_use(Feature.SUSPENSIONS), page.can_use(Feature.PERFORMANCE)
    has_keys, has_variables = shows_business_keys(page), Permission.VARIABLES_READ in page.actor.permissions
    states = {name: word for name, word in STATES.items() if has_suspensions or name not in _STATES_OF_SUSPENSIONS}
    periods = {name: period[0].removeprefix("Started ") for name, period in PERIODS.items()}
    read_time = partial(_read_time, page)
    filters = [
        Filter("state", "state", states, default="active", widest="all"),
        *places,
        Filter("key", "business_key", example="A-1003", keeps_quotes=True, is_available=has_keys),
        Filter(
            "variable", "variable", example="total > 20", read=_read_condition, repeats=True, is_available=has_variables
        ),
        error_filter(page),
        Filter("job", "job_type", example="send-invoice"),
        Filter("timer", "timer", example="ELEMENT_ID", is_available=has_suspensions),
        Filter("root", "root", example="INSTANCE_KEY"),
        Filter("started", "started", periods),
        Filter("after", "started_after", example=f"{timezone.now():%Y-%m-%d} 09:00", read=read_time),
        Filter("before", "started_before", example="2 hours ago", read=read_time),
        Filter("longer", "longer_than", example="5 min", read=_read_duration, is_available=has_durations),
        Filter("shorter", "shorter_than", example="2 days", read=_read_duration, is_available=has_durations),
        Filter("sort", "sort", {name: word for name, word in SORTS.items() if name}, is_available=has_durations),
        Filter("column", "column", example="customer.city", repeats=True, is_available=has_keys),
        Filter("problem", "stall", summary="one problem"),
        Filter("instances", "key", summary="selected"),
        Filter("incidents", "incident", summary="selected"),
    ]
    placeholder = "Business key, total > 20 or state:incident" if has_keys else "A filter such as state:incident"
    return read_search(page, filters, placeholder, kept=("subprocess",), choose_plain=_choose_plain)


def _choose_plain(text: str) -> str:
    return "variable" if re.search("[=<>~]", _QUOTED_PART.sub("", text)) else "key"


def _name_steps(process: Json) -> dict[str, str]:
    return {element_id: element["name"] for element_id, element in process["elements"].items()}


def _read_condition(text: str) -> str:
    try:
        parse_condition(unquote(text))
    except InvalidCondition as error:
        raise InvalidRequest(str(error)) from error
    return unquote(text)


def _read_time(page: ViewPage, text: str) -> str:
    """Return the time with its offset, so that the address means the same to every reader, and on every day."""
    try:
        return parse_time(unquote(text), timezone.now(), reader_zone(page.request)).isoformat()
    except UnreadableTime as error:
        raise InvalidRequest(str(error)) from error


def _read_duration(text: str) -> str:
    try:
        return write_duration(DurationField().clean(unquote(text)))
    except forms.ValidationError as error:
        raise InvalidRequest(error.messages[0]) from error
