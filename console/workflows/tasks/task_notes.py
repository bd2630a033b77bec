"""Changes a task's comments and unfinished entries, while its page stays open."""

from __future__ import annotations

from http import HTTPStatus

from django.contrib import messages
from django.http import HttpResponse, JsonResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from common.errors import Conflict, ControlPlaneError
from console.workflows.model_forms import answers_script
from console.workflows.page import Json, ViewPage, read_key, view_page
from console.workflows.tasks.task_filters import read_origin
from provisioning.workflows.contract import max_length
from tenants.roles import Permission

MAX_COMMENT_LENGTH = max_length("NewTaskComment", "text")


@require_POST
@view_page(Permission.TASKS_WORK)
def task_comments(page: ViewPage, key: int) -> HttpResponse:
    """Add, change or delete a comment. A refusal leaves the typed text in the page."""
    posted = page.request.POST
    task_url = page.url("task", key, **read_origin(page))
    text = posted.get("text", "").replace("\r\n", "\n")
    try:
        if "delete" in posted:
            page.change("delete_task_comment", key, body={"id": read_key(posted["delete"])})
        elif "change" in posted:
            page.change("change_task_comment", key, body={"id": read_key(posted["change"]), "text": text})
        else:
            page.change("add_task_comment", key, body={"text": text})
        if not page.is_refresh:
            return redirect(f"{task_url}#comments")
        found = page.query("tasks", key, "form")
    except ControlPlaneError as error:
        if not page.is_refresh:
            raise
        refusal = page.render("tasks/comment_problem", {"problem": error.message}, HTTPStatus.OK)
        refusal["HX-Retarget"] = "#comment-problem"
        return refusal
    return page.render("tasks/comments", found | {"max_comment_length": MAX_COMMENT_LENGTH})


@require_POST
@view_page(Permission.TASKS_WORK)
@answers_script
def task_draft(page: ViewPage, key: int) -> HttpResponse:
    """Keep or discard the entries of a task's form."""
    posted = page.request.POST
    if "discard" in posted:
        try:
            page.change("delete_task_draft", key, body={"expected_revision": posted.get("revision", "")})
        except Conflict:
            messages.warning(page.request, "Nothing was discarded, because the task has changed. Check it again.")
        else:
            messages.success(page.request, "The unfinished entries were discarded.")
        return redirect(page.url("task", key, **read_origin(page)))
    body: Json = {"form_data": posted.get("form_data", ""), "expected_revision": posted.get("revision", "")}
    draft = page.change("save_task_draft", key, body=body)
    return JsonResponse({"revision": draft["revision"], "is_partial": draft["is_partial"]})
