"""Confirms the release of the timers or backlogs that wait for another partition."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from console.labels import count_of
from console.previews import ShownPreview
from console.workflows.page import ViewPage, view_page
from tenants.roles import Permission


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def release_timers(page: ViewPage) -> HttpResponse:
    """The address names the `process`, and may name an `element`."""
    return _release(page, "timer")


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def release_backlogs(page: ViewPage) -> HttpResponse:
    """The address is like that of `release_timers`."""
    return _release(page, "backlog")


def _release(page: ViewPage, kind: str) -> HttpResponse:
    operation = f"release_{kind}s"
    query = page.request.GET
    place = {"process_id": query.get("process", ""), "element_id": query.get("element", "")}
    # Their number grows as long as the partition is away, so it does not bind.
    shown = ShownPreview.of([kind, place])
    if not shown.was_shown(page.request):
        preview = page.change(operation, body={**place, "dry_run": True})
        return page.render("release", {**place, "kind": kind, "count": preview["count"], "shown": shown})
    answer = page.change(operation, body=place)
    messages.success(page.request, f"The engine has released {count_of(answer['count'], kind)}.")
    if answer["remaining_count"]:
        return redirect(page.url(operation, process=place["process_id"], element=place["element_id"]))
    return redirect(page.url("attention"))
