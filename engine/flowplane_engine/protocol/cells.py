"""What a view knows of its cluster's cells."""

from __future__ import annotations

from http import HTTPStatus

import msgspec

from flowplane_engine.core.partitioning import PARTITION_SHIFT, partition_of_key
from flowplane_engine.protocol.refusals import Refused


class CellMap(msgspec.Struct, frozen=True):
    """The cells of a cluster, as one node sees them.

    Attributes:
        all: the cells that have been added, and so may hold data. During a growth, `own` may not be one of them yet.
        size: the number of partitions in each cell, or 0 if there is only one cell.
        first_node: the id in the cluster of the own cell's first node.
    """

    own: int = 1
    all: tuple[int, ...] = (1,)
    size: int = 0
    first_node: int = 0

    @property
    def first(self) -> int:
        """The cell that has the first partition."""
        return self.all[0]

    @property
    def nearest(self) -> int:
        """The own cell, or the first one while that has no definitions."""
        return self.own if self.own in self.all else self.first

    @property
    def own_keys(self) -> tuple[int, int]:
        """The lowest and the highest key that the own cell can issue."""
        if not self.size:
            return 0, 2**63 - 1
        first_partition = (self.own - 1) * self.size + 1
        return first_partition << PARTITION_SHIFT, (first_partition + self.size << PARTITION_SHIFT) - 1

    def find_cell(self, key: int) -> int:
        """Return the cell that has issued a key. If none has, any cell can say so."""
        if self.size:
            cell = (partition_of_key(key) - 1) // self.size + 1
            if cell in self.all:
                return cell
        return self.nearest


class RowWindow(msgspec.Struct, frozen=True, array_like=True):
    """Which of its matching rows a cell gives for a page: `count` of them, after the first `skip`.

    With a `stride`, the cell gives no items, but only the position of the last row in each run of that many.
    """

    skip: int
    count: int
    stride: int = 0


def refuse_without(cell: int, *, is_change: bool) -> Refused:
    """Return the error of a request that needs a cell which has not answered."""
    advice = "Check later whether it has received this request." if is_change else "Try again soon."
    return Refused(
        f"The history of cell {cell} does not answer. {advice}", HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE"
    )
