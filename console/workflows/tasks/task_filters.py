"""The filter of a list of tasks. It lives in the address, and follows a member to a task's page and back."""

from __future__ import annotations

from datetime import timedelta
from typing import NamedTuple

from django.utils import timezone

from common.errors import InvalidRequest
from console.context import reader_zone
from console.workflows.page import Json, ViewPage, read_key


class _TaskList(NamedTuple):
    title: str
    nothing: str


LISTS = {
    "mine": _TaskList("My tasks", "No task is assigned to you."),
    "groups": _TaskList("My groups’ tasks", "No open task has you or one of your groups as a candidate."),
    "unassigned": _TaskList("Unassigned tasks", "There is no task for you to claim."),
    "all": _TaskList("All open tasks", "There is no open task for you to see."),
    "done": _TaskList("Done tasks", "The history has no completed task for you to see."),
}
SORTS = {"": "Priority", "due": "Due date", "newest": "Newest"}
DUE_RANGES = {"": "Any due date", "overdue": "Past due", "today": "Due by tonight", "week": "Due within 7 days"}
FILTERS = ("search", "process", "element", "due")
_CHOICES = {"list": LISTS.keys(), "sort": SORTS.keys(), "due": DUE_RANGES.keys()}


def read_filter(page: ViewPage) -> dict[str, str]:
    """Return the list, the order and the filters that the address has. Raises `InvalidRequest`."""
    given = {name: page.request.GET.get(name, "").strip() for name in ("list", "sort", *FILTERS)}
    if any(given[name] not in ("", *choices) for name, choices in _CHOICES.items()):
        raise InvalidRequest("There is no such list, order or filter of tasks. Check the link that led you here.")
    return {name: value for name, value in given.items() if value}


def read_origin(page: ViewPage) -> dict[str, str]:
    """Return the instance or the list from which a task was opened. Raises `InvalidRequest`."""
    if instance := page.request.GET.get("instance"):
        return {"instance": str(read_key(instance))}
    return read_filter(page)


def link_origin(page: ViewPage, origin: dict[str, str]) -> str:
    """Return the address of that instance or list. A task worker may have got the link from a developer."""
    if "instance" not in origin:
        return page.url("tasks", **origin)
    if page.actor.sees_only_tasks:
        return page.url("tasks")
    return page.url("instance", origin["instance"])


def to_query(page: ViewPage, wanted: dict[str, str], list_name: str) -> Json:
    """Return the parameters with which the cluster applies a filter to a list."""
    parameters = wanted | {"list": list_name}
    if due := parameters.pop("due", ""):
        now = timezone.now().astimezone(reader_zone(page.request))
        tonight = now.replace(hour=0, minute=0, second=0, microsecond=0) + timedelta(days=1)
        ends = {"overdue": now, "today": tonight, "week": tonight + timedelta(days=7)}
        parameters["due_before"] = ends[due].isoformat()
    return parameters
