"""What the first cell's monitors know of the other cells, apart from their steps."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import SECOND

if TYPE_CHECKING:
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.history.tables.gaps import Gap
    from flowplane_engine.view.node_client.cells import CellViews

# Far less than the shortest wait that counts as a stall.
_FRESH_MS: Final = 30 * SECOND


@dataclass(slots=True)
class OtherCell:
    """The last news of one cell.

    Attributes:
        is_awaited: it has not answered the last poll, or its history is behind.
        answered_at, stuck_at: the engine's time of its last answer, and of the last one that had `stuck`.
        refreshed_at: when the last poll for a client began, on the monotonic clock.
        gaps, stuck: as in `PollResult`.
        polling: each poll confirms the one before it, so only one runs at a time.
    """

    is_awaited: bool = False
    answered_at: int = 0
    stuck_at: int = 0
    refreshed_at: float = 0
    gaps: list[Gap] = field(default_factory=list)
    stuck: str = "[]"
    polling: asyncio.Lock = field(default_factory=asyncio.Lock)


class OtherCells:
    """It is empty in a cluster of one cell. A cell that is added appears by itself."""

    def __init__(self, cells: CellViews, follower: Follower) -> None:
        self._cells = cells
        self._follower = follower
        self._known: dict[int, OtherCell] = {}

    def read_all(self) -> dict[int, OtherCell]:
        """Return them by their numbers."""
        return {cell: self._known.get(cell) or self._known.setdefault(cell, OtherCell()) for cell in self._cells.others}

    def list_awaited(self) -> list[int]:
        """Return the cells that do not answer, or whose history is behind."""
        return [cell for cell, it in self.read_all().items() if it.is_awaited]

    @property
    def are_current(self) -> bool:
        """Whether each has just told of its present."""
        now = self._follower.progress.now
        return all(not it.is_awaited and now - it.answered_at < _FRESH_MS for it in self.read_all().values())
