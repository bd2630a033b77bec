"""The topology and the health of the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.gateway.calls.cluster import describe_cluster
from flowplane_engine.node.gateway.grpc_messages.topology import DescribedNode
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_REST, Spread
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRequest

route = make_router(FIRST_REST, spread=Spread.OWN_CELL)


@route("GET", "/topology", scopes=(Scope.CREDENTIAL,))
def _describe_topology(request: RestRequest) -> Reply[dict[str, Any]]:
    cluster = describe_cluster(request.topology)
    described = {
        "brokers": list(map(_describe_node, cluster.nodes)),
        "clusterId": None,
        "clusterSize": cluster.cluster_size,
        "partitionsCount": cluster.partitions_count,
        "replicationFactor": cluster.replication_factor,
        "gatewayVersion": cluster.protocol_version,
        "lastCompletedChangeId": "-1",
    }
    return Reply(None, described)


def _describe_node(node: DescribedNode) -> dict[str, Any]:
    partitions = [
        {
            "partitionId": partition.partition_id,
            "role": partition.role.name.lower(),
            "health": partition.health.name.lower(),
            "state": "active",
        }
        for partition in node.partitions
    ]
    return {
        "nodeId": node.node_id,
        "brokerId": str(node.node_id),
        "host": node.host,
        "port": node.port,
        "partitions": partitions,
        "version": node.version,
    }


@route("GET", "/status", is_public=True)
def _check_health(request: RestRequest) -> Reply[None]:
    if not request.topology.is_ready:
        raise Unavailable("The node is not ready.")
    return Reply(None, None)
