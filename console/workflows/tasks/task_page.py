"""A task's page, with its form."""

from __future__ import annotations

import json
import re

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from console.views.common import call_service, status_of
from console.workflows.model_forms import answers_script, ask_for_validation, refuse_script
from console.workflows.page import ViewPage, view_page
from console.workflows.typed_variables import VariablesField
from console.workflows.values import present_value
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
    form = TaskResultForm(page.request.POST if page.request.method == "POST" else None)
    body = form.cleaned_data | ask_for_validation(page) if form.is_valid() else None
    if body and call_service(form, lambda: page.change("complete_task", key, body=body)) is not None:
        messages.success(page.request, "Task completed.")
        return redirect(page.url("tasks"))
    refuse_script(page, form)
    found = page.query("tasks", key, "form")
    shown, variables = found["form"], found["variables"]
    members = (f"{json.dumps(it['name'])}:{it['value']}" for it in variables)
    context = {
        **found,
        "form": form,
        "model_form": shown | {"variables": f"{{{','.join(members)}}}"},
        "variables": [] if shown["schema"] else list(map(present_value, variables)),
        "documents_url": page.url("task_documents", key),
        "has_ended": found["task"]["state"] != "open",
        "is_read_only": not found["task"]["may_complete"],
        "is_link": bool(re.match("https?://", shown["reference"], re.IGNORECASE)),
        "may_read": Permission.WORKFLOWS_READ in page.actor.permissions,
    }
    return page.render("forms/task", context, status_of(form))
