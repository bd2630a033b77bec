"""The whole cluster at a glance: its figures, and what is stuck."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.support.times import MINUTE, to_datetime
from flowplane_engine.view.history.tables.rows import convert
from flowplane_engine.view.queries import parameters, schemas
from flowplane_engine.view.queries.processes import read_processes
from flowplane_engine.view.queries.request import ViewRequest

if TYPE_CHECKING:
    from flowplane_engine.view.stalls.stall import Stall

# The number of steps in each range, and the minutes of a step. The history keeps 25 hours of activity.
_STEPS: Final = {"1h": (60, 1), "6h": (72, 5), "24h": (72, 20)}
_FIRST_STALLS: Final = 8
_FIRST_PROCESSES: Final = 5
_ACTIVITY: Final = """
SELECT minute, sum(started), sum(started - ended), sum(raised - resolved) FROM activity WHERE minute >= ? GROUP BY 1"""

route = Router[ViewRequest](spread=Spread.REFUSED)


@route("GET", "stalls")
def list_stalls(request: ViewRequest, query: parameters.StallQuery) -> schemas.Stalls:
    """List what is stuck.

    The filters do not change `stuck_count`.
    """
    stalls = [it for it in request.view.find_stalls(request.now) if _matches(it, query)]
    return _describe_stalls(request, stalls, None)


def _matches(stall: Stall, query: parameters.StallQuery) -> bool:
    shown = stall.describe()
    text = " ".join(filter(None, (stall.summary, stall.explanation, shown["element_name"], shown["process_name"])))
    return (
        query.process in ("", shown["process_id"], *stall.caller_process_ids)
        and query.reason in (None, stall.reason)
        and query.search.strip().casefold() in text.casefold()
    )


def _describe_stalls(request: ViewRequest, stalls: list[Stall], limit: int | None) -> schemas.Stalls:
    return {
        "items": [stall.describe() for stall in stalls[:limit]],
        "total": len(stalls),
        "stuck_count": request.view.stalls.count_instances(request.now),
    }


@route("GET", "overview")
def get_overview(request: ViewRequest, query: parameters.OverviewQuery) -> schemas.Overview:
    """Read a cluster's figures and its first stalls."""
    database = request.database
    stalls = _describe_stalls(request, request.view.find_stalls(request.now), _FIRST_STALLS)
    processes, process_count = read_processes(request, _FIRST_PROCESSES)
    (open_count,) = database.execute("SELECT count(*) FROM instances WHERE state = 'active'").fetchone()
    (incident_count,) = database.execute("SELECT count(*) FROM incidents WHERE ended_at IS NULL").fetchone()
    (seen,) = database.execute("SELECT max(seen_at) FROM workers").fetchone()
    return {
        "open_count": open_count,
        "incident_count": incident_count,
        "by_minute": _read_minutes(request, query.range, open_count, incident_count),
        "worker_seen_at": convert("worker_seen_at", seen),
        "stalls": stalls,
        "processes": {"items": processes, "total": process_count},
    }


def _read_minutes(request: ViewRequest, span: str, open_count: int, incident_count: int) -> schemas.Minutes:
    """Return a range, ending with the current step. The earlier counts follow from today's and the changes."""
    count, step_minutes = _STEPS[span]
    step = step_minutes * MINUTE
    first = request.now - request.now % step - (count - 1) * step
    changes = {minute: rest for minute, *rest in request.database.execute(_ACTIVITY, (first,))}
    started = [0] * count
    opened = [0] * count
    incidents = [0] * count
    for minute in reversed(range(first, request.now + 1, MINUTE)):
        starts, more_open, more_incidents = changes.get(minute, (0, 0, 0))
        index = (minute - first) // step
        started[index] += starts
        opened[index] = max(opened[index], open_count)
        incidents[index] = max(incidents[index], incident_count)
        open_count = open_count - more_open
        incident_count = incident_count - more_incidents
    return {
        "first_at": to_datetime(first),
        "step_minutes": step_minutes,
        "started": started,
        "open": opened,
        "incidents": incidents,
    }


@route("POST", "rebuild")
def rebuild_view(request: ViewRequest) -> schemas.Rebuild:
    """Rebuild the view from the engine's log.

    History from before the engine's older snapshot is lost.
    """
    request.view.follower.rebuild()
    return {}
