"""The pages about a whole cluster: its overview's figures, what needs attention, and its processes."""

from __future__ import annotations

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from common.errors import ControlPlaneError
from console.workflows.gaps import HistoryGaps
from console.workflows.page import Json, ViewPage, view_page
from tenants.roles import Permission

# The overview has room for this many rows in its two tables, so that nothing below them moves.
_ROWS = 7
_MAX_STALLS = 4


@require_GET
@view_page()
def overview(page: ViewPage) -> HttpResponse:
    """Render the view's parts of a cluster's overview. That page loads them later, and so never waits for an engine."""
    try:
        answer = page.query("overview")
    except ControlPlaneError as error:
        return page.render("overview_refresh", {"problem": error.message})
    stalls = _add_links(page, answer["stalls"]["items"][:_MAX_STALLS])
    gaps, first_at, count = (
        HistoryGaps(page.freshness),
        answer["by_minute"]["first_at"],
        len(answer["by_minute"]["open"]),
    )
    context = {
        "unknown_starts": gaps.find_minutes(first_at, count),
        "unknown_levels": gaps.find_levels(first_at, count),
        "overview": answer,
        # The current minute is not over, so its count would fall to zero every minute.
        "started": max(answer["by_minute"]["started"][-2:]),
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
    filters = {name: page.request.GET.get(name, "") for name in ("process", "element", "message", "cursor")}
    incidents = page.query_part("incidents", **filters)
    return page.render_list("attention", {"stalls": stalls, "incidents": incidents}, stalls, incidents)


@require_GET
@view_page()
def process_list(page: ViewPage) -> HttpResponse:
    """List the deployed processes."""
    processes = page.query("processes")["items"]
    return page.render_list("processes", {"processes": processes}, processes)


def _add_links(page: ViewPage, stalls: list[Json]) -> list[Json]:
    """Give each stall the addresses of its place and of what it holds, and an incident that of its retry."""
    for stall in stalls:
        if stall["reason"] == "waiting_case":
            stall["url"] = stall["place_url"] = page.url("monitor", stall["subject"])
            if Permission.VARIABLES_READ in page.actor.permissions:
                stall["url"] = page.url("monitor_cases", stall["subject"], stall=stall["id"])
        elif stall["process_id"]:
            stall["place_url"] = page.url("process", stall["process_id"])
            held = {"process": stall["process_id"], "stall": stall["id"]}
            stall["url"] = page.url("instances", **held)
            if stall["reason"] == "incident" and not stall.get("is_mixed"):
                stall["retry_url"] = page.url("repair_new", "retry", element=stall["element_id"], **held)
        elif stall["reason"] == "unmatched_message":
            stall["url"] = page.url("messages", name=stall["subject"])
    return stalls
