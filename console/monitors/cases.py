"""A monitor's cases, and the steps of one. Business keys are data, so these pages need `variables:read`."""

from __future__ import annotations

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from common.errors import InvalidRequest
from console.workflows.instances.timeline import draw_waits
from console.workflows.page import ViewPage, view_page
from console.workflows.search import Filter, read_search
from flowplane_shared.folding import fold
from tenants.roles import Permission

# The view's flags, of which the page offers one at a time.
_ONLY = {"stuck": "Stuck cases", "has_returns": "Cases with a return"}


@require_GET
@view_page(Permission.VARIABLES_READ)
def case_list(page: ViewPage, monitor_id: str) -> HttpResponse:
    """List the cases, the one with the latest step first."""
    query, monitor = page.request.GET, page.query("monitors", monitor_id)
    activities = [] if page.shown_list else page.query("monitors", monitor_id, "graph")["activities"]
    names = {it["id"]: it["name"] for it in sorted(activities, key=lambda it: fold(it["name"]))}
    filters = [
        Filter("key", "key", example="A-1003"),
        Filter("only", "only", _ONLY),
        Filter("through", "activity", names),
        Filter("last", "last_activity", names),
        Filter("variant", "variant", summary="one variant"),
        Filter("problem", "stall", summary="one problem"),
    ]
    search = read_search(page, filters, "Business key, or a filter such as only:stuck")
    wanted = {name: value.strip() for name, value in search.values.items()}
    only = wanted.pop("only")
    flags = {only: "true"} if only in _ONLY else {}
    found = page.query_part("monitors", monitor_id, "cases", **wanted, **flags, cursor=query.get("cursor"))
    context = {"monitor": monitor, "found": found, "wanted": wanted, "search": search}
    return page.render_list("monitors/cases", context, found)


@require_GET
@view_page(Permission.VARIABLES_READ)
def case(page: ViewPage, monitor_id: str) -> HttpResponse:
    """Show a case's steps. Its key may be any text, so it is in the query."""
    if not (key := page.request.GET.get("key")):
        raise InvalidRequest("The URL has no business key. Choose a case from the monitor’s list.")
    monitor, steps = page.query("monitors", monitor_id), page.query("monitors", monitor_id, "steps", key=key)
    context = {"monitor": monitor, "case": steps["case"], "timeline": draw_waits(steps["items"])}
    return page.render_list("monitors/case", context, steps)
