"""What the handler of a route works with."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, TypeAlias, TypeVar

from flowplane_engine.rest.bodies import Body, read_body

if TYPE_CHECKING:
    from flowplane_engine.gateway.cluster import Topology
    from flowplane_engine.gateway.handlers import Handlers

_Body = TypeVar("_Body", bound=Body)


@dataclass(frozen=True, slots=True)
class RestRequest:
    """A request, and the node that answers it. `key` is the one in its path, if any."""

    key: int
    content_type: str
    content: bytes
    handlers: Handlers
    topology: Topology

    def read(self, kind: type[_Body]) -> _Body:
        """Return the JSON body. Raises `RpcError`."""
        return read_body(self.content, kind)

    def call(self, name: str, message: Any) -> Any:
        """Make a call of the gateway, and return its awaitable response or its stream."""
        return self.handlers[name](message)


# A handler returns a response, or what is to be sent as JSON, or None for no content.
RestHandler: TypeAlias = Callable[[RestRequest], Awaitable[Any]]
# By method and path below /v2, as in "POST /jobs/{key}/failure".
RestRoutes: TypeAlias = dict[str, RestHandler]
