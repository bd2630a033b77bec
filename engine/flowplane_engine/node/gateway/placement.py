"""Chooses the partition of a new instance.

A few starts a second go to the partitions in rotation. More go to one partition for a second at a time, so that they
share its batches, and to one that this node leads, so that no call is forwarded. They leave this node's cell only
if that cell holds far more than another one, or cannot take them.
"""

from __future__ import annotations

import secrets
import time
from itertools import count
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import FIRST_PARTITION

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node

_RUN_SECONDS: Final = 1.0
FEW_STARTS: Final = 16
# Callers that wait for their results come in waves, with quiet seconds between them.
BUSY_SECONDS: Final = 5.0
# A partition may hold twice the element instances of the emptiest one, and this many more.
SURPLUS: Final = 10_000
# A load is a share of a core. Forwarding a start costs nearly as much as running a simple instance, so it only pays
# from a busy node to an idle one.
_BUSY_LOAD: Final = 0.9
_IDLE_LOAD: Final = 0.4


class Placement:
    """Spreads the starts that reach one node over the partitions."""

    def __init__(self, node: Node) -> None:
        self._node = node
        # Nodes that each start with the first partition would give it more than its share.
        self._rotation = count(secrets.randbelow(node.layout.partitions))
        self._run_ends_at = 0.0
        self._starts = 0
        self._busy_until = 0.0
        self._chosen = 0

    def choose(self, _: object = None) -> int:
        """Return a partition that has a leader, if there is any."""
        node = self._node
        now = time.monotonic()
        if now >= self._run_ends_at:
            self._run_ends_at = now + _RUN_SECONDS
            self._starts = 0
            self._chosen = 0
        self._starts += 1
        if self._starts > FEW_STARTS:
            self._busy_until = now + BUSY_SECONDS
        if self._chosen and node.find_any_leader(self._chosen) is not None:
            return self._chosen
        partitions = range(FIRST_PARTITION, node.growth.count_open() + 1)
        leaders = {}
        for partition in partitions:
            leader = node.find_any_leader(partition)
            if leader is not None:
                leaders[partition] = leader
        if not leaders:
            return FIRST_PARTITION
        if node.cells.reports:
            leaders = self._without_shortage(leaders) or leaders
        if now >= self._busy_until:
            return self._take_next(list(leaders))
        self._chosen = self._take_next(self._list_best(leaders))
        return self._chosen

    def _take_next(self, partitions: list[int]) -> int:
        return partitions[next(self._rotation) % len(partitions)]

    def _without_shortage(self, leaders: dict[int, int]) -> dict[int, int]:
        """The nodes of one cell hold the same instances, but another cell may still have memory and disk space."""
        short = {member.node_id for member in self._node.all_members if member.shortage}
        return {partition: leader for partition, leader in leaders.items() if leader not in short}

    def _list_best(self, leaders: dict[int, int]) -> list[int]:
        """One client must not fill one partition: its leader alone would run all those timers and jobs."""
        node = self._node
        first_node = node.layout.first_node
        own_id = node.layout.cluster_node_id
        sizes = {partition: self._count_elements(partition) for partition in leaders}
        fitting = [partition for partition, size in sizes.items() if size <= 2 * min(sizes.values()) + SURPLUS]
        loads = {first_node + member.node_id: member.load for member in node.members}
        idle = {node_id for node_id, load in loads.items() if load < _IDLE_LOAD and loads[own_id] > _BUSY_LOAD}
        in_cell = [partition for partition in fitting if partition in node.replicas]
        return [partition for partition in in_cell if leaders[partition] in {own_id, *idle}] or in_cell or fitting

    def _count_elements(self, partition: int) -> int:
        if replica := self._node.replicas.get(partition):
            return replica.state.count_elements()
        return self._node.cells.partitions[partition].elements
