"""The lists of user tasks, and what members do to a task besides completing it. The cluster decides who may."""

from __future__ import annotations

from typing import NamedTuple

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from common.errors import Conflict, ControlPlaneError, InvalidRequest, NotFound
from console.context import reader_zone
from console.views.common import call_service, organization_page, status_of
from console.workflows.page import Json, ViewPage, view_page
from provisioning import selectors
from provisioning.workflows.contract import max_length, members_of
from tenants import selectors as tenancy
from tenants.actor import Actor
from tenants.roles import TASK_ROLES, Permission
from tenants.typed_numbers import WholeNumberField


class _TaskList(NamedTuple):
    title: str
    nothing: str


_LISTS = {
    "mine": _TaskList("My tasks", "No task is assigned to you."),
    "groups": _TaskList("My groups’ tasks", "No open task has you or one of your groups as a candidate."),
    "unassigned": _TaskList("Unassigned tasks", "There is no task for you to claim."),
    "all": _TaskList("All open tasks", "There is no open task for you to see."),
    "done": _TaskList("Done tasks", "The history has no completed task for you to see."),
}
_SORTS = {"": "Priority", "due": "Due date", "newest": "Newest"}
_FIRST_ROWS = 5
_MAX_PRIORITY = members_of("TaskUpdate")["priority"]["maximum"]


class HandOverForm(forms.Form):
    """Who gets a task, and who had it when the page was shown."""

    assignee = forms.CharField(
        label="Member’s e-mail address",
        max_length=max_length("TaskAssignment", "assignee"),
        widget=forms.EmailInput(attrs={"autocomplete": "off", "list": "colleagues"}),
    )
    expected_assignee = forms.CharField(required=False, widget=forms.HiddenInput)


class TaskScheduleForm(forms.Form):
    """It knows what it has shown, so that it does not undo a colleague's change of the other field."""

    due_at = forms.DateTimeField(
        label="Due",
        required=False,
        show_hidden_initial=True,
        widget=forms.DateTimeInput({"type": "datetime-local"}, "%Y-%m-%dT%H:%M"),
    )
    priority = WholeNumberField(
        min_value=0,
        max_value=_MAX_PRIORITY,
        show_hidden_initial=True,
        help_text=f"From 0 to {_MAX_PRIORITY}. Higher ones come first.",
    )

    def read_changes(self) -> Json:
        """Return the members of a request."""
        due = self.cleaned_data["due_at"]
        values = self.cleaned_data | {"due_at": due and due.isoformat()}
        return {name: values[name] for name in self.changed_data}


@require_GET
@organization_page
def task_home(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show what waits in every cluster. The browser asks each by itself, so that a slow one holds up no other."""
    actor.for_revoking().require(Permission.TASKS_WORK)
    clusters = selectors.cluster_names(actor) if Permission.TASKS_WORK in actor.permissions else []
    context = {"clusters": sorted(clusters, key=lambda it: it[1].casefold()), "member": tenancy.own_membership(actor)}
    return render(request, "console/workflows/tasks/home.html", context)


@require_GET
@view_page(Permission.TASKS_WORK)
def waiting_tasks(page: ViewPage) -> HttpResponse:
    """Show one cluster's part of that page."""
    try:
        found = page.query("tasks", list="waiting", limit=_FIRST_ROWS)
    except ControlPlaneError as error:
        found = {"problem": error.message}
    return page.render("tasks/waiting", {"found": found})


@require_GET
@view_page(Permission.TASKS_WORK)
def task_list(page: ViewPage) -> HttpResponse:
    """Show a list. A member without tasks gets the first ones to claim."""
    asked = page.request.GET
    name, sort = asked.get("list") or "mine", asked.get("sort", "")
    if name not in _LISTS or sort not in _SORTS:
        raise InvalidRequest("There is no such list or order of tasks. Check the link that led you here.")
    found = page.query("tasks", list=name, sort=sort, cursor=asked.get("cursor"))
    offered = page.query("tasks", list="unassigned", limit=_FIRST_ROWS) if name == "mine" and not found["total"] else {}
    context = {"list": name, "found": found, "offered": offered, "sort": sort, "sorts": _SORTS}
    return page.render_list("tasks/list", context | _LISTS[name]._asdict(), found, offered)


@require_POST
@view_page(Permission.TASKS_WORK)
def task_act(page: ViewPage, key: int) -> HttpResponse:
    """Claim a task, or release it from the assignee whom the button names."""
    try:
        if "release" in page.request.POST:
            page.change("release_task", key, body={"expected_assignee": page.request.POST["release"]})
            messages.success(page.request, "Task released.")
            return redirect(page.url("tasks"))
        page.change("claim_task", key)
    except (Conflict, NotFound) as error:
        return page.render("tasks/refused", {"problem": error.message}, error.http_status)
    messages.success(page.request, "The task is yours.")
    return redirect(page.url("task", key))


@require_http_methods(["GET", "POST"])
@view_page(Permission.TASKS_WORK)
def task_change(page: ViewPage, key: int) -> HttpResponse:
    """Hand a task over, or change its due date and priority."""
    task, posted, zone = page.query("tasks", key), page.request.POST, reader_zone(page.request)
    due = task["due_at"] and task["due_at"].astimezone(zone).replace(tzinfo=None, second=0, microsecond=0)
    initial = {"expected_assignee": task["assignee"] or "", "due_at": due, "priority": task["priority"]}
    hand_over = HandOverForm(posted.dict() if "assignee" in posted else None, initial=initial)
    schedule = TaskScheduleForm(posted if "priority" in posted else None, initial=initial)
    schedule.fields["due_at"].help_text = f"In the time zone {zone}."
    if hand_over.is_valid() and _submit(page, hand_over, "assign_task", key, hand_over.cleaned_data):
        messages.success(page.request, "Task handed over.")
        return redirect(page.url("tasks"))
    with timezone.override(zone):
        if schedule.is_valid() and _submit(page, schedule, "change_task", key, schedule.read_changes()):
            messages.success(page.request, "Task saved.")
            return redirect(page.url("task", key))
    # The page now shows who has the task.
    hand_over.data = {**hand_over.data, "expected_assignee": initial["expected_assignee"]}
    members = tenancy.members_of(page.actor).items if Permission.MEMBERS_READ in page.actor.permissions else ()
    colleagues = sorted(it.user.email for it in members if it.role in TASK_ROLES)
    context = {"task": task, "hand_over": hand_over, "schedule": schedule, "colleagues": colleagues}
    return page.render("tasks/change", context, max(status_of(hand_over), status_of(schedule)))


def _submit(page: ViewPage, form: forms.Form, operation: str, key: int, body: Json) -> bool:
    return not body or call_service(form, lambda: page.change(operation, key, body=body)) is not None
