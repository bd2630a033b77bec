"""The whole cluster at a glance: its figures, and what is stuck."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router
from flowplane_engine.protocol.types import Json
from flowplane_engine.support.times import MINUTE, to_datetime
from flowplane_engine.view.history.tables.rows import convert
from flowplane_engine.view.queries import parameters, schemas
from flowplane_engine.view.queries.merges import (
    add_values,
    combine,
    take_first,
)
from flowplane_engine.view.queries.processes import LatestVersion, list_latest, merge_processes, read_processes
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.stall_list import (
    StallPart,
    describe_stalls,
    read_stall_part,
    read_stalls,
    refresh_stalls,
)

if TYPE_CHECKING:
    pass

# The number of steps in each range, and the minutes of a step. The history keeps 25 hours of activity.
_STEPS: Final = {"1h": (60, 1), "6h": (72, 5), "24h": (72, 20)}
_FIRST_STALLS: Final = 8
_FIRST_PROCESSES: Final = 5
_ACTIVITY: Final = """
SELECT minute, sum(started), sum(started - ended), sum(raised - resolved) FROM activity WHERE minute >= ? GROUP BY 1"""

route = Router[ViewRequest]()


class _Activity(msgspec.Struct):
    """`changes` has for each minute the starts, and how the numbers of open instances and incidents have changed."""

    open_count: int
    incident_count: int
    worker_seen_at: int | None
    changes: dict[int, list[int]]


class _OverviewPart(StallPart):
    activity: _Activity
    processes: list[LatestVersion]


async def _read_part(request: ViewRequest, query: parameters.OverviewQuery) -> Json:
    stalls = await read_stall_part(request)
    activity = await request.scan(lambda scanning: _read_activity(scanning, query.range))
    return {**stalls, "activity": activity, "processes": await request.scan(list_latest)}


async def _merge_overviews(request: ViewRequest, parts: list[_OverviewPart]) -> schemas.Overview:
    merged = request.view.all_stalls.merge([part.report for part in parts])
    stalls = describe_stalls(merged, sum(part.stuck_count for part in parts), _FIRST_STALLS)
    processes = await merge_processes(request, [part.processes for part in parts], _FIRST_PROCESSES)
    activities = [msgspec.structs.asdict(part.activity) for part in parts]
    activity = _Activity(**combine(activities, add_values, worker_seen_at=max))
    return _describe(request, request.read_query(parameters.OverviewQuery).range, activity, stalls, processes)


@route(
    "GET",
    "overview",
    part=_read_part,
    part_type=_OverviewPart,
    merge=_merge_overviews,
    may_scan=True,
    refresh=refresh_stalls,
)
def get_overview(request: ViewRequest, query: parameters.OverviewQuery) -> schemas.Overview:
    """Read a cluster's figures and its first stalls."""
    stalls = describe_stalls(*read_stalls(request), _FIRST_STALLS)
    processes = read_processes(request, _FIRST_PROCESSES)
    return _describe(request, query.range, _read_activity(request, query.range), stalls, processes)


def _read_activity(request: ViewRequest, span: str) -> _Activity:
    database = request.database
    (open_count,) = database.execute("SELECT count(*) FROM instances WHERE state = 'active'").fetchone()
    (incident_count,) = database.execute("SELECT count(*) FROM incidents WHERE ended_at IS NULL").fetchone()
    (seen,) = database.execute("SELECT max(seen_at) FROM workers").fetchone()
    changes = {minute: rest for minute, *rest in database.execute(_ACTIVITY, (_find_start(request.common_now, span),))}
    return _Activity(open_count, incident_count, seen, changes)


def _describe(
    request: ViewRequest, span: str, activity: _Activity, stalls: schemas.Stalls, processes: schemas.Processes
) -> schemas.Overview:
    return {
        "open_count": activity.open_count,
        "incident_count": activity.incident_count,
        "by_minute": _describe_minutes(request.common_now, span, activity),
        "worker_seen_at": convert("worker_seen_at", activity.worker_seen_at),
        "stalls": stalls,
        "processes": processes,
    }


def _find_start(now: int, span: str) -> int:
    count, step_minutes = _STEPS[span]
    step = step_minutes * MINUTE
    return now - now % step - (count - 1) * step


def _describe_minutes(now: int, span: str, activity: _Activity) -> schemas.Minutes:
    """Return a range, ending with the current step. The earlier counts follow from today's and the changes."""
    count, step_minutes = _STEPS[span]
    step = step_minutes * MINUTE
    first = _find_start(now, span)
    open_count = activity.open_count
    incident_count = activity.incident_count
    started = [0] * count
    opened = [0] * count
    incidents = [0] * count
    for minute in reversed(range(first, now + 1, MINUTE)):
        starts, more_open, more_incidents = activity.changes.get(minute, (0, 0, 0))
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


@route("POST", "rebuild", merge=take_first, credential_needs=Scope.ERASE)
def rebuild_view(request: ViewRequest) -> schemas.Rebuild:
    """Rebuild the view from the engine's log.

    History from before the engine's older snapshot is lost.
    """
    request.view.follower.rebuild()
    return {}
