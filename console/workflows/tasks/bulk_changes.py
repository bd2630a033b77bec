"""Hands over, releases or postpones the selected tasks."""

from __future__ import annotations

from datetime import date, datetime, time, timedelta
from http import HTTPStatus
from urllib.parse import parse_qsl, urlencode

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.template.defaultfilters import pluralize
from django.utils import timezone
from django.views.decorators.http import require_POST

from common.errors import ControlPlaneError, InvalidRequest
from console.context import reader_zone
from console.workflows.page import Json, ViewPage, read_key, view_page
from console.workflows.tasks.task_filters import link_origin, read_origin
from console.workflows.tasks.task_notes import MAX_COMMENT_LENGTH
from provisioning.workflows.contract import members_of
from provisioning.workflows.task_people import list_colleagues
from tenants.roles import Permission

MAX_TASKS = members_of("TaskBulkChange")["tasks"]["maxItems"]
_ACTIONS = {"assign": "Hand over to", "postpone": "Postpone until", "resume": "Bring back now", "release": "Release"}
_OUTCOMES = {"assign": "handed over", "postpone": "postponed", "resume": "brought back", "release": "released"}


def describe_choice(task: Json) -> str:
    """Return the value that selects a task. With its assignee, a page left open cannot undo a colleague's claim."""
    title = ", ".join(it[:60] for it in (task["name"], task["business_key"]) if it)
    return urlencode({"key": task["key"], "assignee": task["assignee"] or "", "title": title})


def find_tomorrow(page: ViewPage) -> date:
    """Return the first day to which the reader can postpone a task."""
    return timezone.now().astimezone(reader_zone(page.request)).date() + timedelta(days=1)


def describe_form(page: ViewPage) -> Json:
    """Return what the template of the form needs."""
    return {
        "bulk_actions": _ACTIONS,
        "colleagues": list_colleagues(page.actor, page.cluster.row.pk),
        "tomorrow": find_tomorrow(page),
        "max_comment_length": MAX_COMMENT_LENGTH,
    }


@require_POST
@view_page(Permission.TASKS_WORK)
def task_bulk_change(page: ViewPage) -> HttpResponse:
    """Return to the list if all tasks were changed. Otherwise show the others, with the form as it was sent."""
    back_url = link_origin(page, read_origin(page))
    tasks = [_read_choice(it) for it in page.request.POST.getlist("task")]
    context = {"tasks": tasks, "back_url": back_url}
    try:
        result = page.change("change_tasks", body=_read_body(page, tasks))
    except ControlPlaneError as error:
        return page.render(
            "tasks/unchanged", context | describe_form(page) | {"problem": error.message}, error.http_status
        )
    outcome = f"{result['count']} task{pluralize(result['count'])} {_OUTCOMES[page.request.POST['change']]}."
    problems = {it["key"]: it["problem"] for it in result["failures"]}
    if not problems:
        messages.success(page.request, outcome)
        return redirect(back_url)
    context["tasks"] = [it | {"problem": problems[it["key"]]} for it in tasks if it["key"] in problems]
    context["problem"] = f"{outcome} The rest is listed below, with the reasons."
    return page.render("tasks/unchanged", context | describe_form(page), HTTPStatus.CONFLICT)


def _read_choice(choice: str) -> Json:
    given = dict(parse_qsl(choice))
    key = str(read_key(given.get("key", "")))
    return {"key": key, "assignee": given.get("assignee", ""), "title": given.get("title", key), "choice": choice}


def _read_body(page: ViewPage, tasks: list[Json]) -> Json:
    posted = page.request.POST
    if not 0 < len(tasks) <= MAX_TASKS:
        raise InvalidRequest(f"Select from 1 to {MAX_TASKS} tasks.")
    body: Json = {
        "tasks": [{"key": it["key"], "expected_assignee": it["assignee"]} for it in tasks],
        "comment": posted.get("comment", ""),
    }
    match posted.get("change"):
        case "assign" if (address := posted.get("assignee", "")).isprintable():
            return body | {"assignee": address}
        case "release":
            return body | {"assignee": None}
        case "postpone":
            return body | {"follow_up_at": _read_day(page).isoformat()}
        case "resume":
            return body | {"follow_up_at": None}
    raise InvalidRequest("Choose what to do with the tasks, and check the address.")


def _read_day(page: ViewPage) -> datetime:
    try:
        day = date.fromisoformat(page.request.POST.get("until", ""))
    except ValueError:
        day = date.min
    if day < find_tomorrow(page):
        raise InvalidRequest("Choose tomorrow or a later day.")
    return datetime.combine(day, time.min, reader_zone(page.request))
