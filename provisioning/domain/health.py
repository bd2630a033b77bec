"""A cluster's health: the one value that admission, the planner, the conditions and the console read. Pure.

One observation cannot tell a node that restarts from one that stays down. The value therefore builds on the previous
one, and counts for how long each node has been missing or silent.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import asdict, dataclass, replace
from enum import StrEnum, auto
from typing import Any

from provisioning.domain.cells import cell_of
from provisioning.domain.data_loss import name_nodes
from provisioning.domain.spec import DesiredCluster, Lifecycle, ObservedCluster, ObservedNode

# A node counts as down once its cell has served without it for this long. Operations then stop waiting for it.
DOWN_SECONDS = 60.0
# A process that has served counts as hung after this silence.
HUNG_SECONDS = 60.0
# A process that has not served yet gets longer, because it does not respond while it loads a snapshot.
HUNG_AT_START_SECONDS = 900.0

RESIZE_WITHOUT_NODE = "To get more memory or disk without that node, suspend the cluster, resize it, and resume it."


class NodeState(StrEnum):
    """What a node does."""

    HEALTHY = auto()
    SHORT = auto()  # it serves, but rejects new work for lack of memory or disk
    WAITING = auto()  # it starts, or waits for other nodes
    FAULTY = auto()  # it reports a problem of its own, or has crashed
    SILENT = auto()
    STOPPED = auto()  # also while it stops
    UNREACHABLE = auto()  # its stop is never confirmed, as on a lost machine

    @property
    def is_serving(self) -> bool:
        return self in (NodeState.HEALTHY, NodeState.SHORT)


@dataclass(frozen=True, slots=True)
class NodeHealth:
    """One node's state and recent past.

    Attributes:
        run: as in `ObservedNode`. `has_served` and `silent_seconds` concern only this process.
        is_missing: its cell serves without it.
        missing_seconds: for how long that has been so since the node last served. A suspension keeps the count.
        unhealthy_seconds: for how long it has been short of room, or for how long it has not served.
        may_hold_only_copy: as in `ObservedNode`, from its last response.
        has_just_stopped: it served in the previous observation, and does not run now.
        is_new: a resize has added it, and it has never served.
    """

    node_id: int
    state: NodeState
    run: str = ""
    has_served: bool = False
    is_missing: bool = False
    missing_seconds: float = 0.0
    silent_seconds: float = 0.0
    unhealthy_seconds: float = 0.0
    may_hold_only_copy: bool = False
    has_just_stopped: bool = False
    is_new: bool = False

    @property
    def is_down(self) -> bool:
        return self.state is NodeState.UNREACHABLE or self.missing_seconds >= DOWN_SECONDS

    @property
    def is_hung(self) -> bool:
        limit = HUNG_SECONDS if self.has_served else HUNG_AT_START_SECONDS
        return self.state is NodeState.SILENT and bool(self.run) and self.silent_seconds >= limit


@dataclass(frozen=True, slots=True)
class Health:
    """What a cluster can do now.

    Attributes:
        serves: each cell has a majority that runs its partitions, even if these reject new work.
        is_short: all serving nodes of a cell reject new work.
        is_cut_off: clients cannot connect, although the cluster serves.
        nodes: the desired nodes, by id.
    """

    serves: bool = False
    is_short: bool = False
    is_cut_off: bool = False
    nodes: tuple[NodeHealth, ...] = ()

    @property
    def answers_clients(self) -> bool:
        """Whether clients reach all partitions."""
        return self.serves and not self.is_cut_off

    @property
    def is_whole(self) -> bool:
        """Whether it serves, and every node is healthy."""
        return self.serves and not self.is_short and all(node.state is NodeState.HEALTHY for node in self.nodes)

    @property
    def can_spare_node(self) -> bool:
        """Whether it serves with every node, so that one of them can restart."""
        return self.serves and not self.missing_nodes

    @property
    def missing_nodes(self) -> tuple[int, ...]:
        """The nodes without which their cells serve, and those that cannot even be stopped."""
        return tuple(node.node_id for node in self.nodes if node.is_missing or node.state is NodeState.UNREACHABLE)

    @property
    def missing_for_restore(self) -> tuple[int, ...]:
        """The missing nodes, except those that report lost records. They run, and a restore is their cure."""
        cured = {
            node.node_id
            for node in self.nodes
            if node.state is NodeState.FAULTY and node.may_hold_only_copy and node.run
        }
        return tuple(node_id for node_id in self.missing_nodes if node_id not in cured)

    @property
    def down_nodes(self) -> tuple[int, ...]:
        """The nodes that have been missing for longer than a restart takes."""
        return tuple(node.node_id for node in self.nodes if node.is_down)

    def list_nodes(self, state: NodeState) -> tuple[int, ...]:
        """Return the nodes in this state."""
        return tuple(node.node_id for node in self.nodes if node.state is state)

    def while_failing_over(self) -> Health:
        """Return the health of a cluster that counts as serving while its partitions get new leaders."""
        lost = (NodeState.SILENT, NodeState.FAULTY, NodeState.STOPPED)
        nodes = tuple(replace(node, is_missing=node.is_missing or node.state in lost) for node in self.nodes)
        return Health(serves=True, nodes=nodes)

    def to_json(self) -> dict[str, Any]:
        """Return what `from_json` reads."""
        return {**asdict(replace(self, nodes=())), "nodes": [asdict(node) for node in self.nodes]}

    @classmethod
    def from_json(cls, content: Mapping[str, Any]) -> Health:
        """Read a stored value. Raises `LookupError`, `TypeError` or `ValueError` for another release's format."""
        nodes = tuple(NodeHealth(**{**node, "state": NodeState(node["state"])}) for node in content["nodes"])
        return cls(content["serves"], content["is_short"], content["is_cut_off"], nodes)


def describe_missing(node_ids: Collection[int]) -> str:
    """Return a sentence such as "Node 2 is not serving."."""
    verb = "is" if len(node_ids) == 1 else "are"
    return f"{name_nodes(sorted(node_ids)).capitalize()} {verb} not serving."


def assess(
    desired: DesiredCluster, observed: ObservedCluster, previous: Health | None = None, elapsed_seconds: float = 0.0
) -> Health:
    """Return the health after an observation, which was made `elapsed_seconds` after that of `previous`."""
    previous = previous or Health()
    earlier = {node.node_id: node for node in previous.nodes}
    nodes = []
    for node_id in desired.node_ids:
        node = _assess_node(desired, observed, observed.node(node_id))
        if node_id in earlier:
            node = _with_past(node, earlier[node_id], elapsed_seconds)
        elif earlier:
            node = replace(node, is_new=observed.node(node_id) not in observed.nodes)
        elif previous.serves:
            # Releases before 0.5.0 stored no nodes.
            node = replace(node, has_served=True)
        nodes.append(node)
    # A node without replicas counts as unavailable as soon as it rejects new work.
    is_short_without_replicas = (
        desired.size.replication_factor == 1
        and all(node.state.is_serving for node in nodes)
        and any(node.state is NodeState.SHORT for node in nodes)
    )
    serves = (observed.available or is_short_without_replicas) and desired.lifecycle is Lifecycle.RUNNING
    is_short = bool(observed.shortage) or is_short_without_replicas
    return Health(serves, is_short, bool(observed.client_failure), tuple(nodes))


def _assess_node(desired: DesiredCluster, observed: ObservedCluster, node: ObservedNode) -> NodeHealth:
    state = _state_of(node, observed)
    cell = cell_of(desired.size, node.node_id)
    cell_serves = cell in observed.serving_cells or (observed.available and cell in desired.cells_with_data)
    is_coming = desired.is_resizing and node not in observed.nodes
    return NodeHealth(
        node.node_id,
        state,
        run=node.run,
        # While Flowplane cannot reach the management port, a later silence there would prove nothing.
        has_served=state.is_serving and not observed.management_failure,
        is_missing=cell_serves and not state.is_serving and not is_coming,
        may_hold_only_copy=node.may_hold_only_copy,
    )


def _state_of(node: ObservedNode, observed: ObservedCluster) -> NodeState:
    if node.stopping:
        return NodeState.UNREACHABLE if node.is_unreachable else NodeState.STOPPED
    if node.healthy or node.is_short:
        return NodeState.HEALTHY if node.healthy else NodeState.SHORT
    if node.responds:
        return NodeState.FAULTY if node.has_fault else NodeState.WAITING
    if not node.run and any(found.node_id == node.node_id for found in observed.exits):
        return NodeState.FAULTY
    return NodeState.SILENT if node.running else NodeState.STOPPED


def _with_past(node: NodeHealth, before: NodeHealth, elapsed_seconds: float) -> NodeHealth:
    """Add the time between two observations to each count whose state both of them show."""
    if node.run == before.run:
        node = replace(node, has_served=node.has_served or before.has_served)
    if node.run == before.run and node.state is NodeState.SILENT:
        node = replace(node, may_hold_only_copy=node.may_hold_only_copy or before.may_hold_only_copy)
        if before.state is NodeState.SILENT:
            node = replace(node, silent_seconds=before.silent_seconds + elapsed_seconds)
    if not node.state.is_serving:
        added_seconds = elapsed_seconds if node.is_missing and before.is_missing else 0.0
        node = replace(node, missing_seconds=before.missing_seconds + added_seconds)
        node = replace(node, has_just_stopped=before.state.is_serving and not node.run, is_new=before.is_new)
    is_unhealthy_as_before = node.state.is_serving == before.state.is_serving and {
        NodeState.HEALTHY,
        NodeState.STOPPED,
    }.isdisjoint((node.state, before.state))
    if is_unhealthy_as_before:
        node = replace(node, unhealthy_seconds=before.unhealthy_seconds + elapsed_seconds)
    return node
