"""The whole cluster at a glance: its figures, and what is stuck."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.contract.routes import Router
from flowplane_engine.projection.rows import convert
from flowplane_engine.queries import schemas
from flowplane_engine.queries.processes import read_processes
from flowplane_engine.queries.request import ViewRequest
from flowplane_engine.support.times import MINUTE, to_datetime

if TYPE_CHECKING:
    pass

_MINUTES: Final = 60
_FIRST_STALLS: Final = 8
_FIRST_PROCESSES: Final = 5
_ACTIVITY: Final = """
SELECT minute, sum(started), sum(started - ended), sum(raised - resolved) FROM activity WHERE minute >= ? GROUP BY 1"""

route = Router[ViewRequest]()


@route("GET", "stalls")
def list_stalls(request: ViewRequest) -> schemas.Stalls:
    """List what is stuck."""
    return _read_stalls(request, None)


def _read_stalls(request: ViewRequest, limit: int | None) -> schemas.Stalls:
    stalls = request.view.find_stalls(request.now)
    return {
        "items": [stall.describe() for stall in stalls[:limit]],
        "total": len(stalls),
        "stuck_count": request.view.stalls.count_instances(request.now),
    }


@route("GET", "overview")
def get_overview(request: ViewRequest) -> schemas.Overview:
    """Read a cluster's figures and its first stalls."""
    database = request.database
    stalls = _read_stalls(request, _FIRST_STALLS)
    processes, process_count = read_processes(request, _FIRST_PROCESSES)
    (open_count,) = database.execute("SELECT count(*) FROM instances WHERE state = 'active'").fetchone()
    (incident_count,) = database.execute("SELECT count(*) FROM incidents WHERE ended_at IS NULL").fetchone()
    (seen,) = database.execute("SELECT max(seen_at) FROM workers").fetchone()
    return {
        "open_count": open_count,
        "incident_count": incident_count,
        "by_minute": _read_minutes(request, open_count, incident_count),
        "worker_seen_at": convert("worker_seen_at", seen),
        "stalls": stalls,
        "processes": {"items": processes, "total": process_count},
    }


def _read_minutes(request: ViewRequest, open_count: int, incident_count: int) -> schemas.Minutes:
    """Return the last hour, ending with the current minute. The earlier counts follow from today's and the changes."""
    minutes = [request.now - request.now % MINUTE - back * MINUTE for back in range(_MINUTES)]
    changes = {minute: rest for minute, *rest in request.database.execute(_ACTIVITY, (minutes[-1],))}
    started, opened, incidents = [], [], []
    for minute in minutes:
        starts, more_open, more_incidents = changes.get(minute, (0, 0, 0))
        started.append(starts)
        opened.append(max(open_count, 0))
        incidents.append(max(incident_count, 0))
        open_count, incident_count = open_count - more_open, incident_count - more_incidents
    return {
        "first_at": to_datetime(minutes[-1]),
        "started": started[::-1],
        "open": opened[::-1],
        "incidents": incidents[::-1],
    }


@route("POST", "rebuild")
def rebuild_view(request: ViewRequest) -> schemas.Rebuild:
    """Rebuild the view from the engine's log.

    History from before the engine's older snapshot is lost.
    """
    request.view.follower.rebuild()
    return {}
