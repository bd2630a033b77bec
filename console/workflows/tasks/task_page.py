"""A task's page, with its form."""

from __future__ import annotations

import json
import re
from http import HTTPStatus

from django import forms
from django.contrib import messages
from django.http import HttpResponse, JsonResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from common.errors import NotFound
from console.views.common import call_service, status_of
from console.workflows.model_forms import answers_script, ask_for_validation, is_from_script, refuse_script
from console.workflows.page import ViewPage, view_page
from console.workflows.tasks.bulk_changes import describe_choice, find_tomorrow
from console.workflows.tasks.next_task import open_next
from console.workflows.tasks.task_filters import link_origin, read_origin, read_paging
from console.workflows.tasks.task_notes import MAX_COMMENT_LENGTH
from console.workflows.typed_variables import VariablesField
from console.workflows.values import present_value
from provisioning.domain.releases import Feature
from tenants.roles import Permission


class TaskResultForm(forms.Form):
    """What a task's form has sent, or else variables."""

    form_data = forms.CharField(required=False, widget=forms.HiddenInput)
    variables = VariablesField()


@require_http_methods(["GET", "POST"])
@view_page(Permission.TASKS_WORK)
@answers_script
def task(page: ViewPage, key: int) -> HttpResponse:
    """Show a task, and complete it."""
    origin = read_origin(page)
    form = TaskResultForm(page.request.POST if page.request.method == "POST" else None)
    body = form.cleaned_data | ask_for_validation(page) if form.is_valid() else None
    try:
        is_completed = body and call_service(form, lambda: page.change("complete_task", key, body=body)) is not None
    except NotFound:
        if not (is_from_script(page) and (reason := _explain_absence(page, key))):
            raise
        problem = f"{reason} The entries on this page were not submitted."
        return JsonResponse({"problem": problem, "has_ended": True}, status=HTTPStatus.NOT_FOUND)
    if is_completed:
        if "open_next" in page.request.POST:
            return open_next(page, key, origin)
        messages.success(page.request, "Task completed.")
        return redirect(link_origin(page, origin))
    refuse_script(page, form)
    found = page.query("tasks", key, "form")
    shown, variables = found["form"], found["variables"]
    members = (f"{json.dumps(it['name'])}:{it['value']}" for it in variables)
    list_revisions = json.dumps(found.get("list_revisions", {}))
    context = {
        **found,
        "form": form,
        "origin": origin,
        "back_url": link_origin(page, origin),
        "list_url": "" if "instance" in origin else page.url("tasks", **origin, **read_paging(page)),
        "model_form": shown | {"variables": f"{{{','.join(members)}}}", "list_revisions": list_revisions},
        "variables": [] if shown["schema"] else list(map(present_value, variables)),
        "documents_url": page.url("task_documents", key),
        "has_ended": found["task"]["state"] != "open",
        "is_read_only": not found["task"]["may_complete"],
        "is_link": bool(re.match("https?://", shown["reference"], re.IGNORECASE)),
        "has_queues": page.can_use(Feature.TASK_QUEUES),
        "choice": describe_choice(found["task"]),
        "tomorrow": find_tomorrow(page),
        "max_comment_length": MAX_COMMENT_LENGTH,
        "may_read": Permission.WORKFLOWS_READ in page.actor.permissions,
    }
    return page.render("forms/task", context, status_of(form))


def _explain_absence(page: ViewPage, key: int) -> str:
    """Return why a task can no longer be completed, or "" if it is still open."""
    try:
        state = page.query("tasks", key, "form")["task"]["state"]
    except NotFound:
        return "This task has ended, or was handed over to another person."
    if state == "open":
        return ""
    return f"This task was already {state}."
