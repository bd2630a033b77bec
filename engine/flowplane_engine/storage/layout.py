"""A cluster's shape and a node's place in it."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.state.formats import LATEST_FORMAT
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.files import write_durably

if TYPE_CHECKING:
    from pathlib import Path

LAYOUT_FILE: Final = "layout.json"
# The highest data format that this release reads. docs/admin/engine.md lists them.
FORMAT: Final = LATEST_FORMAT


@dataclass(frozen=True, slots=True)
class Layout:
    """How many partitions there are, how many log servers have a replica of each, and which node this is.

    Attributes:
        message_partitions: how many partitions the cluster was created with. Messages keep their homes on these.
    """

    partitions: int = 1
    replicas: int = 1
    node_id: int = 0
    message_partitions: int = 0

    def __post_init__(self) -> None:
        object.__setattr__(self, "message_partitions", self.message_partitions or self.partitions)

    @property
    def original(self) -> Layout:
        """The layout without added partitions."""
        return replace(self, partitions=self.message_partitions)

    def with_at_least(self, partitions: int) -> Layout:
        """Return the layout with this many partitions, unless it has more."""
        return replace(self, partitions=max(self.partitions, partitions))

    @property
    def partition_ids(self) -> range:
        """The partitions' numbers, from 1."""
        return range(1, self.partitions + 1)

    @property
    def is_cluster(self) -> bool:
        """Whether there are other nodes."""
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
        except (ValueError, TypeError):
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
        return json.dumps(members)

    def __str__(self) -> str:
        node = f"node {self.node_id} of a cluster with {self.replicas} log servers"
        homes = "" if self == self.original else f" --message-partitions {self.message_partitions}"
        return f"{node if self.is_cluster else 'a single node'}, with --partitions {self.partitions}{homes}"
