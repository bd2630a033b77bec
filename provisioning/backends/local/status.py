"""A node's status: asked from its management interface, kept by the watch, and put into sentences."""

from __future__ import annotations

import json
import os
import socket
import time
from contextlib import closing, suppress
from enum import StrEnum
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from provisioning.backends.local.files import read_json, write_json
from provisioning.backends.local.layout import ClusterFolder
from provisioning.backends.local.process import Identity
from provisioning.errors import RegionUnreachable

# A node answers within milliseconds, also under load.
ANSWER_SECONDS = 2.0
MAX_ANSWER_BYTES = 64 * 1024
# For so long the status that the watch has saved stands in for a request.
FRESH_SECONDS = 5.0


class NodeStatus(StrEnum):
    """All that the control plane takes from a node's answer. No text of the node's own gets any further."""

    SERVING = "serving"
    STARTING = "starting"
    STOPPING = "stopping"
    DISK_LOW = "disk_low"
    DISK_FULL = "disk_full"
    MEMORY_LOW = "memory_low"
    MEMORY_FULL = "memory_full"
    LOG_SERVER_FAILED = "log_server_failed"
    NO_ANSWER = "no_answer"
    UNKNOWN = "unknown"

    @property
    def sentence(self) -> str:
        """Say why the node is not healthy; "" when it is."""
        return _SENTENCES[self]


_SENTENCES = {
    NodeStatus.SERVING: "",
    NodeStatus.STARTING: "The engine is reading its data.",
    NodeStatus.STOPPING: "The engine is stopping.",
    NodeStatus.DISK_LOW: (
        "The engine's disk is nearly full. Running instances go on, but it takes no new instances, messages or "
        "deployments until an operator frees space."
    ),
    NodeStatus.DISK_FULL: "The engine's disk is full. Nothing is lost, and it goes on when an operator frees space.",
    NodeStatus.MEMORY_LOW: (
        "The engine's memory is nearly full, so it takes no new instances, messages or deployments. Complete or cancel "
        "instances, or choose a larger size."
    ),
    NodeStatus.MEMORY_FULL: (
        "The engine's memory is full, so nothing new begins and timers wait. Complete or cancel instances, or choose a "
        "larger size."
    ),
    NodeStatus.LOG_SERVER_FAILED: "The engine cannot write its log, so it takes no commands. It keeps trying.",
    NodeStatus.NO_ANSWER: "The engine's process runs, and does not answer yet.",
    NodeStatus.UNKNOWN: "The engine reports a problem that this release of Flowplane does not know.",
}


def ask_status(cluster: ClusterFolder) -> NodeStatus:
    """Ask a cluster's running node."""
    try:
        with closing(_Connection(cluster.management_socket)) as connection:
            connection.request("GET", "/status")
            answer = json.loads(connection.getresponse().read(MAX_ANSWER_BYTES))
        return NodeStatus(answer["reason"] or answer["state"])
    except (OSError, HTTPException):
        return NodeStatus.NO_ANSWER
    except (ValueError, LookupError, TypeError):
        return NodeStatus.UNKNOWN


def save_status(cluster: ClusterFolder, process: Identity, status: NodeStatus) -> None:
    """Keep what a process has just answered."""
    # The cluster may be deleted, or its disk full. Observers then ask the node themselves.
    try:
        write_json(cluster.status, {**process.to_record(), "status": status, "at": time.monotonic()})
    except OSError:
        with suppress(OSError):
            cluster.status.unlink()


def find_status(cluster: ClusterFolder, process: Identity) -> tuple[NodeStatus, float]:
    """Return a running node's status with its age in seconds: the saved one if it is fresh, or else a new one."""
    with suppress(RegionUnreachable, LookupError, ValueError, TypeError):
        saved = read_json(cluster.status)
        age_seconds = time.monotonic() - saved["at"]
        if Identity.from_record(saved) == process and age_seconds < FRESH_SECONDS:
            return NodeStatus(saved["status"]), age_seconds
    return ask_status(cluster), 0.0


class _Connection(HTTPConnection):
    """HTTP over a Unix socket."""

    def __init__(self, path: Path) -> None:
        super().__init__("localhost", timeout=ANSWER_SECONDS)
        self._path = path

    def connect(self) -> None:
        """Reach the socket through its open folder: its own path may have more than the 107 bytes allowed."""
        folder = os.open(self._path.parent, os.O_PATH | os.O_DIRECTORY)
        try:
            self.sock = socket.socket(socket.AF_UNIX)
            self.sock.settimeout(ANSWER_SECONDS)
            self.sock.connect(f"/proc/self/fd/{folder}/{self._path.name}")
        finally:
            os.close(folder)
