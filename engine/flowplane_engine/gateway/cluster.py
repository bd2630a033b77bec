"""The topology call and the standard health service."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from flowplane_engine import __version__
from flowplane_engine.gateway.protocol import GATEWAY_SERVICE, gateway, health
from flowplane_engine.rpc import RpcError, RpcStatus

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Callable

    from flowplane_engine.node.partition import Partition

HEALTH_CHECK_SECONDS = 0.5
# Health watchers need no token, so they must not crowd out authenticated clients.
MAX_HEALTH_WATCHERS = 100


class ClusterCalls:
    """The topology and health calls."""

    def __init__(self, partition: Partition, find_address: Callable[[], tuple[str, int]]) -> None:
        self._partition = partition
        self._find_address = find_address
        self._health_watchers = 0

    async def describe_topology(self, _: gateway.TopologyRequest) -> gateway.TopologyResponse:
        """Describe the only node and its partition."""
        is_leading = self._partition.is_leading
        host, port = self._find_address()
        partition = gateway.Partition(
            partitionId=1,
            role=gateway.Partition.LEADER if is_leading else gateway.Partition.FOLLOWER,
            health=gateway.Partition.HEALTHY if is_leading else gateway.Partition.UNHEALTHY,
        )
        return gateway.TopologyResponse(
            brokers=[gateway.BrokerInfo(nodeId=0, host=host, port=port, version=__version__, partitions=[partition])],
            clusterSize=1,
            partitionsCount=1,
            replicationFactor=1,
            gatewayVersion=__version__,
        )

    async def check_health(self, request: health.HealthCheckRequest) -> health.HealthCheckResponse:
        """Report whether the node accepts commands."""
        status = self._find_health(request.service)
        if status == health.HealthCheckResponse.SERVICE_UNKNOWN:
            raise RpcError(RpcStatus.NOT_FOUND, f"There is no service {request.service!r}.")
        return health.HealthCheckResponse(status=status)

    async def watch_health(self, request: health.HealthCheckRequest) -> AsyncGenerator[health.HealthCheckResponse]:
        """Report the health now and whenever it changes."""
        if self._health_watchers >= MAX_HEALTH_WATCHERS:
            raise RpcError(
                RpcStatus.RESOURCE_EXHAUSTED, f"{MAX_HEALTH_WATCHERS} clients are already watching. Use Check."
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

    def _find_health(self, service: str) -> health.HealthCheckResponse.ServingStatus.ValueType:
        if service not in ("", GATEWAY_SERVICE.full_name):
            return health.HealthCheckResponse.SERVICE_UNKNOWN
        if self._partition.is_leading:
            return health.HealthCheckResponse.SERVING
        return health.HealthCheckResponse.NOT_SERVING
