"""A client for a local node's management interface, which is a Unix socket in its data folder."""

from __future__ import annotations

import os
import socket
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from provisioning.backends.engine.client import NodeResponse, RequestTimeouts
from provisioning.backends.engine.node import Node
from provisioning.backends.local.layout import NodeFolder

# The longest response is the usage, with two lists of up to 10,000 hours.
MAX_RESPONSE_BYTES = 1024 * 1024


def node_of(folder: NodeFolder) -> Node:
    """Return a folder's node, whether it runs or not."""
    return Node(_SocketClient(folder.management_socket))


@dataclass(frozen=True, slots=True)
class _SocketClient:
    path: Path

    def request(self, method: str, path: str, *, timeouts: RequestTimeouts) -> NodeResponse | None:
        try:
            with closing(_UnixConnection(self.path, timeouts.read)) as connection:
                connection.request(method, f"/{path}")
                response = connection.getresponse()
                content = response.read(MAX_RESPONSE_BYTES)
                # With a size, `read` accepts a body that ends before its announced length.
                if response.length and len(content) < MAX_RESPONSE_BYTES:
                    return None
                return NodeResponse(response.status, content)
        except OSError, HTTPException:
            return None


class _UnixConnection(HTTPConnection):
    """HTTP over a Unix socket."""

    def __init__(self, path: Path, seconds: float) -> None:
        super().__init__("localhost", timeout=seconds)
        self._path = path

    def connect(self) -> None:
        """Connect through a descriptor of the folder, because the full path may exceed the 107-byte limit."""
        folder = os.open(self._path.parent, os.O_PATH | os.O_DIRECTORY)
        try:
            self.sock = socket.socket(socket.AF_UNIX)
            self.sock.settimeout(self.timeout)
            self.sock.connect(f"/proc/self/fd/{folder}/{self._path.name}")
        finally:
            os.close(folder)
