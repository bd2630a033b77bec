"""The topology and the health of the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.gateway.calls.cluster import ClusterCalls
from flowplane_engine.node.gateway.protocol import gateway
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_REST, Spread

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRequest

route = make_router(FIRST_REST, spread=Spread.OWN_CELL)


@route("GET", "/topology", scopes=(Scope.CREDENTIAL,))
async def _describe_topology(request: RestRequest) -> dict[str, Any]:
    topology = await ClusterCalls(request.topology).describe_topology(gateway.TopologyRequest())
    return {
        "brokers": list(map(_describe_node, topology.brokers)),
        "clusterId": None,
        "clusterSize": topology.clusterSize,
        "partitionsCount": topology.partitionsCount,
        "replicationFactor": topology.replicationFactor,
        "gatewayVersion": topology.gatewayVersion,
        "lastCompletedChangeId": "-1",
    }


def _describe_node(node: gateway.BrokerInfo) -> dict[str, Any]:
    partitions = [
        {
            "partitionId": partition.partitionId,
            "role": gateway.Partition.PartitionBrokerRole.Name(partition.role).lower(),
            "health": gateway.Partition.PartitionBrokerHealth.Name(partition.health).lower(),
            "state": "active",
        }
        for partition in node.partitions
    ]
    return {
        "nodeId": node.nodeId,
        "brokerId": str(node.nodeId),
        "host": node.host,
        "port": node.port,
        "partitions": partitions,
        "version": node.version,
    }


@route("GET", "/status", is_public=True)
async def _check_health(request: RestRequest) -> None:
    if not request.topology.is_ready:
        raise Unavailable("The node is not ready.")
