"""Tells clients what the view lacks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.tables.rows import read_rows

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.protocol.types import Freshness

_GAPS: Final = "SELECT kind, nullif(since, 0) AS since_at, until AS until_at FROM gaps ORDER BY since, kind"


def with_gaps(database: sqlite3.Connection, freshness: Freshness) -> Freshness:
    """Add the gaps, if there are any."""
    gaps = read_rows(database, _GAPS)
    if gaps:
        return {**freshness, "gaps": gaps}
    return freshness
