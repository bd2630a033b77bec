"""The lists of what instances wait for: jobs, timers, subscriptions and messages."""

from __future__ import annotations

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from console.workflows.instances.job_limits import add_limits
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.search import Filter, Search, error_filter, process_filter, read_search, state_filter
from provisioning.domain.releases import Feature, supports

_USER_TASKS = ("io.camunda.zeebe:userTask", "io.camunda.zeebe:nativeUserTask")
_NAME = Filter("name", "name", example="order-shipped")
_CORRELATION_KEY = Filter("key", "correlation_key", example="A-1003")
_AWAITED = {"message": "Message", "signal": "Signal", "condition": "Condition"}


@require_GET
@view_page()
def jobs(page: ViewPage) -> HttpResponse:
    """Show who works on each job type, and list the open jobs. User tasks show only where a worker handles them."""
    types = [it for it in page.query("job-types")["items"] if it["type"] not in _USER_TASKS or it["workers"]]
    processes = page.query("processes")["items"]
    filters = [
        Filter("job", "type", {it["type"]: it["type"] for it in types}, example="send-invoice"),
        state_filter("job"),
        process_filter(processes),
        Filter("worker", "worker", example="billing-1"),
        error_filter(page),
    ]
    search = read_search(page, filters, "Job type, or a filter such as state:ready")
    # An earlier release has no other page for them.
    hides_tasks = supports(page.cluster.situation.release, Feature.MANUAL_STEPS) and not search.values["type"]
    context = _read(page, "jobs", search, user_tasks="excluded" if hides_tasks else "")
    context |= {"processes": processes} | add_limits(page, types)
    return page.render_list("jobs", context, context["types"], context["found"])


@require_GET
@view_page()
def timers(page: ViewPage) -> HttpResponse:
    """List the timers, the next one first."""
    return _render_events(page, "timers", [process_filter(page.query("processes")["items"])], "Process")


@require_GET
@view_page()
def subscriptions(page: ViewPage) -> HttpResponse:
    """List the messages, signals and conditions that instances wait for."""
    kind = Filter("kind", "kind", _AWAITED, default="message")
    filters = [_NAME, kind, _CORRELATION_KEY, process_filter(page.query("processes")["items"])]
    return _render_events(page, "subscriptions", filters, "Name, or key: and a correlation key")


@require_GET
@view_page()
def messages(page: ViewPage) -> HttpResponse:
    """List the published messages."""
    filters = [_NAME, _CORRELATION_KEY, state_filter("message")]
    return _render_events(page, "messages", filters, "Name, or key: and a correlation key")


def _render_events(page: ViewPage, name: str, filters: list[Filter], placeholder: str) -> HttpResponse:
    context = _read(page, name, read_search(page, filters, placeholder))
    return page.render_list(name, context, context["found"])


def _read(page: ViewPage, name: str, search: Search, **fixed: str) -> Json:
    found = page.query_part(name, **search.values, **fixed, cursor=page.request.GET.get("cursor"))
    return {"search": search, "wanted": search.values, "found": found}
