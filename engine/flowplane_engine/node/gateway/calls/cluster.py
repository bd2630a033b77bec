"""The topology call and the standard health service."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Protocol

from flowplane_engine.node.gateway.protocol import GATEWAY_SERVICE, gateway, health
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.storage.layout import FIRST_CELL

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator

    from flowplane_engine.node.cells.reports import Member
    from flowplane_engine.storage.layout import Layout

# Tools enable their features by this. Each node's `version` is the engine's release.
PROTOCOL_VERSION = "8.8.0"
HEALTH_CHECK_SECONDS = 0.5
# Health watchers need no token, so they must not crowd out authenticated clients.
MAX_HEALTH_WATCHERS = 100


class Topology(Protocol):
    """What a node knows about its cluster. `node.partitions.node.Node` describes the members."""

    @property
    def layout(self) -> Layout: ...
    @property
    def all_members(self) -> list[Member]: ...
    @property
    def is_ready(self) -> bool: ...
    @property
    def postponed_partitions(self) -> set[int]: ...
    def find_any_leader(self, partition: int) -> int | None: ...


class ClusterCalls:
    """The topology and health calls."""

    def __init__(self, topology: Topology) -> None:
        self._topology = topology
        self._health_watchers = 0

    async def describe_topology(self, _: gateway.TopologyRequest) -> gateway.TopologyResponse:
        """Describe the running nodes. Each of them follows the partitions of its cell that it does not lead."""
        layout = self._topology.layout
        nodes = []
        for member in self._topology.all_members:
            partitions = layout.list_partitions(FIRST_CELL + member.node_id // layout.replicas)
            leaders = {partition: self._topology.find_any_leader(partition) for partition in partitions}
            nodes.append(_describe(member, leaders))
        return gateway.TopologyResponse(
            brokers=nodes,
            clusterSize=max(len(nodes), layout.replicas * layout.cells),
            partitionsCount=layout.partitions,
            replicationFactor=layout.replicas,
            gatewayVersion=PROTOCOL_VERSION,
        )

    async def check_health(self, request: health.HealthCheckRequest) -> health.HealthCheckResponse:
        """Report whether the node accepts commands."""
        status = self._find_health(request.service)
        if status == health.HealthCheckResponse.SERVICE_UNKNOWN:
            raise Refused(f"There is no service {request.service!r}.", RpcStatus.NOT_FOUND)
        return health.HealthCheckResponse(status=status)

    async def watch_health(self, request: health.HealthCheckRequest) -> AsyncGenerator[health.HealthCheckResponse]:
        """Report the health now and whenever it changes."""
        if self._health_watchers >= MAX_HEALTH_WATCHERS:
            raise Refused(
                f"{MAX_HEALTH_WATCHERS} clients are already watching. Use Check.", RpcStatus.RESOURCE_EXHAUSTED
            )
        self._health_watchers += 1
        reported = None
        try:
            while True:
                status = self._find_health(request.service)
                if status != reported:
                    yield health.HealthCheckResponse(status=status)
                    reported = status
                await asyncio.sleep(HEALTH_CHECK_SECONDS)
        finally:
            self._health_watchers -= 1

    def _find_health(self, service: str) -> int:
        if service not in ("", GATEWAY_SERVICE.full_name):
            return health.HealthCheckResponse.SERVICE_UNKNOWN
        if self._topology.is_ready:
            return health.HealthCheckResponse.SERVING
        return health.HealthCheckResponse.NOT_SERVING


def _describe(member: Member, leaders: dict[int, int | None]) -> gateway.BrokerInfo:
    partitions = []
    for partition_id, leader in leaders.items():
        partition = gateway.Partition(
            partitionId=partition_id, role=gateway.Partition.FOLLOWER, health=gateway.Partition.HEALTHY
        )
        if leader == member.node_id:
            partition.role = gateway.Partition.LEADER
        if leader is None:
            partition.health = gateway.Partition.UNHEALTHY
        partitions.append(partition)
    return gateway.BrokerInfo(
        nodeId=member.node_id, host=member.host, port=member.port, version=member.version, partitions=partitions
    )
