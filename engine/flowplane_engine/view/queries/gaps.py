"""Tells clients what the view lacks."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.view.history.tables.rows import read_rows

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.protocol.types import Freshness

_GAPS: Final = "SELECT kind, nullif(since, 0) AS since_at, until AS until_at FROM gaps ORDER BY since, kind"


class PartialResult(dict[str, Any]):
    """The result of a handler that has asked other cells by itself, of which some have not answered."""

    def __init__(self, result: Mapping[str, Any], missing_cells: list[int]) -> None:
        super().__init__(result)
        self.missing_cells = missing_cells


def with_missing_cells(freshness: Freshness, cells: list[int]) -> Freshness:
    """Add the cells, if there are any. The state changes too, for clients that know nothing of cells."""
    if cells:
        return {**freshness, "state": "partial", "missing_cells": cells}
    return freshness


def with_gaps(database: sqlite3.Connection, freshness: Freshness) -> Freshness:
    """Add the gaps, if there are any."""
    gaps = read_rows(database, _GAPS)
    if gaps:
        return {**freshness, "gaps": gaps}
    return freshness
