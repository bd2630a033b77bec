"""Adds partitions one at a time, until the log records as many as the nodes run.

Design: docs/design/log.md#adding-partitions
"""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING

from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.node.errors import CommandFailed, Overloaded
from flowplane_engine.support.exit_codes import CannotRun, Problem

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from flowplane_engine.node.cells.other_cells import OtherCells
    from flowplane_engine.node.partitions.replica import Replica
    from flowplane_engine.storage.folder import DataFolder

logger = logging.getLogger(__name__)


class PartitionGrowth:
    """Adds partitions. It stores no progress of its own, so any leader of the first partition can continue.

    Attributes:
        recorded: the highest number of partitions that this node has read in any log, or heard of from another cell.
        is_held: returns whether the views need the growth to wait.
        ask_archive: returns whether the archive lets it go on. It is called last, when nothing else is in the way.
        awaits_restore_point: the archive has refused, and writes a restore point first.
    """

    def __init__(self, replicas: Mapping[int, Replica], folder: DataFolder, cells: OtherCells) -> None:
        """Create this before any other listener, which may then rely on a layout with every known partition."""
        self.is_held: Callable[[], bool] = lambda: False
        self.ask_archive: Callable[[], bool] = lambda: True
        self.awaits_restore_point = False
        self._replicas = replicas
        self._first = replicas.get(FIRST_PARTITION)
        self._folder = folder
        self._cells = cells
        self.recorded = folder.layout.message_partitions
        self._stored = self.recorded
        self._in_own_cell = 0
        # What each partition of another cell has last reported. It outlasts the link, because it never decreases.
        self._known_elsewhere = {
            partition: self.recorded for partition in folder.layout.all_partition_ids if partition not in replicas
        }
        cells.listeners.append(self._follow_reports)
        for replica in replicas.values():
            replica.listeners.append(self._follow)

    @property
    def ready_for(self) -> int:
        """The number of partitions to which the cluster may grow, as far as this node's cell and links show."""
        layout = self._folder.layout
        if not layout.cell_size:
            return self._in_own_cell
        if self._in_own_cell == layout.partition_ids[-1] and self._cells.reaches_all_nodes:
            return layout.partitions
        return 0

    def count_open(self) -> int:
        """Count the partitions that take instances. All must know of the newest, or a signal might miss it."""
        newest = self._first.known_partitions if self._first else self.recorded
        newest = min(newest, self._folder.layout.partitions)
        known = {replica.id: replica.known_partitions for replica in self._replicas.values()}
        # An instance on the newest partition proves that all knew of it, also while their cells are down.
        if newest not in self._replicas or not self._replicas[newest].state.started_by_hour:
            known |= self._known_elsewhere
        if all(count >= newest for partition, count in known.items() if partition <= newest):
            return newest
        return newest - 1

    def aim_for(self, partition: int) -> None:
        """Allow growth: every node of this cell has the cell's replicas up to this partition now."""
        self._in_own_cell = partition
        self.add_next()

    def _follow(self, replica: Replica) -> None:
        known = replica.known_partitions
        if known > self._stored:
            self._folder.record_partitions(known)
            self._stored = known
            self.recorded = max(self.recorded, known)
        if known > self._folder.layout.partitions:
            message = f"The cluster has grown to {known} partitions. Start this node again, and it runs them all."
            raise CannotRun(Problem.PARTITIONS_ADDED, message)
        self.add_next()

    def _follow_reports(self) -> None:
        for partition, report in self._cells.partitions.items():
            self._known_elsewhere[partition] = report.known_partitions
            self.recorded = max(self.recorded, report.known_partitions)
        self.add_next()

    def add_next(self) -> None:
        """Add a partition if this node leads the first one, and nothing is in the way."""
        if self._first is None:
            return
        partition = self._first.partition
        added = self._first.state.partitions
        if (
            added < self._folder.layout.partitions
            and added < self.ready_for
            and all(added < report.ready_for for report in self._cells.reports.values())
            and added == self.count_open()
            and partition.accepts_commands
            and not partition.is_frozen
            and not self.is_held()
            and self.ask_archive()
        ):
            # A shortage is checked again with every batch.
            with suppress(Overloaded, CommandFailed):
                partition.begin(partition.engine.add_partition)
                logger.info("adding_partition partition=%d", added + 1)
