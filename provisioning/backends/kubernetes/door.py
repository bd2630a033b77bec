"""Reach a node's management interface through the API server, because no network policy allows direct access."""

from __future__ import annotations

from dataclasses import dataclass

from common.errors import Temporary
from provisioning.backends.engine.door import Answer, Limits
from provisioning.backends.kubernetes.api import Api
from provisioning.backends.kubernetes.names import ENGINE_POD, MANAGEMENT_PORT


@dataclass(frozen=True, slots=True)
class ProxyDoor:
    """A `NodeClient` for the node in a namespace. With `must_respond`, a missing response raises `Temporary`."""

    api: Api
    namespace: str
    must_answer: bool = False

    def ask(self, method: str, path: str, *, limits: Limits) -> Answer | None:
        """See `NodeClient`."""
        response = self.api.ask_pod(self.namespace, ENGINE_POD, MANAGEMENT_PORT, method, path, limits)
        if response is None and self.must_answer:
            raise Temporary("The engine is not responding.")
        return response
