"""The operator's request to continue logs that have lost records."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING

from flowplane_engine.node.management_server import NOT_READY, json_response
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.storage.log.errors import LogUnavailable

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.node.cluster.heartbeats import Heartbeat
    from flowplane_engine.node.cluster.leadership import Leadership
    from flowplane_engine.node.cluster.replica import ClusterReplica


async def salvage_logs(
    replicas: Mapping[int, ClusterReplica], peers: Sequence[Heartbeat], leadership: Leadership
) -> HttpResponse:
    """Continue each log that has lost records from this node's kept state, unless another node's goes further."""
    kept = {replica.id: replica.kept.position for replica in replicas.values() if replica.kept.position is not None}
    if not kept:
        return json_response({"error": "nothing_lost"}, HTTPStatus.CONFLICT)
    salvaged = []
    better = None
    for partition, position in kept.items():
        further = [peer for peer in peers if (peer.replica(partition).kept_position or 0) > position]
        if further:
            better = further[0].node_id
            continue
        try:
            await replicas[partition].kept.salvage(leadership.highest_position(partition), replicas)
        except LogUnavailable, OSError:
            return NOT_READY
        salvaged.append(partition)
    if better is not None:
        content = {"error": "another_node_keeps_more", "node_id": better, "partitions": salvaged}
        return json_response(content, HTTPStatus.CONFLICT)
    return json_response({"partitions": salvaged})
