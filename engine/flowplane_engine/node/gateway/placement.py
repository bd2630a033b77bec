"""Chooses the partition of a new instance.

A few starts a second go to the partitions in rotation. More go to one partition for a second at a time, so that they
share its batches, and to one that this node leads, so that no call is forwarded.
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
# A partition may hold twice the element instances of the emptiest one, and this many more.
SURPLUS: Final = 10_000
# Shares of a core. Forwarding costs nearly as much as a simple instance, so it only pays between these extremes.
_BUSY_LOAD: Final = 0.9
_IDLE_LOAD: Final = 0.4


class Placement:
    """The starts that reach one node."""

    def __init__(self, node: Node) -> None:
        self._node = node
        # Nodes that each start with the first partition would give it more than its share.
        self._rotation = count(secrets.randbelow(len(node.replicas)))
        self._run_ends_at = 0.0
        self._starts = 0
        self._was_busy = False
        self._chosen = 0

    def choose(self, _: object = None) -> int:
        """Return a partition that has a leader, if there is any."""
        node, now = self._node, time.monotonic()
        if now >= self._run_ends_at:
            self._was_busy = self._starts > FEW_STARTS and now < self._run_ends_at + _RUN_SECONDS
            self._run_ends_at, self._starts, self._chosen = now + _RUN_SECONDS, 0, 0
        self._starts += 1
        if self._chosen and node.find_leader(self._chosen) is not None:
            return self._chosen
        partitions = range(FIRST_PARTITION, node.growth.count_open() + 1)
        if not (leaders := {it: leader for it in partitions if (leader := node.find_leader(it)) is not None}):
            return FIRST_PARTITION
        if not self._was_busy and self._starts <= FEW_STARTS:
            return self._take_next(list(leaders))
        self._chosen = self._take_next(self._list_best(leaders))
        return self._chosen

    def _take_next(self, partitions: list[int]) -> int:
        return partitions[next(self._rotation) % len(partitions)]

    def _list_best(self, leaders: dict[int, int]) -> list[int]:
        """One client must not fill one partition: its leader alone would run all their timers and jobs."""
        node, own_id = self._node, self._node.layout.node_id
        sizes = {it: node.replicas[it].state.count_elements() for it in leaders}
        fitting = [it for it, size in sizes.items() if size <= 2 * min(sizes.values()) + SURPLUS]
        loads = {it.node_id: it.load for it in node.members}
        idle = {it for it, load in loads.items() if load < _IDLE_LOAD and loads[own_id] > _BUSY_LOAD}
        return [it for it in fitting if leaders[it] in {own_id, *idle}] or fitting
