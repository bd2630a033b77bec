"""The filter of a list of tasks. It lives in the address, and follows a member to a task's page and back."""

from __future__ import annotations

from datetime import timedelta
from typing import NamedTuple

from django.utils import timezone

from common.errors import InvalidRequest
from console.context import reader_zone
from console.workflows.page import Json, ViewPage, read_key
from console.workflows.search import Filter, Search, process_filter, read_search
from provisioning.domain.releases import Feature
from provisioning.errors import SearchTooBroad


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
_DUE_RANGES = {"overdue": "Past due", "today": "By tonight", "week": "Within 7 days"}
_FOLLOW_UPS = {"no": "Not postponed", "yes": "Postponed", "any": "Postponed or not"}
FILTERS = ("search", "process", "element", "due", "postponed")
_CHOICES = {
    "list": tuple(LISTS),
    "sort": tuple(SORTS),
    "order": ("desc",),
    "due": tuple(_DUE_RANGES),
    "postponed": tuple(_FOLLOW_UPS),
}


def read_filter(page: ViewPage) -> dict[str, str]:
    """Return the list, the order and the filters that the address has. Raises `InvalidRequest`."""
    given = {
        name: page.request.GET.get(name, "").strip() for name in ("list", "sort", "sort_column", "order", *FILTERS)
    }
    if any(given[name] not in ("", *choices) for name, choices in _CHOICES.items()):
        raise InvalidRequest("There is no such list, order or filter of tasks. Check the link that led you here.")
    return {name: value for name, value in given.items() if value}


def search_tasks(page: ViewPage, options: Json) -> Search:
    """Return a list's search field. `options` are the member's, from the cluster. Raises as `read_search`."""
    can_postpone = page.can_use(Feature.TASK_QUEUES) and page.request.GET.get("list") != "done"
    filters = [
        Filter("words", "search", example="invoice"),
        process_filter(options.get("processes", ())),
        Filter("step", "element", example="ELEMENT_ID"),
        Filter("due", "due", _DUE_RANGES),
        Filter("postponed", "postponed", _FOLLOW_UPS, is_available=can_postpone),
    ]
    return read_search(
        page, filters, "Words, or a filter such as due:today", kept=("list", "sort", "sort_column", "order")
    )


def read_origin(page: ViewPage) -> dict[str, str]:
    """Return the instance or the list from which a task was opened. Raises `InvalidRequest`."""
    if instance := page.request.GET.get("instance"):
        return {"instance": str(read_key(instance))}
    return read_filter(page)


def read_paging(page: ViewPage) -> dict[str, str]:
    """Return which page of its list the address names, so that the list beside a task has that task."""
    return {name: value for name in ("cursor", "long") if (value := page.request.GET.get(name))}


def link_origin(page: ViewPage, origin: dict[str, str]) -> str:
    """Return the address of that instance or list. A task worker may have got the link from a developer."""
    if "instance" not in origin:
        return page.url("tasks", **origin)
    if page.actor.sees_only_tasks:
        return page.url("tasks")
    return page.url("instance", origin["instance"])


def usual_follow_up(list_name: str) -> str:
    """Return which tasks a list has by default. Those that people work through leave the postponed ones out."""
    return "any" if list_name in ("all", "done") else "no"


def list_waiting(page: ViewPage, limit: int) -> Json:
    """Return the first tasks that the member could work on now."""
    return query_tasks(page, {"list": "waiting"}, [], limit=limit)


def query_tasks(page: ViewPage, wanted: dict[str, str], columns: list[str], **paging: object) -> Json:
    """Return a page of a list. One that is too long to compare its columns comes without them, and has a `notice`."""
    try:
        return page.query("tasks", **_to_query(page, wanted, columns), **paging)
    except SearchTooBroad as error:
        if not columns:
            raise
        return query_tasks(page, wanted, [], **paging) | {"notice": error.message}


def _to_query(page: ViewPage, wanted: dict[str, str], columns: list[str]) -> Json:
    parameters: Json = wanted | {"column": columns}
    postponed = parameters.pop("postponed", usual_follow_up(wanted["list"]))
    # A colleague's link may name a column that this member lacks.
    if wanted.get("sort_column") not in columns:
        parameters |= {"sort_column": "", "order": ""}
    if page.can_use(Feature.TASK_QUEUES):
        parameters["words"] = parameters.pop("search", "")
        parameters["postponed"] = "" if postponed == "any" else postponed
    if due := parameters.pop("due", ""):
        now = timezone.now().astimezone(reader_zone(page.request))
        tonight = now.replace(hour=0, minute=0, second=0, microsecond=0) + timedelta(days=1)
        ends = {"overdue": now, "today": tonight, "week": tonight + timedelta(days=7)}
        parameters["due_before"] = ends[due].isoformat()
    return parameters
