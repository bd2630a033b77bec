"""The client protocol for a node's management interface. Each backend provides the transport."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any, Protocol


@dataclass(frozen=True, slots=True)
class RequestTimeouts:
    """Timeouts for one request, in seconds."""

    connect: float
    read: float


@dataclass(frozen=True, slots=True)
class NodeResponse:
    """A node's HTTP response."""

    status: int
    body: bytes = b""
    is_replay: bool = False

    @property
    def content(self) -> Any:
        """The body parsed as JSON, or None if it is not JSON."""
        try:
            return json.loads(self.body)
        except ValueError:
            return None


class NodeClient(Protocol):
    """Sends requests to one node."""

    def request(self, method: str, path: str, *, timeouts: RequestTimeouts) -> NodeResponse | None:
        """Send a request to `path`, given without a leading slash. Return None if the node does not respond."""
