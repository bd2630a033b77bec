"""Tells this node's replicas when to take over a partition, and when to step down."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.node.cluster.leadership import Leadership
    from flowplane_engine.node.cluster.replica import ClusterReplica

# Each successor in line waits this much longer than the one before it.
_SUCCESSOR_SECONDS: Final = 0.5


class Succession:
    """Carries out what `Leadership` has decided, and remembers since when each partition has had no leader."""

    def __init__(self, node_id: int, replicas: Mapping[int, ClusterReplica]) -> None:
        self._node_id = node_id
        self._replicas = replicas
        self._vacant_since: dict[int, float] = {}

    def direct(self, leadership: Leadership, *, is_settled: bool, is_paused: bool) -> None:
        """Direct every replica.

        Args:
            leadership: the cluster as the latest heartbeats describe it.
            is_settled: this node knows every node that is alive. Until then, it neither takes over nor hands over.
            is_paused: a node has asked all leaders to wait with their appends.
        """
        node_id = self._node_id
        now = time.monotonic()
        successors = {}
        surplus = None
        if is_settled:
            successors = leadership.rank_successors()
            surplus = leadership.choose_handover(node_id)
        self._vacant_since = {partition: self._vacant_since.get(partition, now) for partition in successors}
        for partition, replica in self._replicas.items():
            if is_paused:
                replica.log.may_append.clear()
            else:
                replica.log.may_append.set()
            line = successors.get(partition, [])
            is_next = (
                node_id in line and now - self._vacant_since[partition] >= line.index(node_id) * _SUCCESSOR_SECONDS
            )
            replica.direct(leadership.highest_position(partition), should_lead=is_next)
            is_deposed = replica.term and leadership.leaders[partition].node_id != node_id
            if is_deposed or partition == surplus or partition in leadership.damaged or replica.watch.doubts > 1:
                replica.step_down()
