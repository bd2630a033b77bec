"""What a node tells the nodes of other cells, which have no replica of its partitions.

Reports only decide where calls are sent and how soon. No partition's data depends on one being current.
Nodes of neighbouring releases exchange them, so new fields have a default.
"""

from __future__ import annotations

from dataclasses import dataclass

import msgspec

from flowplane_engine import __version__


@dataclass(frozen=True, slots=True)
class Member:
    """A running node, and where clients reach it."""

    node_id: int
    host: str
    port: int
    version: str = __version__
    shortage: str = ""
    load: float = 0.0
    view_lag: float | None = None
    quiet_for: int = 0


class PartitionReport(msgspec.Struct, frozen=True, omit_defaults=True):
    """A partition that the reporting node leads.

    Attributes:
        term: the log's position when the node took over. Of two nodes that say they lead, the later one does.
        known_partitions: see `Replica`.
        elements: how many element instances are active.
        has_signals, stopped_subscriptions, signal_starts: see `core.limits.cell_facts.RemotePartitions`.
    """

    term: int
    known_partitions: int
    elements: int = 0
    has_signals: bool = False
    stopped_subscriptions: frozenset[int] = frozenset()
    signal_starts: dict[str, int] = {}


class NodeReport(msgspec.Struct, frozen=True, omit_defaults=True):
    """One node. `member` has its id in the whole cluster.

    Attributes:
        max_format: the highest data format that it reads.
        ready_for: the number of partitions to which the cluster may grow, as far as this node can tell.
        facts: what its features share (`OtherCells.share`).
    """

    cell: int
    member: Member
    is_ready: bool
    max_format: int
    leads: dict[int, PartitionReport] = {}
    ready_for: int = 0
    facts: dict[str, bytes] = {}


class JobOffer(msgspec.Struct, frozen=True, array_like=True):
    """The jobs of one type that wait on one partition for workers of other cells.

    Attributes:
        count: their number, rounded up so that it seldom changes.
        priority: the highest one among them.
        is_surplus: their own cell has workers for them, but too few.
    """

    count: int
    priority: int = 0
    is_surplus: bool = False
