"""The routes of a process's performance."""

import time
from http import HTTPStatus
from typing import Final, Protocol, TypeAlias

from msgspec.structs import replace

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.support.key_paths import clean_path
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.history.sums.histogram import BOUNDS
from flowplane_engine.view.history.sums.periods import PERIODS
from flowplane_engine.view.history.tables.gaps import find_known_since, list_gaps
from flowplane_engine.view.performance import schemas
from flowplane_engine.view.performance.reading import Reading, is_summing, read_versions
from flowplane_engine.view.performance.report import Report
from flowplane_engine.view.performance.tracker import PerformanceTracker, ProcessSettings
from flowplane_engine.view.queries.business_keys import show_business_keys
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found, refusing_invalid, writing

# Each can have two stalls, and alerts close only while there are fewer than 400.
MAX_SETTINGS: Final = 150
_MAX_VERSIONS: Final = 200
# A request adds the latest instances itself, and leaves a longer backlog to the periodic work.
_SUMMING_SECONDS: Final = 1.0
_DEFINITION: Final = """
SELECT key, version, name FROM definitions WHERE process_id = ? AND coalesce(version = ?, 1)
ORDER BY version DESC, key DESC LIMIT 1"""
# The last row of an element counts, which is that of the shown version, or else the latest.
_STEPS: Final = "SELECT element_id, name, kind FROM steps WHERE process_id = ? ORDER BY definition = ?, id"


class _View(ReadSide, Protocol):
    performance: PerformanceTracker


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](Since("1.8.0", "does not measure the performance of processes"), spread=Spread.REFUSED)


@route("GET", "processes/{process_id}/performance")
def get_performance(request: _Request, query: schemas.PerformanceQuery) -> schemas.Performance:
    """Read a process's performance."""
    database = request.database
    definition, version, name = _find_definition(request, query.version)
    _find_definition(request, query.compare)
    settings = _find_settings(request)
    if not request.may(Scope.READ_VARIABLES):
        settings = replace(settings, split_variable="")
    _catch_up(request)
    period = PERIODS[query.period]
    readings = read_versions(database, settings, period, request.now)
    steps = {row[0]: row[1:] for row in database.execute(_STEPS, (request.name, definition))}
    report = Report(settings, period.list_slots(request.now), steps)

    def describe(wanted: int | None) -> schemas.PerformanceFigures:
        reading = sum((it for number, it in readings.items() if wanted in (None, number)), Reading())
        show_business_keys(request, reading.slowest + reading.oldest)
        return report.describe(wanted, reading)

    (horizon,) = database.execute("SELECT since FROM sum_horizon").fetchone()
    complete_since = max(horizon, find_known_since(list_gaps(database, "history")))
    return {
        "process_id": request.name,
        "name": name,
        "definition_key": str(definition),
        "definition_version": version,
        "since_at": to_datetime(report.slots.start),
        "slot_ms": period.width,
        "complete_since_at": to_datetime(complete_since) if complete_since > report.slots.start else None,
        "is_summing": is_summing(database, settings),
        "settings": _describe_settings(settings),
        "is_target_exact": (settings.target_ms or 0) in BOUNDS,
        **describe(query.version),
        "versions": [report.summarize(it, readings[it]) for it in sorted(readings, reverse=True)[:_MAX_VERSIONS]],
        "compared": describe(query.compare) if query.compare else None,
    }


@route("GET", "processes/{process_id}/performance-settings", needs=Scope.READ_VARIABLES)
def get_performance_settings(request: _Request) -> schemas.PerformanceSettings:
    """Read a process's target time and split."""
    return _describe_settings(_find_settings(request))


@route("PUT", "processes/{process_id}/performance-settings", needs=Scope.READ_VARIABLES)
def set_performance_settings(request: _Request, body: schemas.PerformanceChoice) -> schemas.PerformanceSettings:
    """Replace a process's target time and split.

    They hold for all versions. Choosing another variable deletes the sums of the earlier split.
    """
    entries = request.view.performance.entries
    process_id = _find_settings(request).id
    request.view.stalls.forget()
    with refusing_invalid(), writing("performance settings"):
        variable = body.split_variable.strip() and clean_path(body.split_variable)
        if body.target_ms is None and not variable:
            entries.delete(process_id)
            return _describe_settings(ProcessSettings(process_id))
        if process_id not in entries and len(entries) >= MAX_SETTINGS:
            detail = f"At most {MAX_SETTINGS} processes can have a target time or a split. Remove one first."
            raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
        entries.put(ProcessSettings(process_id, body.target_ms, body.warning_percent, variable))
    return _describe_settings(entries[process_id])


def _catch_up(request: _Request) -> None:
    deadline = time.process_time() + _SUMMING_SECONDS
    for _ in request.view.performance.catch_up():
        if time.process_time() >= deadline:
            return


def _find_definition(request: _Request, version: int | None) -> tuple[int, int, str]:
    found: tuple[int, int, str] | None = request.database.execute(_DEFINITION, (request.name, version)).fetchone()
    query = "SELECT 1 FROM summed_versions WHERE process_id = ? AND version = ?"
    if found is None and request.database.execute(query, (request.name, version)).fetchone():
        # A rebuild has left only the sums of this deleted version.
        return _find_definition(request, None)
    if found is None:
        what = f"version {version} of the process" if version else "process"
        raise not_found(f"The history has no {what} {request.name[:100]!r}.")
    return found


def _find_settings(request: _Request) -> ProcessSettings:
    if settings := request.view.performance.entries.get(request.name):
        return settings
    _find_definition(request, None)
    return ProcessSettings(request.name)


def _describe_settings(settings: ProcessSettings) -> schemas.PerformanceSettings:
    return {
        "target_ms": settings.target_ms,
        "warning_percent": settings.warning_percent,
        "split_variable": settings.split_variable,
    }
