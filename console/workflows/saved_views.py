"""The menu of a list's saved views. A page loads it when it is opened."""

from __future__ import annotations

from django.http import HttpResponse, QueryDict
from django.views.decorators.http import require_http_methods

from common.errors import ControlPlaneError
from console.workflows.page import Json, ViewPage, read_key, view_page
from provisioning.workflows.contract import max_length
from tenants.roles import Permission


@require_http_methods(["GET", "POST"])
@view_page()
def team_views(page: ViewPage) -> HttpResponse:
    """Show or change the views that the team shares."""
    page.actor.require(Permission.WORKFLOWS_WRITE if page.request.method == "POST" else Permission.WORKFLOWS_READ)
    return _respond(page, "saved-views", ("save_view", "delete_saved_view"), {"page": page.request.GET.get("page", "")})


@require_http_methods(["GET", "POST"])
@view_page(Permission.TASKS_WORK)
def task_views(page: ViewPage) -> HttpResponse:
    """Show or change the member's own views of tasks."""
    return _respond(page, "task-views", ("save_task_view", "delete_task_view"), {})


def _respond(page: ViewPage, path: str, operations: tuple[str, str], place: Json) -> HttpResponse:
    posted = page.request.POST
    save, delete = operations
    context: Json = {"is_personal": not place, "max_name_length": max_length("NewTaskView", "name")}
    try:
        if "delete" in posted:
            page.change(delete, read_key(posted["delete"]))
        elif "name" in posted:
            page.change(save, body=place | {"name": posted["name"], "query": _clean(posted.get("query", ""))})
    except ControlPlaneError as error:
        context["problem"] = error.message
    try:
        context["views"] = [it for it in page.query(path)["items"] if it["page"] == place.get("page", "tasks")]
    except ControlPlaneError as error:
        context |= {"problem": error.message, "is_unavailable": True}
    return page.render("parts/saved_view_items", context)


def _clean(query: str) -> str:
    """A view opens at its first page."""
    parameters = QueryDict(query, mutable=True)
    parameters.pop("cursor", None)
    return parameters.urlencode()
