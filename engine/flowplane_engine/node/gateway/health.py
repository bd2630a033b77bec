"""The standard health service of gRPC."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from flowplane_engine.node.gateway.protocol import GATEWAY_SERVICE, health
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator

    from flowplane_engine.node.gateway.calls.cluster import Topology

HEALTH_CHECK_SECONDS = 0.5
# Health watchers need no token, so they must not crowd out authenticated clients.
MAX_HEALTH_WATCHERS = 100


class HealthCalls:
    """The calls of the health service."""

    def __init__(self, topology: Topology) -> None:
        self._topology = topology
        self._health_watchers = 0

    def check_health(self, request: health.HealthCheckRequest) -> Reply[health.HealthCheckResponse]:
        """Report whether the node accepts commands."""
        status = self._find_health(request.service)
        if status == health.HealthCheckResponse.SERVICE_UNKNOWN:
            raise Refused(f"There is no service {request.service!r}.", RpcStatus.NOT_FOUND)
        return Reply(None, health.HealthCheckResponse(status=status))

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
