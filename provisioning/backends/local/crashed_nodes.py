"""Keep a crashed node's memory for its restart, so that no sleeper takes it meanwhile.

A node that may sleep keeps none: after the machine's restart, all sleepers together would not fit.
"""

from __future__ import annotations

from contextlib import suppress

from provisioning.backends.local.files import read_json, write_json
from provisioning.backends.local.layout import ClusterFolder, NodeFolder
from provisioning.backends.local.process import ProcessId
from provisioning.backends.local.record import EngineRecord
from provisioning.backends.local.sleep import may_sleep
from provisioning.domain.releases import is_managed
from provisioning.errors import RegionUnreachable


def awaits_restart(node: NodeFolder) -> bool:
    """Return whether a node has exited by itself, and its cluster has not been stopped since."""
    # One damaged record must not block the other clusters.
    with suppress(RegionUnreachable, OSError):
        record = EngineRecord.read(node)
        if record is None or record.is_running() or record.was_exit_requested(node):
            return False
        return is_managed(record.release) and ProcessId.from_record(read_json(node.released)) != record.process
    return False


def sum_kept_mib(cluster: ClusterFolder) -> int:
    """Return the memory that a cluster's crashed nodes keep."""
    with suppress(RegionUnreachable, OSError, KeyError):
        nodes = [node for node in cluster.nodes() if awaits_restart(node) and not may_sleep(node.data)]
        return sum(int(read_json(node.record)["memory_mib"]) for node in nodes)
    return 0


def release_memory(cluster: ClusterFolder) -> None:
    """Give up that memory, because the cluster is to stay stopped."""
    for node in filter(awaits_restart, cluster.nodes()):
        if record := EngineRecord.read(node):
            write_json(node.released, record.process.to_record())
