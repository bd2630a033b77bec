"""Finds a member's next task and claims it, so that no colleague gets the same one."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.utils import timezone
from django.views.decorators.http import require_POST

from common.errors import Conflict, ControlPlaneError, NotFound
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.tasks.task_columns import read_options
from console.workflows.tasks.task_filters import link_origin, query_tasks, read_filter
from tenants.roles import Permission

_MAX_PAGES = 3
# Where the next task comes from, for each list. A list with colleagues' tasks may begin with many of those.
_NEXT_LISTS = {
    "mine": ("mine", "unassigned"),
    "groups": ("groups", "waiting"),
    "unassigned": ("unassigned",),
}
_TOO_LONG = "This list is too long to find your next task in it. Narrow it down, or claim a task yourself."
_ONLY_OTHERS = (
    "No task in this list waits for you or one of your groups, and its first unassigned tasks are meant for other "
    "people. Open one from the list to work on it anyway."
)


class _ListTooLong(Exception):
    """Only a part of the list was searched, so a task may still wait in it. The argument tells the member so."""


@require_POST
@view_page(Permission.TASKS_WORK)
def task_next(page: ViewPage) -> HttpResponse:
    """Begin to work through a list."""
    wanted = {"list": "mine"} | read_filter(page)
    try:
        found = _claim_next(page, wanted, "")
    except _ListTooLong as notice:
        messages.warning(page.request, str(notice))
        return redirect(link_origin(page, wanted))
    if found:
        return redirect(page.url("task", found["key"], **wanted))
    messages.info(page.request, "No task in this list waits for you or one of your groups.")
    return redirect(link_origin(page, wanted))


def open_next(page: ViewPage, completed: int, origin: dict[str, str]) -> HttpResponse:
    """Lead from a completed task to the next one, or else back."""
    wanted = {"list": "mine"} | origin
    try:
        found = _claim_next(page, wanted, str(completed))
    except _ListTooLong as notice:
        messages.warning(page.request, f"Task completed. {notice}")
        return redirect(link_origin(page, origin))
    except ControlPlaneError:
        messages.success(page.request, "Task completed. The next one could not be looked up.")
        return redirect(link_origin(page, origin))
    if not found:
        messages.success(page.request, "Task completed. No other task in this list waits for you.")
        return redirect(link_origin(page, origin))
    advice = " It is now yours, so release it if you stop here." if found["may_claim"] else ""
    messages.success(page.request, f"Task completed. This is the next one.{advice}")
    return redirect(page.url("task", found["key"], **wanted))


def _claim_next(page: ViewPage, wanted: dict[str, str], completed: str) -> Json | None:
    for task in _list_own(page, wanted):
        # Engines before 1.9.0 cannot leave postponed tasks out, and a history that lags still lists the completed one.
        is_early = task["follow_up_at"] and task["follow_up_at"] > timezone.now() and wanted.get("postponed") != "yes"
        is_ready = task["may_complete"] and not is_early and not task.get("is_suspended")
        if is_ready and task["key"] != completed and _claim(page, task):
            return task
    return None


def _list_own(page: ViewPage, wanted: dict[str, str]) -> Iterator[Json]:
    """A manager sees every team's tasks, but gets only their own, and then those that name nobody."""
    columns = read_options(page)["columns"] if wanted.keys() & {"search", "sort_column"} else []
    if wanted.get("postponed") != "yes":
        wanted = wanted | {"postponed": "no"}
    as_worker = replace(page, actor=replace(page.actor, permissions=page.actor.permissions - {Permission.TASKS_MANAGE}))
    *first, last = _NEXT_LISTS.get(wanted["list"], ("waiting",))
    for name in first:
        yield from _list_tasks(as_worker, wanted | {"list": name}, columns, is_last=False)
    yield from _list_tasks(as_worker, wanted | {"list": last}, columns)
    if Permission.TASKS_MANAGE in page.actor.permissions:
        unassigned = _list_tasks(page, wanted | {"list": "unassigned"}, columns)
        try:
            yield from (it for it in unassigned if not it["candidate_groups"] and not it["candidate_users"])
        except _ListTooLong:
            raise _ListTooLong(_ONLY_OTHERS) from None


def _list_tasks(page: ViewPage, wanted: dict[str, str], columns: list[str], *, is_last: bool = True) -> Iterator[Json]:
    """Yield the tasks of the first pages. Colleagues may have claimed a whole page a moment ago."""
    cursor = ""
    for _ in range(_MAX_PAGES):
        listed = query_tasks(page, wanted, columns, cursor=cursor)
        if "notice" in listed:
            raise _ListTooLong(_TOO_LONG)
        yield from listed["items"]
        if not (cursor := listed["next_cursor"]):
            return
    if is_last:
        raise _ListTooLong(_TOO_LONG)


def _claim(page: ViewPage, listed: Json) -> bool:
    """Claim a task, and return False if it has ended or become a colleague's since the history listed it."""
    if listed["may_claim"] or listed["is_mine"]:
        try:
            page.change("claim_task", listed["key"])
        except Conflict, NotFound:
            return False
    return True
