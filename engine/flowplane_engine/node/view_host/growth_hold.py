"""Keeps a cluster from adding a cell while that cell lacks the cluster's settings."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

from flowplane_engine.storage.layout import FIRST_CELL

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.view_host.view_keeper import ViewKeeper
    from flowplane_engine.protocol.roles import ViewReport

_CHECK_SECONDS: Final = 0.5
_NO_ACTIVE_VIEW: Final = "The history of cell 1 has not started yet."
_NO_SETTINGS: Final = "Cell {} does not run yet, or its history has not yet got the cluster's settings."
_NO_RESTORE_POINT: Final = "The cluster writes a restore point first. If this lasts, check the backup store."


class GrowthHold:
    """Only cell 1 knows an obstacle. Without its settings, a new cell would not trace its first instances."""

    def __init__(self, node: Node, keeper: ViewKeeper, *, has_view: bool) -> None:
        self._node = node
        self._keeper = keeper
        self._has_view = has_view
        self._applies = has_view and node.layout.cell == FIRST_CELL
        node.growth.is_held = lambda: self._find_obstacle() is not None

    def describe(self) -> dict[str, bool | str | None]:
        """Return its part of the node's status."""
        has_monitors = None if self._has_view else False
        if self._applies and (report := self._find_active()):
            has_monitors = report.has_monitors
        obstacle = self._find_obstacle()
        if not obstacle and self._node.growth.awaits_restore_point and self._node.first_replica.partition.is_leading:
            obstacle = _NO_RESTORE_POINT
        return {"has_monitors": has_monitors, "growth_obstacle": obstacle}

    async def run(self) -> None:
        """Return when all cells are added. The end of an obstacle is no event of any log."""
        while self._is_cell_pending:
            await asyncio.sleep(_CHECK_SECONDS)
            self._node.growth.add_next()

    @property
    def _is_cell_pending(self) -> bool:
        return self._applies and len(self._node.list_cells()) < self._node.layout.cells

    def _find_active(self) -> ViewReport | None:
        election = self._keeper.look_around()
        return None if election.active is None else election.views.get(election.active)

    def _find_obstacle(self) -> str | None:
        if not self._is_cell_pending:
            return None
        report = self._find_active()
        if report is None or report.has_monitors is None:
            return _NO_ACTIVE_VIEW
        if report.prepared_cells < self._node.layout.cells:
            return _NO_SETTINGS.format(report.prepared_cells + 1)
        return None
