"""Orders stalls by how many instances they hold, and by how fast they grow."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import MINUTE
from flowplane_engine.view.stalls.stall import Reason

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterable

    from flowplane_engine.view.stalls.stall import Stall

_RECENT_MS: Final = 15 * MINUTE
_POSITIONS: Final = {reason: position for position, reason in enumerate(Reason)}


def count_held(database: sqlite3.Connection, stall: Stall, now: int) -> Stall:
    """Return a stall with its `instance_count` and `recent_count`."""
    if (tokens := stall.tokens) is None:
        return stall
    query = tokens.select(f"count(DISTINCT +instance), count(DISTINCT iif({tokens.since} < ?, instance, NULL))")
    cutoff = now - stall.threshold_ms - _RECENT_MS
    count, earlier_count = database.execute(query, (cutoff, *tokens.values)).fetchone()
    return replace(stall, instance_count=count, recent_count=count - earlier_count)


def rank(stalls: Iterable[Stall]) -> list[Stall]:
    """Return the stalls, the heaviest first."""
    return sorted(stalls, key=lambda stall: (-stall.weight, _POSITIONS[stall.reason], -stall.count))
