"""Has the other cells clean their logs after this cell's erasures and deletions.

Subscriptions, messages and signals carry an instance's data into the logs of other cells. Even its cancellation does.
So a cell first empties its outboxes, then waits for the other cells' logs, and cleans its own logs last.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.erasures import Erasure, Purge
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.view.actions.erasure.deletions import make_id
from flowplane_engine.view.actions.erasure.eraser import send_purge

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.view.node_client.cells import CellViews
    from flowplane_engine.view.node_client.client import NodeClient

_INTERVAL_SECONDS: Final = 1.0
CELL_DOWN: Final = "Cell {} has not confirmed this erasure, and may still have the data."
_NOT_CLEANED: Final = "Cell {} has not cleaned its logs yet."
_NOT_DRAINED: Final = "Another cell has not yet received all requests of cell {}, and they may have the data."


class Cleaning(msgspec.Struct):
    """Asks a cell to clean its logs, or how far it has come with that. The fields are those of `Erasure`."""

    id: str
    for_cell: int
    is_logs_only: bool = True
    quoted_places: frozenset[tuple[str, str]] = frozenset()
    deleted_elsewhere: tuple[tuple[bytes, tuple[str, ...]], ...] = ()
    deleted_starts: tuple[tuple[int, ...], ...] = ()


class CleaningProgress(msgspec.Struct):
    """The response to a `Cleaning`."""

    is_clean: bool
    obstacles: list[str]


class Cleanings:
    """Keeps its progress in memory. After a failover, the other cells only clean once more."""

    def __init__(self, cells: CellViews, node: NodeClient) -> None:
        self._cells = cells
        self._node = node
        self._cleaned: list[Erasure] = []
        self._obstacles: dict[int, list[str]] = {}

    def is_done(self, erasure: Erasure) -> bool:
        """Return whether no other cell's log has what this cell has sent of an erasure's data."""
        return not self._cells.are_several or bool(erasure.for_cell) or erasure in self._cleaned

    def list_obstacles(self, erasure: Erasure) -> list[str]:
        """Return what an erasure waits for in the other cells."""
        if self.is_done(erasure):
            return []
        return [text for _, texts in sorted(self._obstacles.items()) for text in texts]

    async def run(self, list_due: Callable[[], list[Erasure]]) -> None:
        """Run until this is cancelled. `list_due` returns the erasures that wait for the logs."""
        while True:
            await asyncio.sleep(_INTERVAL_SECONDS)
            due = list_due()
            if waiting := [it for it in due if not self.is_done(it)]:
                await self._drain()
                await asyncio.gather(*(self._clean(cell, waiting) for cell in self._cells.others))
                self._cleaned = due

    async def _drain(self) -> None:
        own = self._cells.own
        while await send_purge(self._node, Purge(drains=True)) is None:
            self._obstacles[own] = [_NOT_DRAINED.format(own)]
            await asyncio.sleep(_INTERVAL_SECONDS)
        self._obstacles.pop(own, None)

    async def _clean(self, cell: int, erasures: list[Erasure]) -> None:
        cleaning = Cleaning(make_id(), self._cells.own)
        if any(it.roots for it in erasures):
            # That cell has the topics of subscriptions, even of those that have arrived after its copy of an erasure.
            cleaning.deleted_elsewhere = tuple((it.secret, tuple(it.roots)) for it in erasures if it.is_deletion)
            cleaning.is_logs_only = False
        if cell == FIRST_CELL:
            # Its files may have this cell's data too: alerts quote incidents and keys, and repairs have variables.
            # Its monitors have the steps of the deleted instances.
            cleaning.deleted_starts = tuple(tuple(it.roots.values()) for it in erasures if it.is_deletion)
            cleaning.quoted_places = frozenset(place for it in erasures for place in it.quoted_places)
            cleaning.is_logs_only = False
        while True:
            try:
                content = await self._cells.call(cell, "POST /cleanings", cleaning, changes=True, may_lag=True)
            except Refused:
                self._obstacles[cell] = [CELL_DOWN.format(cell)]
            else:
                progress = msgspec.json.decode(content, type=CleaningProgress)
                if progress.is_clean:
                    self._obstacles.pop(cell, None)
                    return
                self._obstacles[cell] = [_NOT_CLEANED.format(cell), *progress.obstacles]
            await asyncio.sleep(_INTERVAL_SECONDS)
