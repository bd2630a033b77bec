"""Who leads each partition, and who should. Every node decides this alone, from the same heartbeats.

Nodes that disagree cost time, never data: the log accepts one claim for a position, and refuses the loser's appends.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.node.cluster.heartbeats import Heartbeat
    from flowplane_engine.storage.layout import Layout


class Leadership:
    """The cluster as the heartbeats of its living nodes describe it, including the observer's own.

    Attributes:
        leaders: the partitions that have a leader. Of two nodes that say so, the later one has deposed the other.
        damaged: the partitions whose logs have lost records. Nobody may lead them.
    """

    def __init__(self, layout: Layout, nodes: Sequence[Heartbeat]) -> None:
        self._layout = layout
        self._nodes = nodes
        # While nodes run different numbers of partitions, they count only these, or they would disagree on the loads.
        self._shared = min(max(node.replicas) for node in nodes)
        self.leaders: dict[int, Heartbeat] = {}
        self.damaged: set[int] = set()
        for partition in layout.partition_ids:
            latest = max(nodes, key=lambda node: node.replica(partition).term)
            if latest.replica(partition).term:
                self.leaders[partition] = latest
            if any(node.replica(partition).kept_position is not None for node in nodes):
                self.damaged.add(partition)

    def highest_position(self, partition: int) -> int:
        """Return the last record that any node has seen. A node that has not read it must not take over."""
        # A founder that is not admitted has positions of a log that may never exist.
        members = (node for node in self._nodes if not (node.data.is_founder and node.data.lacks_log))
        return max((node.replica(partition).position for node in members), default=0)

    def find_last_hole(self, partition: int) -> int:
        """Return the position before which any log server lacks records, or 0."""
        return max(node.holes.get(partition, 0) for node in self._nodes)

    def archived_position(self, partition: int) -> int:
        """Return the last record that any node knows to be archived."""
        return max(node.replica(partition).archived_position for node in self._nodes)

    @property
    def is_log_server_short_of_disk(self) -> bool:
        """Whether any node that stores the logs has too little space."""
        return any(node.is_short_of_disk for node in self._nodes if node.node_id < self._layout.replicas)

    @property
    def common_format(self) -> int:
        """The highest data format that all running nodes read."""
        return min(node.max_format for node in self._nodes)

    @property
    def common_partitions(self) -> int:
        """The last partition that this cell can take now: 0 unless all log servers' nodes run, and all can lead."""
        has_log_servers = {node.node_id for node in self._nodes}.issuperset(range(self._layout.replicas))
        if has_log_servers and all(map(_is_ready_for_more, self._nodes)):
            return self._shared
        return 0

    def rank_successors(self) -> dict[int, list[int]]:
        """Return for each partition without a leader the nodes that can take over, the least busy one first."""
        load = self._count_load()
        ranks = {}
        for partition in self._layout.partition_ids:
            if partition in self.leaders or partition in self.damaged:
                continue
            able = [node for node in self._nodes if node.replica(partition).is_current and not node.is_leaving]
            able.sort(key=lambda node: (node.is_short_of_disk, load[node.node_id], node.node_id))
            ranks[partition] = [node.node_id for node in able]
            load.update(ranks[partition][:1])
        return ranks

    def choose_handover(self, node_id: int) -> int | None:
        """Return a partition that this node should give up: another node has disk space, or leads two fewer."""
        led = [
            partition
            for partition, leader in self.leaders.items()
            if leader.node_id == node_id and partition <= self._shared
        ]
        if not led or len(self.leaders) < len(self._layout.partition_ids):
            return None
        load = self._count_load()
        is_short = self.leaders[led[0]].is_short_of_disk
        ready = filter(_is_ready_for_more, self._nodes)
        if any(is_short or load[node.node_id] + 2 <= len(led) for node in ready):
            return led[-1]
        return None

    def find_truncation(self, partition: int) -> int:
        """Return the position up to which a partition's log may be deleted.

        The snapshots that replace it must be on as many disks as a record, and on all that can be reached. A node that
        was down fetches a snapshot when it returns.
        """
        layout = self._layout
        covered = [node.replica(partition).covered_position for node in self._nodes if node.node_id < layout.replicas]
        if len(covered) >= layout.majority and partition not in self.damaged:
            return min(covered)
        return 0

    def _count_load(self) -> Counter[int]:
        return Counter(leader.node_id for partition, leader in self.leaders.items() if partition <= self._shared)


def _is_ready_for_more(node: Heartbeat) -> bool:
    if node.is_leaving or node.is_short_of_disk:
        return False
    return all(replica.is_current for replica in node.replicas.values())
