"""The observed state of a cluster's node: from its record, its process and its status."""

from __future__ import annotations

from dataclasses import replace

from provisioning.backends.engine.node import DAMAGE_MESSAGE, DAMAGED_EXIT, NodeStatus, explain_failed_restore
from provisioning.backends.local.client import node_of
from provisioning.backends.local.layout import ClusterFolder
from provisioning.backends.local.record import EngineRecord, read_exit_status
from provisioning.backends.local.status import find_status
from provisioning.spec import DesiredCluster, Endpoint, ObservedCluster, ObservedNode, TaskState

DATA_MISSING = (
    "The folder with this cluster's data is missing, and Flowplane does not start an engine on an empty one. An "
    "operator can mount its disk again or put the folder back. Otherwise restore a backup into this cluster, or "
    "delete it."
)


def observe_node(desired: DesiredCluster, cluster: ClusterFolder, address: str) -> ObservedCluster:
    """Return the cluster's observed state. Clients reach this machine at `address`.

    Raises:
        RegionUnreachable: the node's record is damaged.
    """
    record = EngineRecord.read(cluster)
    if record is None:
        return ObservedCluster()
    node = ObservedNode(0, digest=record.digest, release=record.release, has_desired_data=record.has_data(desired.data))
    observed = ObservedCluster(
        nodes=(node,),
        endpoint=Endpoint(f"{address}:{record.ports.grpc}"),
        restarts=record.starts,
        keeps_previous=cluster.keeps_previous,
    )
    if not record.is_running():
        return _add_exit(observed, desired, cluster, record)
    return _add_transfers(_add_status(observed, cluster, record), desired, cluster)


def _add_exit(
    observed: ObservedCluster, desired: DesiredCluster, cluster: ClusterFolder, record: EngineRecord
) -> ObservedCluster:
    # A failure with other data or another release does not predict the next start.
    is_current = record.has_data(desired.data) and record.release == desired.release.version
    status = read_exit_status(cluster) if is_current else 0
    failure = explain_failed_restore(status)
    return replace(
        observed,
        last_exit=record.describe_exit(cluster),
        damage=DAMAGE_MESSAGE if status == DAMAGED_EXIT else "",
        data=TaskState.FAILED if failure else TaskState.DONE,
        data_detail=failure,
    )


def _add_transfers(observed: ObservedCluster, desired: DesiredCluster, cluster: ClusterFolder) -> ObservedCluster:
    """Add the progress of the desired restore or backup, if there is one."""
    if observed.node(0).stopping:
        return observed
    if not observed.node(0).has_desired_data:
        state, detail = node_of(cluster).restore_state(desired.data, is_serving=observed.node(0).responds)
        return replace(observed, data=state, data_detail=detail)
    if desired.backup is not None:
        state, detail = node_of(cluster).backup_state(desired.backup)
        return replace(observed, backup=state, backup_detail=detail)
    return observed


def _add_status(observed: ObservedCluster, cluster: ClusterFolder, record: EngineRecord) -> ObservedCluster:
    stopping_seconds = record.stopping_seconds(cluster)
    is_stopping = stopping_seconds is not None
    status, age_seconds = (NodeStatus.STOPPING, 0.0) if is_stopping else find_status(cluster, record.process)
    # A node keeps writing to its open files after they have been deleted.
    is_lost = not is_stopping and not cluster.data_marker.exists()
    is_healthy = status is NodeStatus.SERVING and not is_lost
    node = replace(
        observed.node(0),
        running=True,
        stopping=is_stopping,
        stopping_seconds=stopping_seconds or 0.0,
        responds=status not in {NodeStatus.NO_RESPONSE, NodeStatus.STOPPING},
        healthy=is_healthy,
    )
    return replace(
        observed,
        nodes=(node,),
        available=is_healthy,
        healthy_partitions=int(is_healthy),
        waits_for=DATA_MISSING if is_lost else status.message,
        age_seconds=age_seconds,
        last_exit=record.last_exit,
    )
