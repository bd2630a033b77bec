"""Finds the processes that a stall holds through their call activities."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.calls import select_callers

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.stalls.stall import Stall

_OTHER_PROCESSES: Final = """
SELECT DISTINCT process_id FROM ({}) CROSS JOIN instances ON key = instance WHERE process_id != ? ORDER BY 1"""


def add_callers(database: sqlite3.Connection, stalls: list[Stall]) -> list[Stall]:
    """Return the stalls with their `caller_process_ids`."""
    return [_add_to_stall(database, stall) for stall in stalls]


def _add_to_stall(database: sqlite3.Connection, stall: Stall) -> Stall:
    if not (stall.tokens and stall.place):
        return stall
    query = _OTHER_PROCESSES.format(select_callers(stall.tokens.select("instance")))
    rows = database.execute(query, (*stall.tokens.values, stall.place.process_id))
    return replace(stall, caller_process_ids=tuple(process_id for (process_id,) in rows))
