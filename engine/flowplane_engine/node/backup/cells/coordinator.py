"""Lets any node back up a cluster of several cells."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.backup.cell_archive import CellInterrupted
from flowplane_engine.node.backup.cells.growth_point import GrowthPoints
from flowplane_engine.node.backup.cells.joint_attempt import JointAttempt
from flowplane_engine.node.backup.cells.open_parts import OpenParts
from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.support.tasks import BackgroundTasks

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable

    from flowplane_engine.node.backup.cell_archive import CellArchive

_ENDS_TOPIC: Final = "archived-ends"
_ENDS_SECONDS: Final = 5.0


class BackupCoordinator:
    """Chooses the nodes for an attempt: this one, and the leader of each other cell's lowest partition.

    Attributes:
        parts: this node's parts of the attempts of all nodes.
        growth: None without restore points, and outside the first cell.
        find_own_ends: like `find_archived_ends`, but only for this cell.
    """

    find_own_ends: Callable[[], Awaitable[list[int] | None]]

    def __init__(self, archive: CellArchive) -> None:
        self.parts = OpenParts(archive)
        self._archive = archive
        self._node = archive.node
        self.growth: GrowthPoints | None = None
        if archive.settings.archive_interval_seconds and self._node.layout.cell == FIRST_CELL:
            self.growth = GrowthPoints(self._node)
        self._closing = BackgroundTasks()
        self._node.cells.serve(_ENDS_TOPIC, self._serve_ends)

    def has_all_cells(self) -> bool:
        """Return whether this node reaches every cell with data, and no partition is being added."""
        growth = self._node.growth
        is_settled = self._archive.is_whole_cluster or growth.count_open() == growth.recorded
        return is_settled and self._choose_nodes() is not None

    @asynccontextmanager
    async def attempting(self, *, is_backup: bool) -> AsyncIterator[JointAttempt]:
        """Lend an attempt for which all nodes are ready. Raises `CellInterrupted`."""
        nodes = self._choose_nodes()
        if nodes is None or self._node.layout.cell not in nodes:
            raise CellInterrupted
        attempt = JointAttempt(self._archive, self.parts, nodes, is_backup=is_backup)
        try:
            await attempt.open()
            yield attempt
        finally:
            # In a task of its own, neither a cancellation nor a node that hangs can hold this up.
            self._closing.start(attempt.close())

    async def find_archived_ends(self) -> list[int] | None:
        """Return each partition's last position if every cell has archived all that it has acknowledged."""
        nodes = self._choose_nodes()
        if nodes is None:
            return None
        found = await asyncio.gather(*map(self._ask_for_ends, nodes.values()))
        if None in found:
            return None
        return [end for ends in found for end in ends or ()]

    def _choose_nodes(self) -> dict[int, int] | None:
        node = self._node
        nodes = {}
        for cell in node.list_cells():
            lowest = node.layout.list_partitions(cell)[0]
            if cell == node.layout.cell:
                nodes[cell] = node.cells.own_id
            elif lowest in node.cells.leaders:
                nodes[cell] = node.cells.leaders[lowest]
            else:
                return None
        return nodes

    async def _ask_for_ends(self, node_id: int) -> list[int] | None:
        if node_id == self._node.cells.own_id:
            return await self.find_own_ends()
        try:
            response = await self._node.cells.ask_node(node_id, _ENDS_TOPIC, b"", _ENDS_SECONDS)
        except NotLeader, Unavailable:
            return None
        ends: list[int] | None = msgspec.msgpack.decode(response, type=list[int] | None)
        return ends

    async def _serve_ends(self, _: bytes) -> bytes:
        return msgspec.msgpack.encode(await self.find_own_ends())
