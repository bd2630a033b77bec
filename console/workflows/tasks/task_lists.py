"""The lists of user tasks, and what members do to a task besides completing it. The cluster decides who may."""

from __future__ import annotations

import json
from contextlib import suppress
from http import HTTPStatus
from urllib.parse import urlencode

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
from console.workflows.tasks.task_filters import (
    DUE_RANGES,
    FILTERS,
    LISTS,
    SORTS,
    link_origin,
    read_filter,
    read_origin,
    to_query,
)
from provisioning import selectors
from provisioning.domain.releases import Feature
from provisioning.selectors.alerts import gets_task_mails
from provisioning.workflows.contract import max_length, members_of
from provisioning.workflows.task_mails import set_task_mails
from provisioning.workflows.task_people import list_colleagues
from tenants import selectors as tenancy
from tenants.actor import Actor
from tenants.roles import Permission
from tenants.typed_numbers import WholeNumberField

_FIRST_ROWS = 5
_MAX_COLUMNS = members_of("TaskColumnChoice")["columns"]["maxItems"]
_MAX_ADDRESS_LENGTH = max_length("TaskAssignment", "assignee")
_MAX_PRIORITY = members_of("TaskUpdate")["priority"]["maximum"]


class HandOverForm(forms.Form):
    """Who gets a task, and who had it when the page was shown."""

    colleague = forms.CharField(required=False, max_length=_MAX_ADDRESS_LENGTH)
    assignee = forms.CharField(
        label="Member’s e-mail address",
        required=False,
        max_length=_MAX_ADDRESS_LENGTH,
        widget=forms.EmailInput(attrs={"autocomplete": "off"}),
    )
    expected_assignee = forms.CharField(required=False, widget=forms.HiddenInput)

    def offer(self, colleagues: list[str]) -> None:
        """Let the member choose among these addresses."""
        if not colleagues:
            del self.fields["colleague"]
            return
        self.fields["colleague"].widget = forms.Select(
            choices=[("", "Choose a colleague"), *((it, it) for it in colleagues)]
        )
        self.fields["assignee"].label = "Or another member’s e-mail address"

    def clean(self) -> Json:
        """Return the members of a request."""
        given = {self.cleaned_data.get(name, "").lower() for name in ("colleague", "assignee")} - {""}
        if len(given) != 1:
            raise forms.ValidationError("Name exactly one member who is to get the task.")
        return {"assignee": given.pop(), "expected_assignee": self.cleaned_data.get("expected_assignee", "")}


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
    return page.render("tasks/waiting", {"found": found, "origin": "?list=mine"})


@require_http_methods(["GET", "POST"])
@view_page(Permission.TASKS_WORK)
def task_list(page: ViewPage) -> HttpResponse:
    """Show a list, or store its columns. Below a member's own tasks are the first ones to claim."""
    if page.request.method == "POST":
        return _choose_columns(page)
    return _show_list(page)


def _show_list(page: ViewPage, refusal: str = "") -> HttpResponse:
    wanted = {"list": "mine"} | read_filter(page)
    name = wanted["list"]
    options = page.query("task-options") if page.can_use(Feature.TASK_SEARCH) else {}
    columns = options.get("columns", [])
    found = page.query("tasks", **to_query(page, wanted, name), column=columns, cursor=page.request.GET.get("cursor"))
    offered = {}
    if name == "mine":
        offered = page.query("tasks", **to_query(page, wanted, "unassigned"), column=columns, limit=_FIRST_ROWS)
    for task in (*found["items"], *offered.get("items", ())):
        for column in task.get("columns", ()):
            column["text"] = _present_column(column)
    processes = options.get("processes", [])
    if "process" in wanted and all(it["process_id"] != wanted["process"] for it in processes):
        processes.append({"process_id": wanted["process"], "name": wanted["process"]})
    typed = page.request.POST.getlist("column") if refusal else columns
    context = {
        **LISTS[name]._asdict(),
        **options,
        "list": name,
        "found": found,
        "offered": offered,
        "wanted": wanted,
        "origin": f"?{urlencode(wanted)}",
        "is_filtered": any(it in wanted for it in FILTERS),
        "can_search": bool(options),
        "sorts": SORTS,
        "due_ranges": DUE_RANGES,
        "column_fields": (typed + [""] * _MAX_COLUMNS)[:_MAX_COLUMNS],
        "refusal": refusal,
        "is_subscribed": gets_task_mails(page.actor, page.cluster.row.pk),
    }
    if context["is_filtered"]:
        context["nothing"] = "No task in this list matches the filter."
    if refusal:
        return page.render("tasks/list", context, HTTPStatus.UNPROCESSABLE_ENTITY)
    return page.render_list("tasks/list", context, found, offered)


def _present_column(column: Json) -> str:
    """Return a text without its quotes, and any other value as JSON, so that a number keeps its digits."""
    value: str = column["value"] or ""
    if column["is_cut_off"]:
        return value or "Too large to show"
    if value.startswith('"'):
        with suppress(ValueError):
            return str(json.loads(value)).encode(errors="replace").decode()
    return {"null": "", "true": "Yes", "false": "No"}.get(value, value)


def _choose_columns(page: ViewPage) -> HttpResponse:
    back_url = page.url("tasks", **read_filter(page))
    try:
        page.change(
            "choose_task_columns", body={"columns": list(filter(str.strip, page.request.POST.getlist("column")))}
        )
    except InvalidRequest as error:
        return _show_list(page, error.message)
    return redirect(back_url)


@require_POST
@view_page(Permission.TASKS_WORK)
def task_mails(page: ViewPage) -> HttpResponse:
    """Turn the member's own mails on or off."""
    back_url = page.url("tasks", **read_filter(page))
    is_subscribed = page.request.POST.get("is_subscribed") == "true"
    set_task_mails(actor=page.actor, cluster_id=page.cluster.row.pk, is_subscribed=is_subscribed)
    if is_subscribed:
        messages.success(page.request, "You get a mail about new or overdue tasks, at most once an hour.")
    else:
        messages.success(page.request, "You get no more mails about this cluster’s tasks.")
    return redirect(back_url)


@require_POST
@view_page(Permission.TASKS_WORK)
def task_act(page: ViewPage, key: int) -> HttpResponse:
    """Claim a task, or release it from the assignee whom the button names."""
    origin = read_origin(page)
    try:
        if "release" in page.request.POST:
            page.change("release_task", key, body={"expected_assignee": page.request.POST["release"]})
            messages.success(page.request, "Task released.")
            return redirect(link_origin(page, origin))
        page.change("claim_task", key)
    except (Conflict, NotFound) as error:
        return page.render("tasks/refused", {"problem": error.message}, error.http_status)
    messages.success(page.request, "The task is yours.")
    return redirect(page.url("task", key, **origin))


@require_http_methods(["GET", "POST"])
@view_page(Permission.TASKS_WORK)
def task_change(page: ViewPage, key: int) -> HttpResponse:
    """Hand a task over, or change its due date and priority."""
    origin = read_origin(page)
    task, posted, zone = page.query("tasks", key), page.request.POST, reader_zone(page.request)
    due = task["due_at"] and task["due_at"].astimezone(zone).replace(tzinfo=None, second=0, microsecond=0)
    initial = {"expected_assignee": task["assignee"] or "", "due_at": due, "priority": task["priority"]}
    hand_over = HandOverForm(posted.dict() if "assignee" in posted else None, initial=initial)
    hand_over.offer(list_colleagues(page.actor, page.cluster.row.pk))
    schedule = TaskScheduleForm(posted if "priority" in posted else None, initial=initial)
    schedule.fields["due_at"].help_text = f"In the time zone {zone}."
    if hand_over.is_valid() and _submit(page, hand_over, "assign_task", key, hand_over.cleaned_data):
        messages.success(page.request, "Task handed over.")
        return redirect(link_origin(page, origin))
    with timezone.override(zone):
        if schedule.is_valid() and _submit(page, schedule, "change_task", key, schedule.read_changes()):
            messages.success(page.request, "Task saved.")
            return redirect(page.url("task", key, **origin))
    # The page now shows who has the task.
    hand_over.data = {**hand_over.data, "expected_assignee": initial["expected_assignee"]}
    context = {"task": task, "hand_over": hand_over, "schedule": schedule}
    return page.render("tasks/change", context, max(status_of(hand_over), status_of(schedule)))


def _submit(page: ViewPage, form: forms.Form, operation: str, key: int, body: Json) -> bool:
    return not body or call_service(form, lambda: page.change(operation, key, body=body)) is not None
