"""Which nodes and partitions belong to which cell of a cluster. Pure.

Cells are equal, and numbered from 1. Node ids and partitions count through the whole cluster.

Design: docs/design/cells.md#exchanging-requests
"""

from __future__ import annotations

from collections.abc import Collection
from math import ceil
from typing import Protocol

from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, supports

FIRST_CELL = 1
UPGRADE_FOR_MONITORS = f"upgrade the cluster to engine {FIRST_RELEASE_WITH[Feature.MONITORS_WITH_CELLS]} or later"
HELD_BY_MONITORS = (
    "With this engine release, only the first cell takes work while the cluster has monitors. "
    f"Delete the monitors, or {UPGRADE_FOR_MONITORS}."
)


class Layout(Protocol):
    """Anything that has a size's numbers. Nodes and partitions are those of all cells together."""

    @property
    def nodes(self) -> int: ...

    @property
    def partitions(self) -> int: ...

    @property
    def replication_factor(self) -> int: ...

    @property
    def cells(self) -> int: ...


def monitors_need_one_cell(release: str) -> bool:
    """Return whether an engine release refuses monitors with several cells, and further cells with monitors."""
    return not supports(release, Feature.MONITORS_WITH_CELLS)


def list_cells(size: Layout) -> range:
    """Return the cells' numbers."""
    return range(FIRST_CELL, size.cells + 1)


def cell_of(size: Layout, node_id: int) -> int:
    """Return a node's cell. Only a cluster of one cell can have more nodes than log servers."""
    if size.cells == 1:
        return FIRST_CELL
    return node_id // size.replication_factor + 1


def log_nodes_of(size: Layout, cell: int) -> range:
    """Return the nodes that run a cell's log servers."""
    return range((cell - 1) * size.replication_factor, cell * size.replication_factor)


def partitions_of(size: Layout, cell: int) -> range:
    """Return a cell's partitions."""
    count = size.partitions // size.cells
    return range((cell - 1) * count + 1, cell * count + 1)


def count_cells(size: Layout, partitions: int) -> int:
    """Return how many of the size's cells have any of the first `partitions` partitions."""
    return min(size.cells, ceil(partitions * size.cells / size.partitions))


def count_majorities(size: Layout, node_ids: Collection[int]) -> int:
    """Return in how many cells these nodes hold a majority of the replicas."""
    counts = (sum(node_id in node_ids for node_id in log_nodes_of(size, cell)) for cell in list_cells(size))
    return sum(count > size.replication_factor // 2 for count in counts)


def is_majority_of_each_cell(size: Layout, node_ids: Collection[int]) -> bool:
    """Return whether any node that asks its cell's majority hears from one of these nodes."""
    return count_majorities(size, node_ids) == size.cells
