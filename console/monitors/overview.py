"""The pages that show monitors: all of them side by side, and one with its graph or its variants."""

from __future__ import annotations

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from console.monitors.discovery import END, PERCENTAGES, START, Discovery, discover
from console.monitors.drawing import GraphPicture, draw_graph
from console.samples import EVENT_REQUEST
from console.workflows.page import Json, ViewPage, view_page
from provisioning.domain.cells import UPGRADE_FOR_MONITORS, monitors_need_one_cell
from provisioning.errors import NoView
from tenants.roles import Permission

_COUNTED_VARIANTS = "100"
_VARIANTS_PER_PAGE = "20"


@require_GET
@view_page()
def monitor_list(page: ViewPage) -> HttpResponse:
    """Show every monitor with its figures and its graph, or how to begin."""
    try:
        monitors = page.query("monitors")["items"]
    except NoView as error:
        return page.render("monitors/list", {"problem": error.message})
    context: Json = {"event_request": EVENT_REQUEST}
    row = page.cluster.row
    if row.size.cells > 1 and monitors_need_one_cell(row.release_id):
        context["needs_upgrade"] = UPGRADE_FOR_MONITORS
    # An open page only asks whether anything has changed.
    if not page.shown_list:
        context["shown"] = [_show(page, monitor) for monitor in monitors]
    return page.render_list("monitors/list", context, monitors)


@require_GET
@view_page()
def graph(page: ViewPage, monitor_id: str) -> HttpResponse:
    """Show a monitor's graph, the same as tables, and its returns. `hide` is a percentage of the cases."""
    monitor = page.query("monitors", monitor_id)
    if page.shown_list:
        return page.render_list("monitors/graph", {}, monitor)
    percentage = next((it for it in PERCENTAGES if str(it) == page.request.GET.get("hide")), None)
    context = _show(page, monitor, percentage)
    discovery = context["discovery"]
    names = {START: "Start", END: "End"} | {name: it["name"] for name, it in discovery.activities.items()}
    paths = sorted(discovery.paths, key=lambda it: -it["count"])
    context["paths"] = [it | {"source_name": names[it["source"]], "target_name": names[it["target"]]} for it in paths]
    return page.render_list("monitors/graph", context | {"percentages": PERCENTAGES}, monitor)


@require_GET
@view_page()
def variants(page: ViewPage, monitor_id: str) -> HttpResponse:
    """List a monitor's variants, the most frequent first."""
    monitor, cursor = page.query("monitors", monitor_id), page.request.GET.get("cursor")
    found = page.query_part("monitors", monitor_id, "variants", limit=_VARIANTS_PER_PAGE, cursor=cursor)
    for variant in found["items"]:
        variant["share"] = variant["case_count"] / max(found["case_count"], 1)
    return page.render_list("monitors/variants", {"monitor": monitor, "found": found}, found)


def _show(page: ViewPage, monitor: Json, percentage: int | None = None) -> Json:
    found = page.query("monitors", monitor["id"], "graph")
    frequent = []
    if "median_ms" not in found:
        frequent = page.query("monitors", monitor["id"], "variants", limit=_COUNTED_VARIANTS)["items"]
    discovery = discover(found, frequent, has_given_ends=bool(monitor["end_activities"]))
    percentage = discovery.readable_percentage if percentage is None else percentage
    drawing = _draw(page, monitor["id"], discovery, percentage) if discovery.activities else None
    return {"monitor": monitor, "discovery": discovery, "drawing": drawing, "percentage": percentage}


def _draw(page: ViewPage, monitor_id: str, discovery: Discovery, percentage: int) -> GraphPicture:
    def link(activity: Json) -> str:
        if Permission.VARIABLES_READ not in page.actor.permissions:
            return ""
        if activity["stuck_count"]:
            return page.url("monitor_cases", monitor_id, last_activity=activity["id"], only="stuck")
        return page.url("monitor_cases", monitor_id, activity=activity["id"])

    return draw_graph(discovery, percentage, link)
