"""The lists of what instances wait for: jobs, timers, subscriptions and messages."""

from __future__ import annotations

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from console.workflows.instances.job_limits import add_limits
from console.workflows.page import Json, ViewPage, view_page
from flowplane_shared.folding import fold
from provisioning.domain.releases import Feature, supports

_USER_TASKS = ("io.camunda.zeebe:userTask", "io.camunda.zeebe:nativeUserTask")


@require_GET
@view_page()
def jobs(page: ViewPage) -> HttpResponse:
    """Show who works on each job type, and list the open jobs. User tasks show only where a worker handles them."""
    types = [it for it in page.query("job-types")["items"] if it["type"] not in _USER_TASKS or it["workers"]]
    # An earlier release has no other page for them.
    hides_tasks = supports(page.cluster.situation.release, Feature.MANUAL_STEPS) and not page.request.GET.get("type")
    context = _read(
        page, "jobs", "type", "state", "worker", "process", "message", user_tasks="excluded" if hides_tasks else ""
    )
    context |= add_limits(page, types)
    return page.render_list("jobs", context, context["types"], context["found"])


@require_GET
@view_page()
def timers(page: ViewPage) -> HttpResponse:
    """List the timers, the next one first."""
    return _render_events(page, "timers", "process")


@require_GET
@view_page()
def subscriptions(page: ViewPage) -> HttpResponse:
    """List the messages, signals and conditions that instances wait for."""
    return _render_events(page, "subscriptions", "kind", "name", "correlation_key", "process")


@require_GET
@view_page()
def messages(page: ViewPage) -> HttpResponse:
    """List the published messages."""
    return _render_events(page, "messages", "state", "name", "correlation_key")


def _render_events(page: ViewPage, name: str, *filters: str) -> HttpResponse:
    context = _read(page, name, *filters)
    return page.render_list(name, context, context["found"])


def _read(page: ViewPage, name: str, *filters: str, **fixed: str) -> Json:
    wanted = {it: page.request.GET.get(it, "") for it in filters}
    processes = page.query("processes")["items"] if "process" in filters else []
    return {
        "wanted": wanted,
        "processes": sorted(processes, key=lambda it: fold(it["name"])),
        "found": page.query_part(name, **wanted, **fixed, cursor=page.request.GET.get("cursor")),
    }
