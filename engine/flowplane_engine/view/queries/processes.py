"""The processes, their versions, and how many tokens stand at each element."""

from __future__ import annotations

import math
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.missing_values import drop_provided
from flowplane_engine.languages.bpmn.reader import find_warnings
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.support.times import DAY, HOUR
from flowplane_engine.view.history.calls import INCIDENT_MARKS
from flowplane_engine.view.history.definitions import is_camunda7
from flowplane_engine.view.history.sums.periods import PERIODS
from flowplane_engine.view.history.sums.store import Sums, read_sums
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.queries import parameters, schemas
from flowplane_engine.view.queries.request import ViewRequest, not_found

if TYPE_CHECKING:
    pass

_MAX_PROCESSES: Final = 1000
_MAX_VERSIONS: Final = 200
_HOURS: Final = 24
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
SELECT sum(log_sum) / sum(count) FROM steps s CROSS JOIN pace ON step = s.id
WHERE s.process_id = ?1 AND s.element_id = ?1 AND slot >= ?2"""

# An open page asks every few seconds.
_find_warnings = lru_cache(maxsize=4)(find_warnings)

route = Router[ViewRequest](spread=Spread.REFUSED)


def read_processes(request: ViewRequest, limit: int) -> tuple[list[schemas.Process], int]:
    """Return the processes that were active most recently, and the number of all."""
    database = request.database
    last_active = dict(database.execute("SELECT process_id, max(minute) FROM activity GROUP BY 1"))
    everything: list[schemas.Process] = read_rows(database, _LATEST)
    everything.sort(key=lambda it: (last_active.get(it["process_id"], 0), it["deployed_at"]), reverse=True)
    incidents = _count_incidents(request, "process_id")
    started = _count_starts(request)
    items = everything[:limit]
    for item in items:
        process_id = item["process_id"]
        query = "SELECT count(*) FROM instances WHERE process_id = ? AND state = 'active'"
        (item["open_count"],) = database.execute(query, (process_id,)).fetchone()
        item["is_paused"] = process_id in request.view.follower.progress.paused
        item["incident_count"], item["called_incident_count"] = incidents.get(process_id, (0, 0))
        item["started_by_hour"] = started.get(process_id, [0] * _HOURS)
        (mean,) = database.execute(_PACE, (process_id, request.now - 7 * DAY)).fetchone()
        item["typical_ms"] = None if mean is None else round(math.exp(mean))
        rows = read_sums(database, process_id, "instance", PERIODS["7d"].list_slots(request.now))
        item["median_ms"] = sum((sums for *_, sums in rows), Sums()).find_percentile(50)
    return items, len(everything)


def _count_incidents(request: ViewRequest, group: str, definition: int | None = None) -> dict[str, tuple[int, int]]:
    """Return by a column of `steps` the number of incidents, and how many of them are in called processes."""
    rows = request.database.execute(_INCIDENTS.format(group=group), (definition,))
    return {name: (count, called_count) for name, count, called_count in rows}


def _count_starts(request: ViewRequest) -> dict[str, list[int]]:
    """Return each process's starts in the last 24 hours of the clock, ending with the current one."""
    first = request.now // HOUR - _HOURS + 1
    query = f"SELECT process_id, minute / {HOUR}, sum(started) FROM activity WHERE minute BETWEEN ? AND ? GROUP BY 1, 2"
    started: dict[str, list[int]] = {}
    for process_id, hour, count in request.database.execute(query, (first * HOUR, request.now)):
        started.setdefault(process_id, [0] * _HOURS)[hour - first] = count
    return started


@route("GET", "processes")
def list_processes(request: ViewRequest) -> schemas.Processes:
    """List processes."""
    items, total = read_processes(request, _MAX_PROCESSES)
    return {"items": items, "total": total}


@route("GET", "processes/{process_id}")
def get_process(request: ViewRequest, query: parameters.ProcessQuery) -> schemas.ProcessDetail:
    """Read a process."""
    database = request.database
    process_id = request.name
    wanted = query.version
    versions: list[schemas.Version] = read_rows(database, _VERSIONS, (process_id, wanted or 0))
    if not versions or wanted not in (None, versions[0]["version"]):
        raise not_found(f"The history has no {'such version of the ' if versions else ''}process {process_id[:100]!r}.")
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
    warnings = drop_provided(found, request.view.follower.cluster_variables.platform)
    return [{"element_id": it.element_id, "code": it.code, "message": it.message} for it in warnings]
