"""The regular care of a cluster's logs: asks the servers about them, creates new ones, and deletes unneeded records."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from flowplane_engine.storage.log.errors import LogUnavailable

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from flowplane_engine.node.cluster.data_watch import DataWatch
    from flowplane_engine.node.cluster.leadership import Leadership
    from flowplane_engine.node.cluster.replica import ClusterReplica


class LogChecks:
    """Checks the logs of one node's replicas."""

    def __init__(
        self,
        replicas: Mapping[int, ClusterReplica],
        data: DataWatch,
        find_leadership: Callable[[], Leadership],
        *,
        creates_logs: bool,
    ) -> None:
        """With `creates_logs`, this node may create the logs of a cluster that starts for the first time."""
        self._replicas = replicas
        self._data = data
        self._find_leadership = find_leadership
        self._creates_logs = creates_logs

    async def check_all(self, *, is_settled: bool) -> None:
        """Check each log once. `is_settled` says that this node knows every node that is alive."""
        await asyncio.gather(*(self._check(replica, is_settled=is_settled) for replica in self._replicas.values()))

    async def _check(self, replica: ClusterReplica, *, is_settled: bool) -> None:
        await replica.watch.check(may_create=is_settled and self._may_create(replica))
        leadership = self._find_leadership()
        replica.snapshotting.record_archived(leadership.archived_position(replica.id))
        replica.snapshotting.is_peer_short_of_disk = leadership.is_log_server_short_of_disk
        replica.cover(leadership.find_last_hole(replica.id))
        replica.count_snapshots()
        if not replica.term:
            return
        unneeded = leadership.find_truncation(replica.id)
        if unneeded >= replica.log.first_position:
            with suppress(LogUnavailable):
                await replica.log.delete_before(unneeded + 1)

    def _may_create(self, replica: ClusterReplica) -> bool:
        log = replica.log
        leadership = self._find_leadership()
        # A log is created only if no node knows of a record, so that an empty log never replaces a lost one.
        is_new = replica.is_loaded and not log.was_read and leadership.highest_position(replica.id) <= log.last_position
        if not is_new or replica.id in leadership.damaged:
            return False
        first = self._replicas[min(self._replicas)]
        census = self._data.take_census()
        is_first_start = self._creates_logs and not census.absent_nodes and not census.has_founder
        return is_first_start or (first.is_current and replica.id > first.known_partitions)
