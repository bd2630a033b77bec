"""A cache of each node's status. The watch process writes it, so observers need not query the node."""

from __future__ import annotations

import time
from contextlib import suppress

from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.local.client import node_of
from provisioning.backends.local.files import read_json, write_json
from provisioning.backends.local.layout import ClusterFolder
from provisioning.backends.local.process import ProcessId
from provisioning.errors import RegionUnreachable

# How long a saved status is used instead of a request.
FRESH_SECONDS = 5.0


def save_status(cluster: ClusterFolder, process: ProcessId, status: NodeStatus) -> None:
    """Save the status that a process has just reported."""
    # The cluster may be deleted, or its disk full. Observers then query the node themselves.
    try:
        write_json(cluster.status, {**process.to_record(), "status": status, "at": time.monotonic()})
    except OSError:
        with suppress(OSError):
            cluster.status.unlink()


def find_status(cluster: ClusterFolder, process: ProcessId) -> tuple[NodeStatus, float]:
    """Return a running node's status with its age in seconds: the saved one if it is fresh, or else a new one."""
    with suppress(RegionUnreachable, LookupError, ValueError, TypeError):
        saved = read_json(cluster.status)
        age_seconds = time.monotonic() - saved["at"]
        if ProcessId.from_record(saved) == process and age_seconds < FRESH_SECONDS:
            return NodeStatus(saved["status"]), age_seconds
    return node_of(cluster).status(), 0.0
