"""The pages about a whole cluster: its overview's figures, and its processes."""

from __future__ import annotations

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from common.errors import ControlPlaneError
from console.context import reader_zone
from console.workflows.gaps import HistoryGaps
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.plots import plot_activity
from console.workflows.problems import add_links
from flowplane_shared.folding import fold
from provisioning.domain.releases import Feature, is_at_least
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
    stalls = add_links(page, answer["stalls"]["items"][:_MAX_STALLS])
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
def process_list(page: ViewPage) -> HttpResponse:
    """List the deployed processes, as a page or as the menu beside a process's name."""
    processes = page.query("processes")["items"]
    # htmx puts the tag before the id. A page that was opened before an upgrade may send only the id.
    if page.request.headers.get("HX-Target", "").rpartition("#")[2] == "process-choices":
        return page.render("home/choices", {"processes": sorted(processes, key=lambda it: fold(it["name"]))})
    may_select = page.can_use(Feature.LIMITS) and Permission.WORKFLOWS_WRITE in page.actor.permissions
    return page.render_list("processes", {"processes": processes, "may_select": may_select}, processes)


def count_latest_starts(series: Json) -> int:
    """Return the starts in one step. The current one is not over, so its count alone would keep falling to zero."""
    return int(max(series["started"][-2:]))
