"""The numbers on the tabs of a cluster and of a process. A page loads them later, and so never waits for them."""

from __future__ import annotations

from collections.abc import Callable

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from common.errors import ControlPlaneError
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.tasks.task_filters import list_waiting
from provisioning.workflows.calls import ViewTokens
from tenants.roles import Permission


def _counter(permission: Permission, mark: str, ask: Callable[[ViewPage], Json]) -> Callable[..., HttpResponse]:
    @require_GET
    @view_page(permission)
    def count(page: ViewPage) -> HttpResponse:
        # A number on a tab is never worth a wake.
        page.view_tokens = ViewTokens(is_passive=True)
        try:
            total = ask(page)["total"]
        except ControlPlaneError:
            # No number is better than an old one. The tab's page says what is wrong.
            return HttpResponse()
        return page.render("parts/tab_count", {"count": total, "mark": mark})

    return count


def _list_problems(page: ViewPage) -> Json:
    return page.query("stalls", process=page.request.GET.get("process"))


COUNTS = {
    "problems": _counter(Permission.WORKFLOWS_READ, "waits", _list_problems),
    "tasks": _counter(Permission.TASKS_WORK, "moves", lambda page: list_waiting(page, 1)),
}
