"""The states of an export, and its progress in all cells together."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json


class ExportState(StrEnum):
    """Whether the destination has what the view has."""

    CURRENT = "current"
    COPYING = "copying"
    BEHIND = "behind"
    FAILING = "failing"
    PAUSED = "paused"
    # For the view, which rebuilds or has no space, or for a cell that is missing or lacks the last change.
    WAITING = "waiting"


_WORST_FIRST: Final = (
    ExportState.FAILING,
    ExportState.WAITING,
    ExportState.COPYING,
    ExportState.BEHIND,
    ExportState.CURRENT,
    ExportState.PAUSED,
)
_COUNTS: Final = ("pending_count", "sent_count", "rejected_count", "lost_count")


def merge_exports(parts: list[Json], cell_count: int) -> list[Json]:
    """Return the exports of the first part, with the progress of all parts. Each part is one cell's list."""
    everywhere = [export for part in parts for export in part["items"]]
    return [
        _merge_progress([it for it in everywhere if it["id"] == export["id"]], cell_count)
        for export in parts[0]["items"]
    ]


def _merge_progress(copies: list[Json], cell_count: int) -> Json:
    export = copies[0]
    states = [it["state"] for it in copies if it["etag"] == export["etag"]]
    if len(states) < cell_count:
        states.append(ExportState.WAITING)
    # The error of a cell that still fails explains more than a later one that has passed.
    latest = max(copies, key=lambda it: (it["state"] == ExportState.FAILING, it["error_at"] or ""))
    return {
        **export,
        **{name: sum(it[name] for it in copies) for name in _COUNTS},
        "state": min(states, key=_WORST_FIRST.index),
        "lag_ms": max(it["lag_ms"] for it in copies),
        "error": latest["error"],
        "error_at": latest["error_at"],
    }
