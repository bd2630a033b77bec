"""Tells this node's partitions which partitions of other cells cannot answer their requests."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from flowplane_engine.node.partitions.capacity import Shortage

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node


def watch_outages(node: Node) -> None:
    """Keep `CellFacts.unavailable` up to date."""
    for replica in node.replicas.values():
        replica.partition.cells.cell_size = node.layout.cell_size
    node.cells.listeners.append(partial(_follow_reports, node))
    _follow_reports(node)


def _follow_reports(node: Node) -> None:
    cells = node.cells
    available = {
        partition
        for partition, leader in cells.leaders.items()
        if cells.reports[leader].member.shortage != Shortage.DISK_FULL
    }
    unavailable = frozenset(node.layout.all_partition_ids).difference(node.replicas, available)
    for replica in node.replicas.values():
        if unavailable != replica.partition.cells.unavailable:
            replica.partition.cells.unavailable = unavailable
            replica.partition.request_commit()
