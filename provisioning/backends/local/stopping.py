"""Stop a cluster's processes and delete its files."""

from __future__ import annotations

import fcntl
import signal
import time
from contextlib import suppress
from pathlib import Path

from provisioning.backends.local.files import open_lock, remove
from provisioning.backends.local.layout import ClusterFolder, NodeFolder, RegionFolder
from provisioning.backends.local.process import ProcessId, find_holders
from provisioning.backends.local.record import EngineRecord, find_running
from provisioning.domain.spec import STOP_GRACE_SECONDS
from provisioning.errors import RegionUnreachable

# A killed process is gone within milliseconds unless the disk hangs.
KILL_WAIT_SECONDS = 5.0
# Killing a lock holder may leave behind a child that inherited the lock.
MAX_KILLS = 5


def request_stop(node: NodeFolder) -> None:
    """Send SIGTERM to a node, or SIGKILL once `STOP_GRACE_SECONDS` have passed since the first call."""
    record = find_running(node)
    if record is None:
        return
    seconds = record.stopping_seconds(node)
    if seconds is None:
        record.mark_stopping(node)
        record.process.signal(signal.SIGTERM)
    elif seconds >= STOP_GRACE_SECONDS:
        record.process.signal(signal.SIGKILL)


def kill_cluster(cluster: ClusterFolder) -> None:
    """Kill all processes of a cluster, including unrecorded ones: deletion must work in any state.

    Raises:
        RegionUnreachable: a process did not exit.
    """
    for node in cluster.known_nodes():
        kill_node(node)


def kill_node(node: NodeFolder) -> None:
    """Kill a node and its log server, with or without a record. Raises like `kill_cluster`."""
    with suppress(RegionUnreachable):
        record = EngineRecord.read(node)
        if record is not None:
            _kill(record.process)
    if node.lock.exists():
        kill_lock_holders(node.lock)


def retire_node(node: NodeFolder) -> None:
    """Request a stop of a node other than the first, or delete its folder once it has exited.

    The node is observed until its folder is gone, so the next call finishes an interrupted deletion.
    """
    if find_running(node) is not None:
        request_stop(node)
        return
    kill_node(node)
    remove(node.retired_data)
    # A node that is wanted again must not find half of its data.
    with suppress(FileNotFoundError):
        node.data.rename(node.retired_data)
    remove(node.path)


def kill_lock_holders(lock: Path) -> None:
    """Kill the processes that hold a lock until it is free."""
    with open_lock(lock) as descriptor:
        for _ in range(MAX_KILLS):
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                for holder in find_holders(lock):
                    _kill(holder)
            else:
                return
    raise RegionUnreachable("The engine's processes did not exit after being killed.", internal=str(lock))


def _kill(process: ProcessId) -> None:
    process.signal(signal.SIGKILL)
    if not process.wait(KILL_WAIT_SECONDS):
        raise RegionUnreachable("The engine did not exit after being killed.", internal=f"pid {process.pid}")


def remove_cluster(cluster: ClusterFolder, region: RegionFolder) -> None:
    """Delete the files of a cluster whose processes have exited, except the fence and the lock.

    The folder is moved to the trash first, so it disappears atomically. After an interruption the cluster is still
    observed to exist, so the next call finishes the deletion.

    Design: docs/design/regions.md#local-engines
    """
    if cluster.path.exists() or cluster.path.is_symlink():
        cluster.path.rename(region.trash / f"{cluster.cluster_id}.{time.monotonic_ns()}")
    for path in region.trash_of(cluster.cluster_id):
        remove(path)
