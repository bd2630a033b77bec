"""Reports that a majority of the log servers have lost their files, and takes a person's decision to continue."""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.cluster.census import Census, DataReport
from flowplane_engine.node.cluster.heartbeats import TICK_SECONDS
from flowplane_engine.node.partitions.data_loss import DataLoss, LossDecision
from flowplane_engine.storage.continuation import COMPLETE_FILE, Continuation
from flowplane_engine.storage.conversion import Conversion

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection

    from flowplane_engine.node.cells.other_cells import OtherCells
    from flowplane_engine.node.cluster.heartbeats import Peers
    from flowplane_engine.node.cluster.replica import ClusterReplica
    from flowplane_engine.storage.folder import DataFolder
    from flowplane_engine.support.idling import Idling

logger = logging.getLogger(__name__)

_STORE_EVERY_MS: Final = 30_000


class DataWatch:
    """What this node knows about its own data and that of the others.

    Attributes:
        lacks_log, is_founder, is_outdated, has_diverged, is_known_elsewhere: as in `DataReport`.
        waiting_peers: the reports of nodes that send no heartbeats, because they reach no log server.
    """

    def __init__(
        self,
        folder: DataFolder,
        replicas: Collection[ClusterReplica],
        peers: Peers,
        cells: OtherCells,
        *,
        requires_data: bool,
        needs_peer_erasures: Callable[[], Awaitable[bool]],
    ) -> None:
        self._folder = folder
        self._replicas = replicas
        self._peers = peers
        self._requires_data = requires_data
        self.decision = LossDecision(
            folder, cells, self.find_loss, self._save_memory, needs_peer_erasures=needs_peer_erasures
        )
        self._known_survivors: set[int] = set()
        self._stored_at = 0
        self._complete_until = 0
        with suppress(OSError, ValueError):
            # A node without a log server keeps only older snapshots through a restart.
            if folder.layout.has_log_server:
                self._complete_until = int((folder.path / COMPLETE_FILE).read_bytes())
        self.lacks_log = False
        self.is_founder = bool(Conversion(folder.path).step) or Continuation(folder.path).is_prepared
        self.is_outdated = False
        self.has_diverged = False
        self.is_known_elsewhere = False
        self.waiting_peers: dict[int, DataReport] = {}

    def describe(self) -> DataReport:
        """Return this node's report."""
        has_read_records = not self.is_founder and any(replica.log.was_read for replica in self._replicas)
        # The logs of an emptied cell have no records, but must be replaced like any outdated ones.
        has_read_records |= self.is_outdated
        return DataReport(
            self.lacks_log,
            has_read_records,
            self.is_founder,
            self._complete_until,
            self.is_outdated,
            self.has_diverged,
            self.is_known_elsewhere,
        )

    def note_complete(self, time: int) -> None:
        """Record that this node has all that was acknowledged before a time."""
        self._complete_until = time
        self._known_survivors.clear()
        if abs(time - self._stored_at) >= _STORE_EVERY_MS:
            self._stored_at = time
            # The file needs no sync: an earlier time only overstates a loss.
            with suppress(OSError):
                (self._folder.path / COMPLETE_FILE).write_bytes(b"%d" % time)

    def note_missing_log(self) -> None:
        """Record that the log server's files are gone. Only snapshots are left, and they are older."""
        self.lacks_log = True
        self._complete_until = 0
        with suppress(OSError):
            (self._folder.path / COMPLETE_FILE).unlink()

    def hears(self, node_id: int) -> bool:
        """Return whether that node's heartbeats arrive."""
        return node_id in self._peers.alive

    def take_census(self) -> Census:
        """Return what this node knows of all nodes now."""
        if self.lacks_log:
            reports = dict(self.waiting_peers)
        else:
            reports = {}
        reports.update((node_id, peer.data) for node_id, peer in self._peers.alive.items())
        reports[self._folder.layout.node_id] = self.describe()
        return Census(self._folder.layout, reports, self._known_survivors, requires_data=self._requires_data)

    def find_loss(self) -> DataLoss | None:
        """See `Census`. People read the result, so it has the ids of `--node-id`."""
        loss = self.take_census().find_loss()
        if loss is None:
            return None
        self._known_survivors.update(loss.surviving_nodes)
        return loss.count_from(self._folder.layout.first_node)

    async def run(self, idling: Idling) -> None:
        """Log a loss when it is found.

        Raises:
            CannotRun: a person has decided to continue, which the node's next start carries out.
        """
        was_lost = False
        while True:
            self.decision.exit_if_decided()
            loss = self.find_loss()
            if loss is not None and not was_lost:
                logger.error("majority_lost empty_nodes=%s surviving_nodes=%s", loss.empty_nodes, loss.surviving_nodes)
            was_lost = loss is not None
            await idling.pause(TICK_SECONDS)

    def _save_memory(self) -> None:
        """Save the states in memory, which may have records that this node's log server never got. Raises `OSError`."""
        for replica in self._replicas:
            files = self._folder.kept_states_of(replica.id)
            if replica.is_loaded and replica.log.last_position > max(files.positions, default=0):
                files.save(replica.log.last_position, replica.partition.engine.list_tables)
