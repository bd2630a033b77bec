"""The observed state of a cluster's node: from its record, its process and its status."""

from __future__ import annotations

from dataclasses import replace

from provisioning.backends.local.layout import ClusterFolder
from provisioning.backends.local.record import EngineRecord
from provisioning.backends.local.status import NodeStatus, find_status
from provisioning.spec import Endpoint, ObservedBroker, ObservedCluster


def observe_node(cluster: ClusterFolder, address: str) -> ObservedCluster:
    """Return what the node tells about its cluster. Clients reach this machine under `address`.

    Raises:
        RegionUnreachable: the node's record is damaged.
    """
    record = EngineRecord.read(cluster)
    if record is None:
        return ObservedCluster()
    node = ObservedBroker(0, digest=record.digest, release=record.release)
    known = ObservedCluster(endpoint=Endpoint(f"{address}:{record.ports.grpc}"), restarts=record.starts)
    if not record.is_running():
        return replace(
            known, brokers=(node,), last_exit=record.explain_end(cluster), damage=record.explain_damage(cluster)
        )
    stopping_seconds = record.stopping_seconds(cluster)
    is_stopping = stopping_seconds is not None
    status, age_seconds = (NodeStatus.STOPPING, 0.0) if is_stopping else find_status(cluster, record.identity)
    is_healthy = status is NodeStatus.SERVING
    node = replace(
        node,
        running=True,
        stopping=is_stopping,
        stopping_seconds=stopping_seconds or 0.0,
        answers=status not in {NodeStatus.NO_ANSWER, NodeStatus.STOPPING},
        healthy=is_healthy,
    )
    return replace(
        known,
        brokers=(node,),
        available=is_healthy,
        healthy_partitions=int(is_healthy),
        waits_for=status.sentence,
        age_seconds=age_seconds,
        last_exit=record.last_exit,
    )
