"""The routes of a process's performance."""

import asyncio
import time
from collections import ChainMap, defaultdict
from collections.abc import Iterator
from http import HTTPStatus
from typing import Final, Protocol, TypeAlias, TypedDict

import msgspec
from msgspec.structs import replace

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.support.key_paths import clean_path
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.history.sums.histogram import BOUNDS, Histogram
from flowplane_engine.view.history.sums.periods import PERIODS, Month, Period
from flowplane_engine.view.history.tables.gaps import find_known_since, list_gaps
from flowplane_engine.view.performance import schemas
from flowplane_engine.view.performance.reading import Reading, is_summing, read_versions
from flowplane_engine.view.performance.report import Report
from flowplane_engine.view.performance.splits import MAX_VALUES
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
route = Router[_Request](Since("1.8.0", "does not measure the performance of processes"), spread=Spread.FIRST_CELL)


class _CellPerformance(msgspec.Struct):
    """What one cell knows. It may lack the wanted versions, if they are deleted.

    Attributes:
        shown: the key, number and name of the version whose diagram the answer is for.
        only_values: the values of the split, if there is no room for further ones.
    """

    shown: tuple[int, int, str] | None
    has_compared: bool
    settings: ProcessSettings
    steps: dict[str, tuple[str, str]]
    readings: dict[int, Reading]
    only_values: set[str] | None
    complete_since: int
    is_summing: bool


class _PackedPart(TypedDict):
    content: bytes


def _choose_period(request: _Request, query: schemas.PerformanceQuery) -> Period | Month:
    with refusing_invalid():
        return Month.named(query.month, request.common_now) if query.month else PERIODS[query.period]


def _check_month(request: _Request, month: Month) -> None:
    if month.start < PERIODS["1y"].list_slots(request.common_now).start:
        raise Refused("The figures reach back one year. Choose a later month.")
    if request.database.execute("SELECT 1 FROM month_horizon WHERE since > ?", (month.start,)).fetchone():
        raise Refused("An engine before 1.9.0 has summed this month by weeks. Choose a later month, or the whole year.")


def _read_part(request: _Request, query: schemas.PerformanceQuery) -> _CellPerformance:
    database = request.database
    settings = _find_settings(request)
    if not request.may(Scope.READ_VARIABLES):
        settings = replace(settings, split_variable="")
    shown = _find_definition(request, query.version)
    period = _choose_period(request, query)
    if isinstance(period, Month):
        _check_month(request, period)
    readings = read_versions(database, settings, period, request.common_now)
    for version in {query.version, query.compare or query.version}:
        instances = {number: Reading(slowest=it.slowest, oldest=it.oldest) for number, it in readings.items()}
        listed = _add_versions(instances, version)
        show_business_keys(request, listed.slowest + listed.oldest)
    (horizon,) = database.execute("SELECT since FROM sum_horizon").fetchone()
    values = {it for (it,) in database.execute("SELECT value FROM split_values WHERE process_id = ?", (request.name,))}
    return _CellPerformance(
        shown=shown,
        has_compared=_find_definition(request, query.compare) is not None,
        settings=settings,
        steps={row[0]: row[1:] for row in database.execute(_STEPS, (request.name, shown[0] if shown else 0))},
        readings=readings,
        only_values=values if len(values) >= MAX_VALUES else None,
        complete_since=max(horizon, find_known_since(list_gaps(database, "history"))),
        is_summing=is_summing(database, settings),
    )


def _pack_part(request: _Request, query: schemas.PerformanceQuery) -> _PackedPart:
    return {"content": msgspec.msgpack.encode(_read_part(request, query), enc_hook=Histogram.encode)}


def _catch_up(request: _Request) -> Iterator[None]:
    deadline = time.thread_time() + _SUMMING_SECONDS
    for _ in request.view.performance.catch_up():
        if time.thread_time() >= deadline:
            return
        yield


async def _merge_parts(request: _Request, packed: list[_PackedPart]) -> schemas.Performance:
    return await asyncio.to_thread(_describe_packed, request, packed)


def _describe_packed(request: _Request, packed: list[_PackedPart]) -> schemas.Performance:
    decoder = msgspec.msgpack.Decoder(_CellPerformance, dec_hook=lambda _, content: Histogram.decode(content))
    parts = [decoder.decode(it["content"]) for it in packed]
    return _describe(request, request.read_query(schemas.PerformanceQuery), parts)


@route(
    "GET",
    "processes/{process_id}/performance",
    part=_pack_part,
    part_type=_PackedPart,
    merge=_merge_parts,
    may_scan=True,
    prepare=_catch_up,
)
def get_performance(request: _Request, query: schemas.PerformanceQuery) -> schemas.Performance:
    """Read a process's performance."""
    return _describe(request, query, [_read_part(request, query)])


def _describe(request: _Request, query: schemas.PerformanceQuery, parts: list[_CellPerformance]) -> schemas.Performance:
    showing = next((part for part in parts if part.shown), parts[0])
    if showing.shown is None:
        raise _refuse_version(request, query.version)
    if not any(part.has_compared for part in parts):
        raise _refuse_version(request, query.compare)
    definition, version, name = showing.shown
    settings = parts[0].settings
    period = _choose_period(request, query)
    steps = ChainMap(showing.steps, *(part.steps for part in parts))
    report = Report(settings, sorted(set(map(period.find_slot, period.list_slots(request.common_now)))), steps)
    readings = _add_cells(parts)
    complete_since = max(part.complete_since for part in parts)
    return {
        "process_id": request.name,
        "name": name,
        "definition_key": str(definition),
        "definition_version": version,
        "since_at": to_datetime(report.slots[0]),
        "slot_ms": period.width,
        "complete_since_at": to_datetime(complete_since) if complete_since > report.slots[0] else None,
        "is_summing": any(part.is_summing or part.settings != settings for part in parts),
        "settings": _describe_settings(settings),
        "is_target_exact": (settings.target_ms or 0) in BOUNDS,
        **report.describe(query.version, _add_versions(readings, query.version)),
        "versions": [report.summarize(it, readings[it]) for it in sorted(readings, reverse=True)[:_MAX_VERSIONS]],
        "compared": report.describe(query.compare, _add_versions(readings, query.compare)) if query.compare else None,
    }


def _add_versions(readings: dict[int, Reading], wanted: int | None) -> Reading:
    return sum((it for version, it in readings.items() if wanted in (None, version)), Reading())


def _add_cells(parts: list[_CellPerformance]) -> dict[int, Reading]:
    """A value for which one cell has no room would be counted too low, so it goes to the other values."""
    limits = [part.only_values for part in parts if part.only_values is not None]
    readings: defaultdict[int, Reading] = defaultdict(Reading)
    for part in parts:
        has_same_split = part.settings.split_variable == parts[0].settings.split_variable
        for version, reading in part.readings.items():
            known = set(reading.values).intersection(*limits) if has_same_split else ()
            reading.values = {value: reading.values[value] for value in known}
            readings[version] += reading
    return dict(readings)


@route("GET", "processes/{process_id}/performance-settings", needs=Scope.READ_VARIABLES)
def get_performance_settings(request: _Request) -> schemas.PerformanceSettings:
    """Read a process's target time and split."""
    return _describe_settings(_find_settings(request))


@route("PUT", "processes/{process_id}/performance-settings", needs=Scope.READ_VARIABLES, changes_all_cells=True)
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


def _find_definition(request: _Request, version: int | None) -> tuple[int, int, str] | None:
    found: tuple[int, int, str] | None = request.database.execute(_DEFINITION, (request.name, version)).fetchone()
    query = "SELECT 1 FROM summed_versions WHERE process_id = ? AND version = ?"
    if found is None and request.database.execute(query, (request.name, version)).fetchone():
        # A rebuild has left only the sums of this deleted version.
        return _find_definition(request, None)
    return found


def _refuse_version(request: _Request, version: int | None) -> Refused:
    what = f"version {version} of the process" if version else "process"
    return not_found(f"The history has no {what} {request.name[:100]!r}.")


def _find_settings(request: _Request) -> ProcessSettings:
    if settings := request.view.performance.entries.get(request.name):
        return settings
    if _find_definition(request, None) is None:
        raise _refuse_version(request, None)
    return ProcessSettings(request.name)


def _describe_settings(settings: ProcessSettings) -> schemas.PerformanceSettings:
    return {
        "target_ms": settings.target_ms,
        "warning_percent": settings.warning_percent,
        "split_variable": settings.split_variable,
    }
