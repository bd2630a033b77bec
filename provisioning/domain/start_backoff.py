"""How long each cell waits between the starts of its nodes. Pure.

A cluster's row has the most attempts and the latest end among its cells, so clearing those two clears all cells.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

from provisioning.domain.cells import FIRST_CELL

MAX_SECONDS = 300


@dataclass(frozen=True, slots=True)
class CellStarts:
    """A cell's starts since it was last steady, and the earliest time for the next one."""

    count: int
    next_at: datetime


@dataclass(frozen=True, slots=True)
class StartBackoff:
    """The recent starts of a cluster, by cell."""

    cells: Mapping[int, CellStarts] = field(default_factory=dict)

    @classmethod
    def from_fields(cls, start_attempts: int, start_after: datetime | None, cell_starts: Any) -> StartBackoff:
        """Read what `to_fields` returns. No cell waits beyond `start_after`, which follows a clock that goes back."""
        if start_after is None:
            return cls()
        cells = {
            int(cell): CellStarts(count, min(datetime.fromisoformat(next_at), start_after))
            for cell, (count, next_at) in cell_starts.items()
        }
        return cls(cells or {FIRST_CELL: CellStarts(start_attempts, start_after)})

    def to_fields(self) -> dict[str, Any]:
        """Return the fields of a cluster's row."""
        by_cell = {str(cell): [starts.count, starts.next_at.isoformat()] for cell, starts in self.cells.items()}
        return {
            "start_attempts": max((starts.count for starts in self.cells.values()), default=0),
            "start_after": max((starts.next_at for starts in self.cells.values()), default=None),
            "cell_starts": {} if self.cells.keys() == {FIRST_CELL} else by_cell,
        }

    def list_delayed(self, now: datetime) -> frozenset[int]:
        """Return the cells whose next start has to wait."""
        return frozenset(cell for cell, starts in self.cells.items() if starts.next_at > now)

    def find_wait(self, cells: Iterable[int], now: datetime) -> CellStarts | None:
        """Return the starts of the cell that may start first, or None if one of these cells may start now."""
        cells = frozenset(cells)
        if not cells <= self.list_delayed(now):
            return None
        return min((self.cells[cell] for cell in cells), key=lambda starts: starts.next_at, default=None)

    def after_start(self, cells: Iterable[int], now: datetime) -> StartBackoff:
        """Return the backoff after a start in these cells. Each start doubles a cell's delay."""
        started = {}
        for cell in cells:
            count = self.cells[cell].count + 1 if cell in self.cells else 1
            started[cell] = CellStarts(count, now + timedelta(seconds=min(MAX_SECONDS, 2**count)))
        return StartBackoff({**self.cells, **started})

    def without(self, cells: Iterable[int]) -> StartBackoff:
        """Return the backoff with these cells' starts forgotten."""
        return StartBackoff({cell: self.cells[cell] for cell in self.cells.keys() - cells})
