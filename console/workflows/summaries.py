"""Parts that pages load later: a cluster's problems and load for the list, and its capacity for the overview.

Each gives up after seconds, because the page has other clusters or figures to show.
"""

from __future__ import annotations

from dataclasses import dataclass

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from console.workflows.overview import count_latest_starts
from console.workflows.page import Json, ViewPage, view_page
from provisioning import policy
from provisioning.selectors.nodes import query_any_node
from provisioning.selectors.sleep import wakes_slowly
from provisioning.workflows.contract import find_read_route

_NEARLY_FULL_PERCENT = 80
_MIB = 2**20


@dataclass(frozen=True, slots=True)
class CapacityGauge:
    """The use of one resource in MiB. `is_short`: some node rejects work for lack of it."""

    name: str
    used: int
    total: int
    is_short: bool

    @property
    def percent(self) -> int:
        """The share in use."""
        return round(100 * self.used / max(self.total, 1))

    @property
    def mark(self) -> str:
        """The style of its bar."""
        return "stops" if self.is_short else "waits" if self.percent >= _NEARLY_FULL_PERCENT else ""


@require_GET
@view_page()
def summary(page: ViewPage) -> HttpResponse:
    """Render a cluster's cells in the list."""
    answer = _ask(page, "overview")
    context: Json = {"overview": answer, "is_refused": bool(_explain_refusal(page, "overview"))}
    if answer:
        context |= {"started": count_latest_starts(answer["by_minute"]), **read_capacity(page)}
    return page.render("summary", context)


@require_GET
@view_page()
def capacity(page: ViewPage) -> HttpResponse:
    """Render the gauges for memory and disk, and why a cluster that may sleep is awake."""
    row = page.cluster.row
    context = {**read_capacity(page), "refusal": _explain_refusal(page, "capacity")}
    if row.sleeps_when_unused and not context["refusal"]:
        context |= {"sleep": query_any_node(page.actor, row, "sleep"), "wakes_slowly": wakes_slowly(row)}
    return page.render("capacity", context)


def read_capacity(page: ViewPage) -> Json:
    """Return the `gauges` for memory and disk, if a node answers."""
    if (use := _ask(page, "capacity")) is None:
        return {"gauges": [], "missing_cells": []}
    return {"gauges": _make_gauges(page, use), "missing_cells": use.get("missing_cells", [])}


def _make_gauges(page: ViewPage, use: Json) -> list[CapacityGauge]:
    size, short = page.cluster.row.size, {name.partition("_")[0] for name in use["shortages"]}
    memory = (use["memory_limit"] or 0) // _MIB or size.memory_mib
    # In a local region, the free space is that of the whole machine.
    disk = min((use["disk_size"] + use["disk_free_size"]) // _MIB, page.cluster.row.disk_mib)
    return [
        CapacityGauge("Memory", use["memory_size"] // _MIB, memory, "memory" in short),
        CapacityGauge("Disk", -(-use["disk_size"] // _MIB), disk, "disk" in short),
    ]


def _ask(page: ViewPage, path: str) -> Json | None:
    return None if _explain_refusal(page, path) else query_any_node(page.actor, page.cluster.row, path)


def _explain_refusal(page: ViewPage, path: str) -> str:
    route, has_endpoint = find_read_route(path), bool(page.cluster.row.endpoint_grpc)
    refusal = policy.view_refusal(page.cluster.situation, has_endpoint=has_endpoint, since=route.since, lack=route.lack)
    return refusal.message if refusal else ""
