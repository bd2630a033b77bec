"""The processes, their versions, and how many tokens stand at each element."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from functools import lru_cache
from itertools import chain
from typing import TYPE_CHECKING, Any, Final, TypedDict

import msgspec

from flowplane_engine.languages.bpmn.missing_values import drop_provided
from flowplane_engine.languages.bpmn.reader import find_warnings
from flowplane_engine.protocol.cells import refuse_without
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import Router
from flowplane_engine.protocol.types import Json
from flowplane_engine.support.times import DAY, HOUR
from flowplane_engine.view.history.calls import INCIDENT_MARKS
from flowplane_engine.view.history.definitions import is_camunda7
from flowplane_engine.view.history.deployments import read_time_zone
from flowplane_engine.view.history.sums.periods import PERIODS
from flowplane_engine.view.history.sums.store import Sums, read_sums
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.queries import parameters, schemas
from flowplane_engine.view.queries.merges import (
    add_values,
    combine,
    combine_lists,
)
from flowplane_engine.view.queries.request import ViewRequest, make_cell_router, not_found

if TYPE_CHECKING:
    pass

_MAX_PROCESSES: Final = 1000
_MAX_VERSIONS: Final = 200
_HOURS: Final = 24
_FIGURES_PATH: Final = "/process-figures"
_IS_DELETED: Final = "EXISTS (SELECT 1 FROM definition_details WHERE key = d.key AND deleted_at IS NOT NULL)"
# A deleted version is listed only for the sake of its instances.
_LISTED: Final = f"(NOT {_IS_DELETED} OR EXISTS (SELECT 1 FROM instances WHERE definition = d.key))"
_COLUMNS: Final = f"key AS definition_key, version, name, deployed_at, {_IS_DELETED} AS is_deleted"
_LATEST: Final = f"""
SELECT process_id, {_COLUMNS} FROM definitions d WHERE key IN (
    SELECT first_value(key) OVER (PARTITION BY process_id ORDER BY {_IS_DELETED}, version DESC)
    FROM definitions d WHERE {_LISTED}
) ORDER BY process_id"""
_VERSIONS: Final = f"""
SELECT {_COLUMNS}, (SELECT count(*) FROM instances WHERE definition = d.key AND state = 'active') AS open_count
FROM definitions d WHERE process_id = ? AND {_LISTED}
ORDER BY version = ? DESC, is_deleted, version DESC LIMIT {_MAX_VERSIONS}"""
# A process that calls itself has several marks of one incident.
_INCIDENTS: Final = f"""
SELECT s.{{group}}, count(DISTINCT incident), count(DISTINCT incident) - sum(is_own)
FROM {INCIDENT_MARKS} m CROSS JOIN steps s ON s.id = m.step WHERE coalesce(s.definition = ?, 1) GROUP BY 1"""
_ELEMENTS: Final = """
SELECT element_id, name, kind, (SELECT count(*) FROM elements WHERE step = s.id AND ended_at IS NULL) AS open_count
FROM steps s WHERE process_id = ? AND definition = ? AND role NOT IN ('process', 'hidden') ORDER BY id"""
_PACE: Final = """
SELECT total(log_sum), total(count) FROM steps s CROSS JOIN pace ON step = s.id
WHERE s.process_id = ?1 AND s.element_id = ?1 AND slot >= ?2"""

# An open page asks every few seconds.
_find_warnings = lru_cache(maxsize=4)(find_warnings)

route = Router[ViewRequest](may_scan=True)
cell_route = make_cell_router()


class LatestVersion(TypedDict):
    """The version with which a process is listed, and the last minute in which the process was active."""

    process_id: str
    definition_key: str
    version: int
    name: str
    deployed_at: datetime
    is_deleted: bool
    active_at: int


class _Figures(msgspec.Struct):
    """What one cell knows of a process. `pace` is the sum of its durations' logarithms, and their number."""

    counts: Json
    pace: tuple[float, float]
    sums: bytes


class _ProcessesPart(msgspec.Struct):
    processes: list[LatestVersion]


def read_processes(request: ViewRequest, limit: int) -> schemas.Processes:
    """Return the processes that were active most recently, and the number of all."""
    latest = _sort_by_activity(list_latest(request))
    figures = _read_figures(request, [it["process_id"] for it in latest[:limit]])
    return _describe_processes(request, latest, [figures])


async def merge_processes(request: ViewRequest, lists: list[list[LatestVersion]], limit: int) -> schemas.Processes:
    """Like `read_processes`, for all cells. Figures are costly, so they are asked for once the processes are chosen."""
    versions = sorted(chain.from_iterable(lists), key=lambda it: (it["process_id"], *_prefer_latest(it)))
    latest = _sort_by_activity(combine_lists([versions], "process_id", active_at=max))
    cells = [cell for cell in request.view.cells.all if cell not in request.missing_cells]
    wanted = request.common_now, [it["process_id"] for it in latest[:limit]]
    figures = await request.view.cells.collect(cells, f"POST {_FIGURES_PATH}", wanted, list[_Figures])
    if lost := cells - figures.keys():
        raise refuse_without(min(lost), is_change=False)
    return _describe_processes(request, latest, list(figures.values()))


def list_latest(request: ViewRequest) -> list[LatestVersion]:
    """Return all processes of this cell's history."""
    last_active = dict(request.database.execute("SELECT process_id, max(minute) FROM activity GROUP BY 1"))
    return [it | {"active_at": last_active.get(it["process_id"], 0)} for it in read_rows(request.database, _LATEST)]


def _prefer_latest(version: Mapping[str, Any]) -> tuple[bool, int]:
    return version["is_deleted"], -version["version"]


def _sort_by_activity(processes: list[LatestVersion]) -> list[LatestVersion]:
    return sorted(processes, key=lambda it: (it["active_at"], it["deployed_at"]), reverse=True)


@cell_route("POST", _FIGURES_PATH, may_scan=True)
def share_figures(request: ViewRequest) -> list[_Figures]:
    """Give another cell the figures of some processes."""
    now, process_ids = msgspec.json.decode(request.body, type=tuple[int, list[str]])
    return _read_figures(replace(request, merged_at=now), process_ids)


def _read_figures(request: ViewRequest, process_ids: list[str]) -> list[_Figures]:
    database = request.database
    now = request.common_now
    incidents = _count_incidents(request, "process_id")
    started = _count_starts(request)
    figures = []
    for process_id in process_ids:
        query = "SELECT count(*) FROM instances WHERE process_id = ? AND state = 'active'"
        counts = {"open_count": database.execute(query, (process_id,)).fetchone()[0]}
        counts["incident_count"], counts["called_incident_count"] = incidents.get(process_id, (0, 0))
        counts["started_by_hour"] = started.get(process_id, [0] * _HOURS)
        pace = database.execute(_PACE, (process_id, now - 7 * DAY)).fetchone()
        rows = read_sums(database, process_id, "instance", PERIODS["7d"].list_slots(now))
        figures.append(_Figures(counts, pace, sum((sums for *_, sums in rows), Sums()).encode()))
    return figures


def _describe_processes(
    request: ViewRequest, latest: list[LatestVersion], by_cell: list[list[_Figures]]
) -> schemas.Processes:
    """Only the first processes have figures, and only those are listed."""
    items: list[Any] = []
    for version, figures in zip(latest, zip(*by_cell, strict=True), strict=False):
        item = {**version, **add_values([it.counts for it in figures])}
        del item["active_at"]
        item["is_paused"] = version["process_id"] in request.view.follower.progress.paused
        log_sum, count = add_values([list(it.pace) for it in figures])
        item["typical_ms"] = round(math.exp(log_sum / count)) if count else None
        item["median_ms"] = sum((Sums.decode(it.sums) for it in figures), Sums()).find_percentile(50)
        items.append(item)
    return {"items": items, "total": len(latest)}


def _count_incidents(request: ViewRequest, group: str, definition: int | None = None) -> dict[str, tuple[int, int]]:
    """Return by a column of `steps` the number of incidents, and how many of them are in called processes."""
    rows = request.database.execute(_INCIDENTS.format(group=group), (definition,))
    return {name: (count, called_count) for name, count, called_count in rows}


def _count_starts(request: ViewRequest) -> dict[str, list[int]]:
    """Return each process's starts in the last 24 hours of the clock, ending with the current one."""
    first = request.common_now // HOUR - _HOURS + 1
    query = f"SELECT process_id, minute / {HOUR}, sum(started) FROM activity WHERE minute BETWEEN ? AND ? GROUP BY 1, 2"
    started: dict[str, list[int]] = {}
    for process_id, hour, count in request.database.execute(query, (first * HOUR, request.common_now)):
        started.setdefault(process_id, [0] * _HOURS)[hour - first] = count
    return started


def _read_list_part(request: ViewRequest) -> Json:
    return {"processes": list_latest(request)}


async def _merge_lists(request: ViewRequest, parts: list[_ProcessesPart]) -> schemas.Processes:
    return await merge_processes(request, [part.processes for part in parts], _MAX_PROCESSES)


@route("GET", "processes", part=_read_list_part, part_type=_ProcessesPart, merge=_merge_lists)
def list_processes(request: ViewRequest) -> schemas.Processes:
    """List processes."""
    return read_processes(request, _MAX_PROCESSES)


def _merge_details(request: ViewRequest, parts: list[Json]) -> Json:
    """A cell lists a deleted version only if it has instances of it, so the cells may have chosen different ones."""
    wanted = request.read_query(parameters.ProcessQuery).version
    versions = combine_lists((part["versions"] for part in parts), "definition_key", open_count=sum)
    versions.sort(key=lambda it: (it["version"] != wanted, *_prefer_latest(it)))
    # A cell that lags may not know yet that its own choice is deleted.
    shown = {part["definition_key"] for part in parts}
    chosen = next(it for it in versions if it["definition_key"] in shown)
    if wanted not in (None, chosen["version"]):
        raise _refuse_version(request.name)
    same = [part for part in parts if part["definition_key"] == chosen["definition_key"]]
    return {
        **combine(same, open_count=sum, incident_count=sum, called_incident_count=sum, elements=add_values),
        "started_by_hour": add_values([part["started_by_hour"] for part in parts]),
        "versions": sorted(versions[:_MAX_VERSIONS], key=lambda it: it["version"], reverse=True),
    }


def _refuse_version(process_id: str) -> Refused:
    return not_found(f"The history has no such version of the process {process_id[:100]!r}.")


@route("GET", "processes/{process_id}", merge=_merge_details)
def get_process(request: ViewRequest, query: parameters.ProcessQuery) -> schemas.ProcessDetail:
    """Read a process."""
    database = request.database
    process_id = request.name
    wanted = query.version
    versions: list[schemas.Version] = read_rows(database, _VERSIONS, (process_id, wanted or 0))
    if not versions:
        raise not_found(f"The history has no process {process_id[:100]!r}.")
    if wanted not in (None, versions[0]["version"]) and not request.is_part:
        raise _refuse_version(process_id)
    chosen = versions[0]
    key = int(versions[0]["definition_key"])
    incidents = _count_incidents(request, "element_id", key)
    incident_count, called_count = _count_incidents(request, "process_id", key).get(process_id, (0, 0))
    # The items of a multi-instance activity come after the element that holds them, and take its place.
    elements = {row.pop("element_id"): row for row in read_rows(database, _ELEMENTS, (process_id, key))}
    for element_id, element in elements.items():
        element["incident_count"] = incidents.get(element_id, (0, 0))[0]
    return {
        "process_id": process_id,
        **chosen,
        "is_paused": process_id in request.view.follower.progress.paused,
        "incident_count": incident_count,
        "called_incident_count": called_count,
        "started_by_hour": _count_starts(request).get(process_id, [0] * _HOURS),
        "elements": elements,
        "versions": sorted(versions, key=lambda it: it["version"], reverse=True),
        "warnings": _list_warnings(request, key),
    }


def _list_warnings(request: ViewRequest, key: int) -> list[schemas.ProcessWarning]:
    model = request.database.execute("SELECT xml, process_id FROM definitions WHERE key = ?", (key,)).fetchone()
    found = _find_warnings(*model, is_camunda7(request.database, key))
    warnings = drop_provided(found, request.view.follower.cluster_variables.platform, read_time_zone(request.database))
    return [{"element_id": it.element_id, "code": it.code, "message": it.message} for it in warnings]
