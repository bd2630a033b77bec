"""Adds partitions one at a time, until the log records as many as the nodes run (ADR 28)."""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING

from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.node.errors import CommandFailed, Overloaded
from flowplane_engine.support.exit_codes import CannotRun, Problem

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.node.partitions.replica import Replica
    from flowplane_engine.storage.folder import DataFolder

logger = logging.getLogger(__name__)


class PartitionGrowth:
    """Adds partitions. It stores no progress of its own, so any leader of the first partition can continue.

    Attributes:
        recorded: the highest number of partitions that this node has read in any log.
    """

    def __init__(self, replicas: Mapping[int, Replica], folder: DataFolder) -> None:
        """Create this before any other listener, which may then rely on a replica of every known partition."""
        self._replicas = replicas
        self._first = replicas[FIRST_PARTITION]
        self._folder = folder
        self.recorded = folder.layout.message_partitions
        self._target = 0
        for replica in replicas.values():
            replica.listeners.append(self._follow)

    def count_open(self) -> int:
        """Count the partitions that take instances. All must know of the newest, or a signal might miss it."""
        newest = min(self._first.known_partitions, len(self._replicas))
        is_known = all(
            replica.known_partitions >= newest for replica in self._replicas.values() if replica.id <= newest
        )
        if is_known:
            return newest
        return newest - 1

    def aim_for(self, partitions: int) -> None:
        """Grow to this many partitions, of which every node has a replica now."""
        self._target = partitions
        self._add_next()

    def _follow(self, replica: Replica) -> None:
        if (known := replica.known_partitions) > self.recorded:
            self._folder.record_partitions(known)
            self.recorded = known
        if known > len(self._replicas):
            message = f"The cluster has grown to {known} partitions. Start this node again, and it runs them all."
            raise CannotRun(Problem.PARTITIONS_ADDED, message)
        self._add_next()

    def _add_next(self) -> None:
        partition = self._first.partition
        added = self._first.state.partitions
        if (
            added < self._target
            and added == self.count_open()
            and partition.accepts_commands
            and not partition.is_frozen
        ):
            # A shortage is checked again with every batch.
            with suppress(Overloaded, CommandFailed):
                partition.begin(partition.engine.add_partition)
                logger.info("adding_partition partition=%d", added + 1)
