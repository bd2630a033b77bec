"""Describes the progress of erasures, in one cell and in all cells together."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, TypedDict

import msgspec

from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.times import MINUTE, to_datetime
from flowplane_engine.view.actions.erasure import schemas
from flowplane_engine.view.actions.erasure.cleanings import CELL_DOWN
from flowplane_engine.view.stalls.stall import count_of

if TYPE_CHECKING:
    from flowplane_engine.protocol.erasures import Erasure
    from flowplane_engine.view.actions.erasure.drafting import ErasureRequest

# The logs wait for the next restore point, and then for a snapshot.
_CLEANING_MS: Final = 5 * MINUTE
# Replicated log servers also have the records in their Raft logs, which they compact every two to three minutes.
_COMPACTION_MS: Final = 4 * MINUTE
_SHARED: Final = "This leaves {} that other instances use. Those can be erased by their ids."
_ELSEWHERE: Final = "The destinations of exports and webhooks, Kafka topics and existing copies are not erased."
_KEY_CONFLICT: Final = (
    "A restored instance has the key of an erased one, but may come from another cluster, so it was kept. "
    "If it is the same instance, erase it again."
)
_FORGOTTEN: Final = (
    "The cluster was restored to a time before deletions that it no longer remembers. "
    "Repeat those that were made between {:%Y-%m-%d %H:%M:%S} and {:%Y-%m-%d %H:%M:%S} UTC."
)
_STATES: Final = ("erasing", "erased", "clean")


class CellReport(msgspec.Struct):
    """An erasure's progress in one cell. `needed_cells` are all that must confirm it."""

    cell: int
    report: schemas.ErasureReport
    needed_cells: set[int]
    is_finished: bool


class CellReports(TypedDict):
    """A cell's part of the routes that read reports."""

    items: list[CellReport]


def list_reported(request: ErasureRequest) -> list[Erasure]:
    """Return this cell's erasures that have a report, or only the one in the request's path."""
    return [it for it in request.view.erasures.entries.values() if not it.for_cell and request.name in ("", it.id)]


def describe_erasure(request: ErasureRequest, erasure: Erasure) -> schemas.ErasureReport:
    """Return an erasure's progress in this cell."""
    expected_at = max((erasure.erased_at or erasure.created_at) + _CLEANING_MS, read_wall_ms() + MINUTE)
    if erasure.clean_at:
        obstacles = []
    else:
        obstacles = request.view.erasures.list_obstacles(erasure)
    clean_at = (erasure.clean_at or expected_at) + (_COMPACTION_MS if request.view.settings.generation else 0)
    if count := len(erasure.shared_attachments):
        shared = [_SHARED.format(count_of(count, "document"))]
    else:
        shared = []
    report = {
        **erasure.counts,
        "id": erasure.id,
        "state": "clean" if clean_at <= read_wall_ms() else "erased" if erasure.erased_at else "erasing",
        "requested_by": erasure.requested_by,
        "created_at": to_datetime(erasure.created_at),
        "erased_at": to_datetime(erasure.erased_at) if erasure.erased_at else None,
        "log_clean_at": to_datetime(clean_at),
        "notes": [
            *obstacles,
            *_describe_forgotten(request, erasure),
            *shared,
            *([_KEY_CONFLICT] if erasure.has_key_conflict else []),
            _ELSEWHERE,
        ],
    }
    return msgspec.convert(report, schemas.ErasureReport)


def _describe_forgotten(request: ErasureRequest, erasure: Erasure) -> list[str]:
    if not erasure.forgotten_until:
        return []
    query = "SELECT since, time FROM undone_periods JOIN forgotten_deletions ON restored_at = until WHERE since <= time"
    return [_FORGOTTEN.format(*map(to_datetime, period)) for period in request.database.execute(query)]


def list_cell_reports(request: ErasureRequest) -> CellReports:
    """Return this cell's part."""
    own = request.view.cells.own
    items = []
    for erasure in list_reported(request):
        needed_cells = {own} if erasure.is_deletion else {FIRST_CELL, *erasure.cell_times}
        items.append(CellReport(own, describe_erasure(request, erasure), needed_cells, bool(erasure.clean_at)))
    return {"items": items}


def group_reports(parts: list[CellReports]) -> list[list[CellReport]]:
    """Return the cells' reports of each erasure, in the order of the cells."""
    groups: dict[str, list[CellReport]] = {}
    for part in parts:
        for item in part["items"]:
            groups.setdefault(item.report["id"], []).append(item)
    return list(groups.values())


def list_silent_cells(request: ErasureRequest, group: list[CellReport]) -> list[int]:
    """Return the cells that must confirm an erasure, and have not reported on it."""
    silent = group[0].needed_cells.intersection(request.view.cells.all) - {it.cell for it in group}
    if FIRST_CELL in silent and FIRST_CELL not in request.missing_cells:
        # The deletion of this report was interrupted. It has begun only after all cells had finished.
        return []
    return sorted(silent)


def merge_report(request: ErasureRequest, group: list[CellReport]) -> schemas.ErasureReport:
    """Return an erasure's report. It has come only as far as in the slowest cell."""
    reports = [it.report for it in group]
    merged = reports[0].copy()
    merged["state"] = min((it["state"] for it in reports), key=_STATES.index)
    merged["log_clean_at"] = max(it["log_clean_at"] for it in reports)
    merged["erased_at"] = max((it["erased_at"] for it in reports if it["erased_at"]), default=None)
    silent = list_silent_cells(request, group)
    if silent:
        merged["state"] = "erasing"
        merged["log_clean_at"] = max(merged["log_clean_at"], to_datetime(read_wall_ms() + _CLEANING_MS))
    if merged["state"] == "erasing":
        merged["erased_at"] = None
    notes = [note for it in reports for note in it["notes"] if note != _ELSEWHERE]
    merged["notes"] = list(dict.fromkeys([*map(CELL_DOWN.format, silent), *notes, _ELSEWHERE]))
    return merged
