"""A cluster's shape and a node's place in it."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.state.formats import FLOW_CONTROL_FORMAT, LATEST_FORMAT
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.files import write_durably

if TYPE_CHECKING:
    from pathlib import Path

LAYOUT_FILE: Final = "layout.json"
# The highest data format that this release reads. docs/reference/releases.md lists them.
FORMAT: Final = LATEST_FORMAT
CELLS_FORMAT: Final = FLOW_CONTROL_FORMAT
# This cell has the first partition.
FIRST_CELL: Final = 1


@dataclass(frozen=True, slots=True)
class Layout:
    """How many partitions there are, how many log servers have a replica of each, and which node this is.

    Attributes:
        partitions: how many the whole cluster has.
        node_id: this node's number within its cell.
        message_partitions: how many partitions the cluster was created with. Messages keep their homes on these.
        cell: this node's cell.
        cell_size: how many partitions each cell has; 0 in a cluster of one cell, where that can still change.
    """

    partitions: int = 1
    replicas: int = 1
    node_id: int = 0
    message_partitions: int = 0
    cell: int = FIRST_CELL
    cell_size: int = 0

    def __post_init__(self) -> None:
        object.__setattr__(self, "message_partitions", self.message_partitions or self.partitions)

    @property
    def original(self) -> Layout:
        """The layout without added partitions."""
        if self.cell == FIRST_CELL and self.message_partitions <= self.cell_size:
            return replace(self, partitions=self.message_partitions, cell_size=0)
        return replace(self, partitions=self.message_partitions)

    def with_at_least(self, partitions: int) -> Layout:
        """Return the layout with this many partitions, unless it has more."""
        return replace(self, partitions=max(self.partitions, partitions))

    @property
    def partition_ids(self) -> range:
        """The numbers of this cell's partitions."""
        return self.list_partitions(self.cell)

    @property
    def all_partition_ids(self) -> range:
        """The numbers of the whole cluster's partitions, from 1."""
        return range(1, self.partitions + 1)

    @property
    def cells(self) -> int:
        """How many cells there are."""
        return max(self.find_cell(self.partitions), self.cell)

    @property
    def first_node(self) -> int:
        """The id that this cell's first node has in the cluster. With several cells, every node has a log server."""
        return (self.cell - FIRST_CELL) * self.replicas

    @property
    def cluster_node_id(self) -> int:
        """This node's id in the whole cluster. `node_id` counts within its cell."""
        return self.first_node + self.node_id

    def find_cell(self, partition: int) -> int:
        """Return the cell that has a partition."""
        if not self.cell_size:
            return FIRST_CELL
        return FIRST_CELL + (partition - 1) // self.cell_size

    def list_partitions(self, cell: int) -> range:
        """Return the numbers of a cell's partitions."""
        if not self.cell_size:
            return self.all_partition_ids
        first = (cell - FIRST_CELL) * self.cell_size + 1
        return range(first, first + self.cell_size)

    def keeps_cells_of(self, stored: Layout) -> bool:
        """Return whether this layout leaves every partition of stored data in its cell."""
        if self.cell != stored.cell:
            return False
        if stored.cell_size:
            return self.cell_size == stored.cell_size and self.partitions >= stored.partitions
        return not self.cell_size or self.cell_size >= stored.partitions

    @property
    def is_cluster(self) -> bool:
        """Whether this cell has other nodes."""
        return self.replicas > 1

    @property
    def has_log_server(self) -> bool:
        """Whether this node runs a log server. The first nodes do, so that the log servers never change."""
        return self.node_id < self.replicas

    @property
    def majority(self) -> int:
        """How many log servers make a majority."""
        return self.replicas // 2 + 1

    @property
    def format(self) -> int:
        """The lowest data format that can hold this layout, so that earlier releases can take over where possible."""
        if self.original.cell_size:
            return CELLS_FORMAT
        return 1 if self.original == Layout() else 2

    @classmethod
    def read(cls, folder: Path) -> Layout:
        """Return the layout of the data in a folder. Format 1 has no file for it.

        Raises:
            CannotRun: the file is damaged.
        """
        try:
            return cls(**json.loads((folder / LAYOUT_FILE).read_bytes()))
        except FileNotFoundError:
            return cls()
        except ValueError, TypeError:
            message = f"{folder / LAYOUT_FILE} is damaged. Recreate it with this node's values: {cls().to_json()}."
            raise CannotRun(Problem.DATA_DAMAGED, message) from None

    def write(self, folder: Path) -> None:
        """Store the layout with its data."""
        if self != Layout():
            write_durably(folder / LAYOUT_FILE, self.to_json().encode())

    def to_json(self) -> str:
        """Return the content of the layout's file."""
        members = asdict(self)
        if self == self.original:
            # Earlier releases refuse a member that they do not know.
            del members["message_partitions"]
        if not self.cell_size:
            del members["cell"]
            del members["cell_size"]
        return json.dumps(members)

    def __str__(self) -> str:
        node = f"node {self.node_id} of a cluster with {self.replicas} log servers"
        homes = "" if self == self.original else f" --message-partitions {self.message_partitions}"
        if self.cell_size:
            size = f"{self.replicas} nodes" if self.is_cluster else "one node"
            node = f"node {self.cluster_node_id} in cell {self.cell} ({size} to a cell)"
            return f"{node}, with --cells {self.cells} --partitions {self.cells * self.cell_size}{homes}"
        return f"{node if self.is_cluster else 'a single node'}, with --partitions {self.partitions}{homes}"
