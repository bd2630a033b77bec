"""Which nodes run, and in which order they restart for a change. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from provisioning.domain.cells import cell_of, log_nodes_of
from provisioning.domain.health import Health, NodeState
from provisioning.domain.revocations import needs_restart_to_revoke
from provisioning.domain.spec import STOP_GRACE_SECONDS, DesiredCluster, ObservedCluster, ObservedNode


def list_due_nodes(desired: DesiredCluster, observed: ObservedCluster) -> list[ObservedNode]:
    """Return the nodes that should run now.

    A new cell starts once the running cells have restarted and know of it. Before that, it would get its share of the
    clients without being able to pass their calls on.
    """
    nodes = [observed.node(node_id) for node_id in desired.node_ids]
    earlier = [node for node in nodes if not desired.is_in_new_cell(node.node_id)]
    if not observed.running or all(
        node.digest == desired.digest and (node.healthy or node.has_caught_up) for node in earlier
    ):
        return nodes
    return [node for node in nodes if node in earlier or node in observed.nodes]


def list_outdated(desired: DesiredCluster, nodes: list[ObservedNode]) -> list[ObservedNode]:
    """Return those of these nodes that run with other settings or other data than desired."""
    return [node for node in list_reachable(nodes) if node.digest != desired.digest or not node.has_desired_data]


def needs_full_restart(desired: DesiredCluster, observed: ObservedCluster) -> bool:
    """Return whether all nodes must stop before any restarts: they have no replicas, or cannot run side by side."""
    # Nodes that are still to be retired count too, because they take part in the cluster while they run.
    running = list_reachable(observed.nodes)
    if any(not node.has_desired_data for node in running):
        return True
    outdated = [node for node in running if node.digest != desired.digest]
    if not outdated:
        return False
    other_releases = {node.release for node in outdated} - {desired.release.version}
    is_single = desired.size.replication_factor == 1 or any(node.is_single for node in outdated)
    return is_single or not other_releases <= set(desired.release.rolls_from)


def list_to_stop_together(desired: DesiredCluster, observed: ObservedCluster) -> list[ObservedNode]:
    """Return the nodes that stop now for a full restart.

    None starts again until all have stopped, so the other cells keep serving while a node is overdue.
    """
    running = list_reachable(observed.nodes)
    overdue = [node for node in running if node.stopping and node.stopping_seconds >= STOP_GRACE_SECONDS]
    return overdue if overdue and desired.size.cells > 1 else running


def next_to_replace(desired: DesiredCluster, observed: ObservedCluster) -> ObservedNode | None:
    """Return the next node of a rolling restart in a cluster that serves, or None to wait."""
    return _choose(desired, observed, list_due_nodes(desired, observed)) if observed.available else None


def next_in_intact_cell(desired: DesiredCluster, observed: ObservedCluster) -> ObservedNode | None:
    """Return a node that may be replaced whatever the other cells wait for, or None.

    Each cell has its own majority, so a rollback, a revocation or a repair need not wait for another cell. A change
    that can be rolled back does wait, because it may be what has broken that cell.
    """
    if desired.size.cells == 1 or desired.may_roll_back or desired.is_stalled or needs_full_restart(desired, observed):
        return None
    nodes = list_due_nodes(desired, observed)
    if any(_is_about_to_restart(desired, observed, node) for node in nodes):
        return None
    cells = sorted(observed.serving_cells)
    by_cell = ([node for node in nodes if cell_of(desired.size, node.node_id) == cell] for cell in cells)
    chosen = [node for members in by_cell if (node := _choose(desired, observed, members)) and not node.stopping]
    if not chosen:
        return None
    return next((node for node in chosen if not node.healthy), chosen[-1])


def _is_about_to_restart(desired: DesiredCluster, observed: ObservedCluster, node: ObservedNode) -> bool:
    """Return whether a node's stop or start is likely to end soon. One in a cell that is down may never succeed."""
    if node.stopping:
        return node.stopping_seconds < STOP_GRACE_SECONDS
    return not node.running and cell_of(desired.size, node.node_id) in observed.serving_cells - desired.delayed_cells


def _choose(desired: DesiredCluster, observed: ObservedCluster, nodes: list[ObservedNode]) -> ObservedNode | None:
    """Return the one of these nodes that restarts next. Their cells must be serving.

    Nodes restart from the highest id down, and only while all are healthy, so the others keep every partition
    available. A cell's only unhealthy node goes first: it is not serving anyway, and the change may fix it. That needs
    the others to serve every partition. Otherwise the node may hold records that the log has lost.
    """
    outdated = list_outdated(desired, nodes)
    unhealthy = _list_obstacles(desired, observed, nodes)
    if not unhealthy:
        return outdated[-1] if outdated else None
    counts = Counter(cell_of(desired.size, node.node_id) for node in unhealthy)
    alone = (node for node in unhealthy if counts[cell_of(desired.size, node.node_id)] == 1)
    return next((node for node in alone if node in outdated), None)


def find_hung(desired: DesiredCluster, observed: ObservedCluster, health: Health) -> int | None:
    """Return a hung node whose restart loses nothing, or None.

    Each acknowledged record is on a majority of its cell's disks, so any majority has them all. Unless a majority of
    the disks is known to be there, the node's memory may hold the only copy of some records.
    """
    for hung in (node for node in health.nodes if node.is_hung):
        members = [health.nodes[it] for it in log_nodes_of(desired.size, cell_of(desired.size, hung.node_id))]
        if any(node.may_hold_only_copy for node in (hung, *members)):
            continue
        # A process that has never served or responded may run on an empty disk.
        silent = [node for node in members if node.state is NodeState.SILENT and (node.has_served or node is hung)]
        with_disk = [*silent, *(node for node in members if observed.node(node.node_id).responds)]
        if hung.is_missing or len(with_disk) > len(members) // 2:
            return hung.node_id
    return None


def find_failed_start(desired: DesiredCluster, observed: ObservedCluster) -> int | None:
    """Return a node that waits for a change, and that its region's earlier settings have kept from starting, or None.

    Its cell may lack a majority for that very reason. Without a change, its replacement is a repair of drift.
    """
    outdated = list_outdated(desired, list_due_nodes(desired, observed))
    return max((node.node_id for node in outdated if node.has_failed_start), default=None)


def next_to_revoke(desired: DesiredCluster, observed: ObservedCluster, health: Health) -> int | None:
    """Return a node that must restart to end leaked tokens, even if its cell then pauses, or None.

    A change that can be rolled back goes first, because it may be what keeps a node down.
    """
    if not desired.is_revoking or desired.may_roll_back or desired.is_stalled:
        return None
    if not health.serves or not all(node.state.is_serving or node.is_down for node in health.nodes):
        return None
    nodes = (node for node in observed.nodes if node.responds and needs_restart_to_revoke(desired, node))
    return max((node.node_id for node in nodes), default=None)


def list_reachable(nodes: Iterable[ObservedNode]) -> list[ObservedNode]:
    """Return those of these nodes that run, except those whose stop will not end."""
    return [node for node in nodes if node.running and not node.is_unreachable]


def _list_obstacles(
    desired: DesiredCluster, observed: ObservedCluster, nodes: list[ObservedNode]
) -> list[ObservedNode]:
    """Return those of these nodes that hold up a rolling restart.

    All nodes store the same data, so they run short of memory or disk together. They still form a majority, and may
    restart for a resize that cures them, or for one that takes a cancelled resize back. Any other change waits, because
    such a node may not start again. A size with more partitions never has less memory or disk.
    """
    is_growing = desired.gains_room or 0 < observed.open_partitions < desired.size.partitions
    may_be_short = is_growing or (desired.is_resizing and desired.succeeds_with_majority)
    return [node for node in nodes if not (node.healthy or (may_be_short and node.is_short))]
