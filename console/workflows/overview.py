"""The pages about a whole cluster: its overview's figures, what needs attention, and its processes."""

from __future__ import annotations

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from common.errors import ControlPlaneError
from console.context import reader_zone
from console.workflows.gaps import HistoryGaps
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.plots import plot_activity
from console.workflows.stall_groups import present_stalls
from provisioning.domain.releases import is_at_least
from provisioning.workflows.calls import ViewTokens
from provisioning.workflows.contract import members_of
from tenants.roles import Permission

# The overview has room for this many rows in its two tables, so that nothing below them moves.
_ROWS = 7
_MAX_STALLS = 4
_HOUR = "1h"
_RANGES = {_HOUR: "Last hour", "6h": "6 hours", "24h": "24 hours"}


@require_GET
@view_page()
def overview(page: ViewPage) -> HttpResponse:
    """Render the view's parts of a cluster's overview. That page loads them later, and so never waits for an engine."""
    has_ranges = is_at_least(page.cluster.situation.release, members_of("OverviewQuery")["range"]["since"])
    ranges = _RANGES if has_ranges else {_HOUR: _RANGES[_HOUR]}
    chosen = given if (given := page.request.GET.get("range", "")) in ranges else _HOUR
    # The overview says why a cluster is awake, and must not become the reason.
    page.view_tokens = ViewTokens(is_passive=True)
    try:
        # A node that is still to be upgraded would refuse even the default.
        answer = page.query("overview", range="" if chosen == _HOUR else chosen)
    except ControlPlaneError as error:
        return page.render("overview_refresh", {"problem": error.message, "range": chosen})
    stalls = _add_links(page, answer["stalls"]["items"][:_MAX_STALLS])
    series = answer["by_minute"]
    charts = plot_activity(series, HistoryGaps(page.freshness), reader_zone(page.request))
    is_empty = not answer["processes"]["items"] and not stalls and answer["view"]["state"] == "current"
    may_run_sample = page.may_run and Permission.MODELS_WRITE in page.actor.permissions
    context = {
        "overview": answer,
        "is_empty": is_empty,
        # The next step takes the place of three plots of zeros.
        "leads_to_sample": is_empty and may_run_sample and chosen == _HOUR and not any(series["started"]),
        "charts": charts,
        "ranges": ranges,
        "range": chosen,
        "period": ranges[chosen],
        "started": count_latest_starts(series),
        "started_title": "Started per minute" if chosen == _HOUR else f"Started per {series['step_minutes']} minutes",
        "started_total": "" if charts["started"].has_gaps else f"{sum(series['started']):,} in this range",
        "stalls": stalls,
        "processes": answer["processes"]["items"][: _ROWS - max(len(stalls), 1)],
    }
    return page.render("overview_refresh", context)


@require_GET
@view_page()
def attention(page: ViewPage) -> HttpResponse:
    """List the stalls with their advice, and the open incidents."""
    stalls = page.query("stalls")
    _add_links(page, stalls["items"])
    _add_callers(page, stalls["items"])
    filters = {name: page.request.GET.get(name, "") for name in ("process", "element", "message", "cursor")}
    incidents = page.query_part("incidents", **filters)
    wanted = {name: page.request.GET.get(name, "") for name in ("process", "reason", "search")}
    context = {"stalls": stalls, "incidents": incidents, **present_stalls(stalls["items"], wanted)}
    return page.render_list("attention", context, stalls, incidents)


@require_GET
@view_page()
def process_list(page: ViewPage) -> HttpResponse:
    """List the deployed processes."""
    processes = page.query("processes")["items"]
    return page.render_list("processes", {"processes": processes}, processes)


def count_latest_starts(series: Json) -> int:
    """Return the starts in one step. The current one is not over, so its count alone would keep falling to zero."""
    return int(max(series["started"][-2:]))


def _add_callers(page: ViewPage, stalls: list[Json]) -> None:
    """Give each stall the ids and the names of the processes that it holds through call activities."""
    names = {}
    if any(stall.get("caller_process_ids") for stall in stalls):
        names = {process["process_id"]: process["name"] for process in page.query_part("processes")["items"]}
    for stall in stalls:
        stall["callers"] = [(it, names.get(it) or it) for it in stall.get("caller_process_ids", ())]


def _add_links(page: ViewPage, stalls: list[Json]) -> list[Json]:
    """Give each stall the addresses of its place and of what it holds, and an incident that of its retry."""
    for stall in stalls:
        if stall["reason"] == "waiting_case":
            stall["url"] = stall["place_url"] = page.url("monitor", stall["subject"])
            if Permission.VARIABLES_READ in page.actor.permissions:
                stall["url"] = page.url("monitor_cases", stall["subject"], stall=stall["id"])
        elif stall["reason"] == "target_time":
            stall["place_url"] = page.url("performance", stall["process_id"])
            stall["url"] = page.url("instances", process=stall["process_id"], stall=stall["id"], sort="longest")
        elif stall["process_id"]:
            stall["place_url"] = page.url("process", stall["process_id"])
            held = {"process": stall["process_id"], "stall": stall["id"]}
            stall["url"] = page.url("instances", **held)
            if stall["reason"] == "incident" and not stall.get("is_mixed"):
                stall["retry_url"] = page.url("repair_new", "retry", element=stall["element_id"], **held)
            if stall.get("next_attempt_at"):
                stall["retry_now_url"] = page.url("repair_new", "retry_now", element=stall["element_id"], **held)
            if stall["reason"] == "suspended":
                stall["resume_url"] = page.url("repair_new", "resume", **held)
            if stall["reason"] in ("overdue_timer", "long_wait") and stall["subject"] == "held":
                stall["release_kind"] = "timer" if stall["reason"] == "overdue_timer" else "backlog"
                stall["release_url"] = page.url(
                    f"release_{stall['release_kind']}s", process=stall["process_id"], element=stall["element_id"]
                )
            if stall["reason"] == "overdue_task" and Permission.TASKS_MANAGE in page.actor.permissions:
                place = {"process": stall["process_id"], "element": stall["element_id"]}
                stall["url"] = page.url("tasks", list="all", due="overdue", sort="due", **place)
        elif stall["reason"] == "suspended":
            stall["url"] = page.url("jobs", type=stall["subject"])
        elif stall["reason"] == "unmatched_message":
            stall["url"] = page.url("messages", name=stall["subject"])
    return stalls
