"""The table of a cluster's nodes and partitions."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from console.labels import Label
from provisioning.domain.cells import cell_of, partitions_of
from provisioning.domain.enums import ConditionType, Phase, is_true
from provisioning.domain.releases import Feature, supports
from provisioning.selectors import ClusterDetail

_LABELS = {
    "running": Label("Running", "runs"),
    "not_running": Label("Not running", "stops"),
    "stopped": Label("Stopped"),
    "unknown": Label("Unknown"),
}


@dataclass(frozen=True, slots=True)
class NodeRow:
    """A node, with the partitions of its cell, and those that it is known to lead."""

    number: int
    cell: int
    partitions: range
    code: str
    leads: Collection[int] = ()

    @property
    def state(self) -> Label:
        """The `code` of its state, for people."""
        return _LABELS[self.code]


@dataclass(frozen=True, slots=True)
class NodeTable:
    """All nodes, and one sentence about them."""

    rows: Sequence[NodeRow]
    summary: str


def node_table(cluster: ClusterDetail, leadership: Mapping[int, set[int]] | None = None) -> NodeTable | None:
    """Return the overview's table. A release that cannot be asked has none."""
    return describe_nodes(cluster, leadership) if supports(cluster.row.release_id, Feature.NODE_LIST) else None


def describe_nodes(cluster: ClusterDetail, leadership: Mapping[int, set[int]] | None) -> NodeTable:
    """Return what the engine has said of its nodes, or without that what the cluster's conditions imply."""
    numbers, partitions = range(cluster.row.size.nodes), range(1, cluster.row.partitions + 1)

    def describe(number: int, code: str, leads: Collection[int] = ()) -> NodeRow:
        size = cluster.row.size
        cell = cell_of(size, number)
        return NodeRow(number, cell, partitions_of(size, cell) if size.cells > 1 else partitions, code, leads)

    if leadership is None:
        state, summary = _infer(cluster)
        missing = cluster.situation.health.missing_nodes if cluster.is_answering else ()
        if missing:
            state = "running"
        return NodeTable([describe(it, "not_running" if it in missing else state) for it in numbers], summary)
    rows = [
        describe(number, "running", leadership[number]) if number in leadership else describe(number, "not_running")
        for number in sorted({*numbers, *leadership})
    ]
    has_leaders = set(partitions) <= set().union(*leadership.values())
    summary = "A filled circle marks the partition’s leader." if has_leaders else "A partition has no leader."
    return NodeTable(rows, summary)


def _infer(cluster: ClusterDetail) -> tuple[str, str]:
    if cluster.is_available and is_true(cluster.conditions, ConditionType.UP_TO_DATE):
        return "running", "All are healthy."
    if cluster.phase is Phase.SUSPENDED:
        return "stopped", "The cluster is suspended."
    summary = "Every partition has a leader." if cluster.is_answering else "Not all partitions are known to be healthy."
    return "unknown", summary
