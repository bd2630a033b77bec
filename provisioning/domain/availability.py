"""Tell an outage from the short pauses that belong to a failover or to a planned restart. Pure."""

from __future__ import annotations

from datetime import timedelta

from provisioning.domain.cells import list_cells, log_nodes_of
from provisioning.domain.spec import DesiredSize, ObservedCluster

# The other nodes take over a stopped node's partitions within this time. Clients' retries cover it.
MAX_FAILOVER = timedelta(seconds=10)
# An operation may restart a cluster that was serving. A longer pause than this is an outage like any other.
MAX_PLANNED_PAUSE = timedelta(minutes=1)
# While clients wait for a change, a known fault that lasts for this long ends it. The timeouts are for slow progress.
MAX_KNOWN_FAULT = timedelta(seconds=10)


def can_fail_over(size: DesiredSize, observed: ObservedCluster, cells_with_data: int = 1) -> bool:
    """Return whether a cluster that was just seen not to serve has all it needs to serve again in a moment."""
    if size.replication_factor == 1 or observed.frozen_for or observed.damage or observed.data_loss:
        return False
    if any(node.has_fault for node in observed.nodes):
        return False
    if observed.client_failure and all(node.healthy for node in observed.nodes):
        # No node has left, so the failed connection did not go to such a node.
        return False
    return all(
        sum(observed.node(node_id).responds for node_id in log_nodes_of(size, cell)) > size.replication_factor // 2
        for cell in list_cells(size)[:cells_with_data]
    )
