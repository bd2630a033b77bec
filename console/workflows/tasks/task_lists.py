"""The lists of user tasks, and what members do to a task besides completing it. The cluster decides who may."""

from __future__ import annotations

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
from console.workflows.tasks import bulk_changes
from console.workflows.tasks.task_columns import label_columns, present_columns, read_options, resolve_labels
from console.workflows.tasks.task_filters import (
    FILTERS,
    LISTS,
    SORTS,
    link_origin,
    list_waiting,
    query_tasks,
    read_filter,
    read_origin,
    read_paging,
    search_tasks,
    usual_follow_up,
)
from console.workflows.tasks.task_notes import MAX_COMMENT_LENGTH
from flowplane_shared.folding import fold
from provisioning import selectors
from provisioning.domain.releases import Feature
from provisioning.selectors.alerts import gets_task_mails
from provisioning.workflows.calls import Asleep, ViewTokens
from provisioning.workflows.contract import max_length, members_of
from provisioning.workflows.task_mails import set_task_mails
from provisioning.workflows.task_people import list_colleagues
from tenants import selectors as tenancy
from tenants.actor import Actor
from tenants.roles import Permission
from tenants.typed_numbers import WholeNumberField

_FIRST_ROWS = 5
_DATES = ("due_at", "follow_up_at")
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
    comment = forms.CharField(required=False, max_length=MAX_COMMENT_LENGTH, widget=forms.Textarea({"rows": 3}))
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
        body = {"assignee": given.pop(), "expected_assignee": self.cleaned_data.get("expected_assignee", "")}
        if comment := self.cleaned_data.get("comment"):
            body["comment"] = comment
        return body


class TaskScheduleForm(forms.Form):
    """It knows what it has shown, so that it does not undo a colleague's change of another field."""

    due_at = forms.DateTimeField(
        label="Due",
        required=False,
        show_hidden_initial=True,
        widget=forms.DateTimeInput({"type": "datetime-local"}, "%Y-%m-%dT%H:%M"),
    )
    follow_up_at = forms.DateTimeField(
        label="Postponed until",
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
        values = self.cleaned_data | {name: it.isoformat() for name in _DATES if (it := self.cleaned_data.get(name))}
        return {name: values[name] for name in self.changed_data}


@require_GET
@organization_page
def task_home(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show what waits in every cluster. The browser asks each by itself, so that a slow one holds up no other."""
    actor.for_revoking().require(Permission.TASKS_WORK)
    clusters = selectors.cluster_names(actor) if Permission.TASKS_WORK in actor.permissions else []
    context = {"clusters": sorted(clusters, key=lambda it: fold(it[1])), "member": tenancy.own_membership(actor)}
    return render(request, "console/workflows/tasks/home.html", context)


@require_GET
@view_page(Permission.TASKS_WORK)
def waiting_tasks(page: ViewPage) -> HttpResponse:
    """Show one cluster's part of that page."""
    # Every task worker begins here, which would otherwise wake and bill all of the organization's clusters.
    page.view_tokens = ViewTokens(is_passive=True)
    try:
        found = list_waiting(page, _FIRST_ROWS)
    except Asleep:
        found = {"is_asleep": True}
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
    options = read_options(page)
    search = search_tasks(page, options)
    columns = options["columns"]
    # An open page asks often whether its list has changed, which is no reason to compare all columns again.
    is_watched = not (columns and wanted.keys() & {"search", "sort_column"})
    limit = bulk_changes.MAX_TASKS if "long" in page.request.GET else None
    found = query_tasks(page, wanted, columns, cursor=page.request.GET.get("cursor"), limit=limit)
    offered = query_tasks(page, wanted | {"list": "unassigned"}, columns, limit=_FIRST_ROWS) if name == "mine" else {}
    tasks = [*found["items"], *offered.get("items", ())]
    labels = label_columns(options)
    present_columns(tasks, labels)
    search.labels["element"] = tasks[0]["name"] if tasks else ""
    typed = page.request.POST.getlist("column") if refusal else columns
    context = {
        **LISTS[name]._asdict(),
        **options,
        "list": name,
        "found": found,
        "offered": offered,
        "wanted": wanted,
        "origin": f"?{urlencode(wanted | read_paging(page))}",
        "is_filtered": any(it in wanted for it in FILTERS),
        "can_search": page.can_use(Feature.TASK_SEARCH),
        "labels": labels,
        "sorts": SORTS,
        "search": search,
        "column_fields": (typed + [""] * _MAX_COLUMNS)[:_MAX_COLUMNS],
        "refusal": refusal,
        "is_subscribed": gets_task_mails(page.actor, page.cluster.row.pk),
    }
    if page.can_use(Feature.TASK_QUEUES) and not (page.shown_list or page.is_pane):
        context |= _describe_queue(page, wanted, columns, tasks)
    if context["is_filtered"]:
        context["nothing"] = "No task in this list matches the filter."
    if refusal:
        return page.render("tasks/list", context, HTTPStatus.UNPROCESSABLE_ENTITY)
    if not is_watched and not page.shown_list:
        return page.render("tasks/list", context)
    return page.render_list("tasks/list", context, found, offered)


def _describe_queue(page: ViewPage, wanted: dict[str, str], columns: list[str], tasks: list[Json]) -> Json:
    """Return what the tools for a shared list need, and make the tasks selectable."""
    usual = usual_follow_up(wanted["list"])
    context: Json = {"has_queues": True}
    if wanted.get("postponed", usual) == "no":
        name = "waiting" if wanted["list"] == "mine" else wanted["list"]
        hidden = wanted | {"list": name, "postponed": "yes", "sort_column": ""}
        context["postponed"] = query_tasks(page, hidden, columns if "search" in wanted else [], limit=1)
    selectable = [it for it in tasks if it["may_change"]]
    for task in selectable:
        task["choice"] = bulk_changes.describe_choice(task)
    return context | bulk_changes.describe_form(page) if selectable else context


def _choose_columns(page: ViewPage) -> HttpResponse:
    back_url = page.url("tasks", **read_filter(page))
    try:
        columns = resolve_labels(read_options(page), page.request.POST.getlist("column"))
        page.change("choose_task_columns", body={"columns": columns})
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
    """Hand a task over, or change its dates and priority."""
    origin = read_origin(page)
    task, posted, zone = page.query("tasks", key), page.request.POST, reader_zone(page.request)
    initial = {"expected_assignee": task["assignee"] or "", "priority": task["priority"]}
    for name in _DATES:
        initial[name] = task[name] and task[name].astimezone(zone).replace(tzinfo=None, second=0, microsecond=0)
    hand_over = HandOverForm(posted.dict() if "assignee" in posted else None, initial=initial)
    hand_over.offer(list_colleagues(page.actor, page.cluster.row.pk))
    schedule = TaskScheduleForm(posted if "priority" in posted else None, initial=initial)
    schedule.fields["due_at"].help_text = f"In the time zone {zone}."
    if not page.can_use(Feature.TASK_QUEUES):
        del hand_over.fields["comment"], schedule.fields["follow_up_at"]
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
