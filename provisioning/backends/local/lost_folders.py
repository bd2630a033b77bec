"""Describe a lost majority from a cluster's folders. No node is started on a missing folder, so none can report it."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime

from provisioning.backends.local.files import tail
from provisioning.backends.local.layout import ClusterFolder, NodeFolder
from provisioning.backends.local.record import has_cell_data
from provisioning.domain.cells import cell_of, list_cells, log_nodes_of
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import DesiredCluster


def list_used_cells(cluster: ClusterFolder, desired: DesiredCluster) -> list[int]:
    """Return the cells that must have their folders. An added cell takes work without waiting for Flowplane."""
    return [it for it in list_cells(desired.size) if it in desired.cells_with_data or cluster.cell_marker(it).exists()]


def find_lost_folders(cluster: ClusterFolder, desired: DesiredCluster, cell: int) -> DataLoss | None:
    """Return what is left if most of a cell's nodes with a log server lack their data folder, or else None."""
    size = desired.size
    log_nodes = log_nodes_of(size, cell)
    if not cluster.was_launched or has_cell_data(cluster, log_nodes):
        return None
    nodes = [node for node in cluster.nodes() if cell_of(size, node.node_id) == cell]
    survivors = [node for node in nodes if node.has_data and _has_joined(node)]
    if not survivors and _can_continue_empty(cluster, desired, cell):
        # The engine lets the last node stand in for a survivor.
        return DataLoss(tuple(log_nodes), (max(log_nodes),), lacks_folders=True, cell=cell, is_outdated=True)
    if len(log_nodes) == 1:
        return None
    record_times = []
    for node in survivors:
        if not node.has_log_files:
            continue
        with suppress(OSError, ValueError, OverflowError):
            record_times.append(datetime.fromtimestamp(int(tail(node.complete_until)) / 1000, UTC))
    return DataLoss(
        empty_nodes=tuple(node_id for node_id in log_nodes if cluster.node(node_id) not in survivors),
        surviving_nodes=tuple(node.node_id for node in survivors),
        complete_until=max(record_times, default=None),
        lacks_folders=True,
        cell=cell,
    )


def _can_continue_empty(cluster: ClusterFolder, desired: DesiredCluster, cell: int) -> bool:
    """Return whether another cell can tell which keys a cell without any data has given out."""
    if not supports(desired.release.version, Feature.EMPTY_CELL_CONTINUATION) or cell not in desired.cells_with_data:
        return False
    return any(has_cell_data(cluster, log_nodes_of(desired.size, other)) for other in desired.cells_with_data)


def _has_joined(node: NodeFolder) -> bool:
    """Return whether a node has received any of the cluster's data. One that a resize has just added has not."""
    has_snapshot = any(node.data.glob("snapshots/**/*.snapshot"))
    return has_snapshot or node.has_log_files or node.complete_until.exists() or node.keeps_previous
