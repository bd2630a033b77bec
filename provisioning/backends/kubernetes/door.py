"""A node's management interface, through the API server: no network policy opens it to anybody."""

from __future__ import annotations

from dataclasses import dataclass

from common.errors import Temporary
from provisioning.backends.engine.door import Answer, Limits
from provisioning.backends.kubernetes.api import Api
from provisioning.backends.kubernetes.names import ENGINE_POD, MANAGEMENT_PORT


@dataclass(frozen=True, slots=True)
class ProxyDoor:
    """A `Door` to the node in a namespace. With `must_answer`, its silence raises `Temporary`."""

    api: Api
    namespace: str
    must_answer: bool = False

    def ask(self, method: str, path: str, *, limits: Limits) -> Answer | None:
        """See `Door`."""
        answer = self.api.ask_pod(self.namespace, ENGINE_POD, MANAGEMENT_PORT, method, path, limits)
        if answer is None and self.must_answer:
            raise Temporary("The engine does not answer.")
        return answer
