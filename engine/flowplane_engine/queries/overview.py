"""The whole cluster at a glance: its figures, and what is stuck."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.contract.requests import Input
from flowplane_engine.projection.rows import convert
from flowplane_engine.queries.processes import list_processes
from flowplane_engine.stalls.stall import MIXED
from flowplane_engine.support.times import MINUTE, to_datetime

if TYPE_CHECKING:
    from flowplane_engine.contract.requests import Json
    from flowplane_engine.queries.request import Routes, ViewRequest
    from flowplane_engine.stalls.stall import Stall

_MINUTES: Final = 60
_FIRST_STALLS: Final = 8
_FIRST_PROCESSES: Final = 5
_ACTIVITY: Final = """
SELECT minute, sum(started), sum(started - ended), sum(raised - resolved) FROM activity WHERE minute >= ? GROUP BY 1"""


def describe_stall(stall: Stall) -> Json:
    """Return a stall as JSON."""
    return {
        "id": stall.id,
        "reason": stall.reason,
        "summary": stall.summary,
        "explanation": stall.explanation,
        "advice": stall.advice,
        "subject": stall.subject,
        "count": stall.count,
        "is_mixed": stall.variant == MIXED,
        "since_at": to_datetime(stall.since),
        **{name: stall.place and getattr(stall.place, name) for name in _PLACE},
    }


_PLACE: Final = ("process_id", "process_name", "element_id", "element_name")


def _list_stalls(request: ViewRequest, limit: int | None = None) -> Json:
    request.read_query(Input)
    stalls = request.view.find_stalls(request.now)
    return {
        "items": [describe_stall(stall) for stall in stalls[:limit]],
        "total": len(stalls),
        "stuck_count": request.view.stalls.count_instances(request.now),
    }


def _get_overview(request: ViewRequest) -> Json:
    database = request.database
    stalls = _list_stalls(request, _FIRST_STALLS)
    processes, process_count = list_processes(request, _FIRST_PROCESSES)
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


def _read_minutes(request: ViewRequest, open_count: int, incident_count: int) -> Json:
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
    series = {"started": started[::-1], "open": opened[::-1], "incidents": incidents[::-1]}
    return {"first_at": to_datetime(minutes[-1]), **series}


def _rebuild(request: ViewRequest) -> Json:
    request.read_body(Input)
    request.view.follower.rebuild()
    return {}


ROUTES: Final[Routes] = {"GET overview": _get_overview, "GET stalls": _list_stalls, "POST rebuild": _rebuild}
