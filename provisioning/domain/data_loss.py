"""What is left of a cluster after a majority of its nodes with a log server have lost their data. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from provisioning.domain.cells import FIRST_CELL
from provisioning.domain.operator_notes import with_note

# Clocks differ, and a node whose folder was deleted keeps acknowledging records until a worker has ended it.
_DECISION_MARGIN = timedelta(minutes=1)
AWAITS_ERASURES = (
    "Continuing waits until an intact cell tells which data was erased, "
    "unless an operator continues without the erasures."
)


@dataclass(frozen=True, slots=True)
class DataLoss:
    """A lost majority, as the engine reports it or as a local region's folders show it.

    Attributes:
        absent_nodes: the nodes that may have data, and that the others cannot reach.
        complete_until: a survivor has all that was acknowledged before this time. Anything later may be lost.
        next_node: the survivor that takes the request to continue, or None if none does now.
        lacks_folders: the region has not started the empty nodes, because their disks may only be unmounted.
        cell: the cell whose majority is lost. The nodes have their ids in the whole cluster.
        is_outdated: another cell knows of work that the survivors lack, as after a start from an older copy.
        lacks_erasures: only another cell could tell what was erased, and no intact one answers.
    """

    empty_nodes: tuple[int, ...]
    surviving_nodes: tuple[int, ...]
    absent_nodes: tuple[int, ...] = ()
    complete_until: datetime | None = None
    next_node: int | None = None
    lacks_folders: bool = False
    cell: int = FIRST_CELL
    is_outdated: bool = False
    lacks_erasures: bool = False

    @classmethod
    def from_json(cls, content: Mapping[str, Any]) -> DataLoss:
        """Read the engine's format. Only numbers pass, so that no text from a node reaches the database."""
        milliseconds = content["complete_until"]
        return cls(
            empty_nodes=tuple(map(int, content["empty_nodes"])),
            surviving_nodes=tuple(map(int, content["surviving_nodes"])),
            absent_nodes=tuple(map(int, content["absent_nodes"])),
            complete_until=datetime.fromtimestamp(milliseconds / 1000, UTC) if milliseconds else None,
            next_node=None if content["next_node"] is None else int(content["next_node"]),
            lacks_folders=content.get("lacks_folders") is True,
            cell=int(content.get("cell", FIRST_CELL)),
            is_outdated=content.get("is_outdated") is True,
            lacks_erasures=content.get("lacks_erasures") is True,
        )

    def to_json(self) -> dict[str, Any]:
        """Return what `from_json` reads."""
        return {
            "empty_nodes": list(self.empty_nodes),
            "surviving_nodes": list(self.surviving_nodes),
            "absent_nodes": list(self.absent_nodes),
            "complete_until": round(self.complete_until.timestamp() * 1000) if self.complete_until else None,
            "next_node": self.next_node,
            "lacks_folders": self.lacks_folders,
            "cell": self.cell,
            "is_outdated": self.is_outdated,
            "lacks_erasures": self.lacks_erasures,
        }

    def is_accepted(self, accepted_at: datetime | None) -> bool:
        """Return whether a decision of that time was about this loss. Later data shows that the cluster served."""
        if accepted_at is None or not self.surviving_nodes:
            return False
        return self.complete_until is None or self.complete_until <= accepted_at + _DECISION_MARGIN

    def describe(self) -> str:
        """Say which nodes have data, and up to which time."""
        if self.is_outdated:
            nodes = sorted({*self.empty_nodes, *self.surviving_nodes})
            sentences = [
                f"The data on {name_nodes(nodes)} is empty or an older copy. Another cell knows of "
                "later work, which is lost unless the current data is brought back."
            ]
        else:
            sentences = [f"The data is missing on {name_nodes(self.empty_nodes)}, so acknowledged work may be lost."]
        if self.surviving_nodes and not self.is_outdated:
            until = f", and is complete up to {format_second(self.complete_until)}" if self.complete_until else ""
            sentences.append(f"Data remains on {name_nodes(self.surviving_nodes)}{until}.")
        if self.absent_nodes:
            sentences.append(f"The other nodes cannot reach {name_nodes(self.absent_nodes)}.")
        return " ".join(sentences)

    def explain(self, accepted_at: datetime | None) -> str:
        """Return the cluster's message, which also says who must act."""
        if self.is_accepted(accepted_at):
            return f"{self.describe()} The cluster continues from the remaining data once all its nodes respond."
        advice = "An operator must check whether the data can be brought back. Otherwise, restore a backup"
        if self.surviving_nodes:
            advice += ", or ask an operator to continue without the lost data"
        sentences = [self.describe(), f"{advice}."]
        if self.surviving_nodes and self.lacks_erasures:
            sentences.append(AWAITS_ERASURES)
        return with_note(
            " ".join(sentences),
            "Check that the disks are mounted, and follow the runbook: “Most nodes have lost their data”.",
        )


def name_nodes(node_ids: Sequence[int]) -> str:
    """Return words such as "node 2" or "nodes 0, 1 and 3"."""
    *others, last = map(str, node_ids)
    return f"nodes {', '.join(others)} and {last}" if others else f"node {last}"


def format_second(moment: datetime) -> str:
    """Return a time that is exact enough to compare with clients' logs."""
    return f"{moment.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC"
