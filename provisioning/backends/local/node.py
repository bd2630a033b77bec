"""The node of an engine: what it is started with, and what it says of itself."""

from __future__ import annotations

import json
import os
import socket
from collections.abc import Mapping
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

from provisioning.backends.local.layout import ClusterFolder, Ports, RegionFolder
from provisioning.backends.local.tls import KeyPairFiles
from provisioning.spec import DesiredCluster

MANAGEMENT_SOCKET = "management.sock"
# A node answers within milliseconds, also under load.
ANSWER_SECONDS = 2.0
SERVING = "serving"


def environment(
    desired: DesiredCluster, cluster: ClusterFolder, region: RegionFolder, ports: Ports, address: str
) -> dict[str, str]:
    """Return the whole environment of a node. Its working directory is the data folder."""
    files = KeyPairFiles(cluster.tls)
    settings = {
        "DATA": cluster.data,
        "LISTEN": f"127.0.0.1:{ports.grpc}",
        "ADVERTISE": f"{address}:{ports.grpc}",
        # A socket's path may have 107 characters, so it is named from the working directory.
        "MANAGEMENT": f"unix:{MANAGEMENT_SOCKET}",
        "TLS_CERTIFICATE": files.chain,
        "TLS_KEY": files.key,
        "TOKEN_KEYS": region.keys,
        "AUDIENCE": desired.audience,
    }
    return {"LANG": "C.UTF-8", **{f"FLOWPLANE_ENGINE_{name}": str(value) for name, value in settings.items()}}


def ask_status(data: Path) -> Mapping[str, Any] | None:
    """Return a running node's codes and numbers, None when it does not answer."""
    try:
        with closing(_Connection(data)) as connection:
            connection.request("GET", "/status")
            answer = json.loads(connection.getresponse().read())
    except (OSError, HTTPException, ValueError):
        return None
    return answer if isinstance(answer, dict) else None


class _Connection(HTTPConnection):
    """HTTP over the socket in a node's data folder."""

    def __init__(self, data: Path) -> None:
        super().__init__("localhost", timeout=ANSWER_SECONDS)
        self._data = data

    def connect(self) -> None:
        """Reach the socket through an open folder: its own path may be too long."""
        folder = os.open(self._data, os.O_PATH | os.O_DIRECTORY)
        try:
            self.sock = socket.socket(socket.AF_UNIX)
            self.sock.settimeout(ANSWER_SECONDS)
            self.sock.connect(f"/proc/self/fd/{folder}/{MANAGEMENT_SOCKET}")
        finally:
            os.close(folder)
