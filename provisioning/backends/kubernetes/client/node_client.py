"""Reach a node's management interface through the API server, because no network policy allows direct access."""

from __future__ import annotations

from dataclasses import dataclass

from common.errors import Temporary
from provisioning.backends.engine.client import NodeResponse, RequestTimeouts
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.objects.names import MANAGEMENT_PORT, pod_of


@dataclass(frozen=True, slots=True)
class PodProxyClient:
    """A `NodeClient` for one node in a namespace. With `must_respond`, a missing response raises `Temporary`."""

    api: Api
    namespace: str
    node_id: int
    cell: int
    must_respond: bool = False

    def request(self, method: str, path: str, *, timeouts: RequestTimeouts) -> NodeResponse | None:
        """See `NodeClient`."""
        pod = pod_of(self.node_id, self.cell)
        response = self.api.request_pod(self.namespace, pod, MANAGEMENT_PORT, method, path, timeouts)
        if response is None and self.must_respond:
            raise Temporary("The engine is not responding.")
        return response
