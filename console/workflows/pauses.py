"""Pauses and resumes processes. The page works however far the view lags."""

from __future__ import annotations

from http import HTTPStatus

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from common.errors import InvalidRequest
from console.workflows.page import Json, ViewPage, view_page
from provisioning.workflows.pauses import check_count, pause_processes
from tenants.roles import Permission

# The pages that `back` can name. Without it, the way leads to the process.
_ORIGINS = ("limits", "processes")


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def pause(page: ViewPage, *, is_paused: bool) -> HttpResponse:
    """Confirm that the processes in `name` are paused or resumed."""
    query = page.request.GET
    names = list(dict.fromkeys(query.getlist("name")))
    origin = query.get("back")
    if not all(names) or query.keys() - {"name", "back"} or origin not in (None, *_ORIGINS):
        raise InvalidRequest("The URL must name each process as “name”. Check the link that led you here.")
    check_count(names)
    is_single = len(names) == 1
    back_url = page.url("process", names[0]) if is_single and not origin else page.url(origin or "processes")
    context: Json = {"names": names, "pauses": is_paused, "back_url": back_url}
    done = "paused" if is_paused else "resumed"
    if page.request.method == "GET":
        if is_single:
            # Only the nodes know each process for certain, and a dry run is how they count its instances.
            context["count"] = page.change("cancel_process_instances", names[0], body={"dry_run": True})["count"]
        return page.render("process_pause", context)
    if is_single:
        page.change("pause_process" if is_paused else "resume_process", names[0])
        messages.success(page.request, f"The process was {done}.")
        return redirect(back_url)
    outcome = pause_processes(page.actor, page.cluster, names, is_paused=is_paused)
    if problems := outcome.refusals | dict.fromkeys(outcome.remaining, outcome.interruption):
        context |= {"problems": problems.items(), "changed_count": len(outcome.results)}
        return page.render("process_pause", context, HTTPStatus.CONFLICT)
    messages.success(page.request, f"{len(names)} processes were {done}.")
    return redirect(back_url)
