"""Describe a lost majority from a cluster's folders. No node is started on a missing folder, so none can report it."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime

from provisioning.backends.local.files import tail
from provisioning.backends.local.layout import ClusterFolder
from provisioning.backends.local.record import has_cluster_data
from provisioning.domain.data_loss import DataLoss


def find_lost_folders(cluster: ClusterFolder, replicas: int) -> DataLoss | None:
    """Return what is left if most nodes with a log server lack their data folder, or else None."""
    if replicas == 1 or not cluster.was_launched or has_cluster_data(cluster, replicas):
        return None
    survivors = [node for node in cluster.nodes() if node.has_data]
    record_times = []
    for node in survivors:
        if not node.has_log_files:
            continue
        with suppress(OSError, ValueError, OverflowError):
            record_times.append(datetime.fromtimestamp(int(tail(node.complete_until)) / 1000, UTC))
    return DataLoss(
        empty_nodes=tuple(node_id for node_id in range(replicas) if not cluster.node(node_id).has_data),
        surviving_nodes=tuple(node.node_id for node in survivors),
        complete_until=max(record_times, default=None),
        lacks_folders=True,
    )
