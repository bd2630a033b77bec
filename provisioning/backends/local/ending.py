"""End the processes of a cluster, and remove what is theirs."""

from __future__ import annotations

import fcntl
import signal
import time
from contextlib import suppress
from pathlib import Path

from provisioning.backends.local.files import open_lock, remove
from provisioning.backends.local.layout import ClusterFolder, RegionFolder
from provisioning.backends.local.process import Identity, find_holders
from provisioning.backends.local.record import EngineRecord, running
from provisioning.errors import RegionUnreachable
from provisioning.spec import STOP_GRACE_SECONDS

# A killed process is gone within milliseconds unless the disk hangs.
KILL_WAIT_SECONDS = 5.0
# Killing one holder of a lock may leave another that it had begun.
MAX_KILLS = 5


def ask_to_stop(cluster: ClusterFolder) -> None:
    """Ask a cluster's engine to stop; by force from `STOP_GRACE_SECONDS` after the first call on."""
    record = running(cluster)
    if record is None:
        return
    seconds = record.stopping_seconds(cluster)
    if seconds is None:
        record.note_stopping(cluster)
        record.identity.signal(signal.SIGTERM)
    elif seconds >= STOP_GRACE_SECONDS:
        record.identity.signal(signal.SIGKILL)


def end_by_force(cluster: ClusterFolder) -> None:
    """End all processes of a cluster, known from its record or not: deleting must work in any state.

    Raises:
        RegionUnreachable: one would not end.
    """
    with suppress(RegionUnreachable):
        record = EngineRecord.read(cluster)
        if record is not None:
            _kill(record.identity)
    if cluster.lock.exists():
        free_lock(cluster.lock)


def free_lock(lock: Path) -> None:
    """Kill whoever holds a lock, until nobody does."""
    with open_lock(lock) as descriptor:
        for _ in range(MAX_KILLS):
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                for holder in find_holders(lock):
                    _kill(holder)
            else:
                return
    raise RegionUnreachable("The engine's processes do not end although they were killed.", internal=str(lock))


def _kill(process: Identity) -> None:
    process.signal(signal.SIGKILL)
    if not process.wait(KILL_WAIT_SECONDS):
        raise RegionUnreachable("The engine does not end although it was killed.", internal=f"pid {process.pid}")


def remove_cluster(cluster: ClusterFolder, region: RegionFolder) -> None:
    """Remove all of a cluster, whose processes have ended; the fence and the lock stay (docs/adr/0004).

    Gone at once for everybody else, however long the removal takes. One that was cut off is finished by the next call,
    for until then the cluster is observed to exist.
    """
    if cluster.path.exists() or cluster.path.is_symlink():
        cluster.path.rename(region.trash / f"{cluster.cluster_id}.{time.monotonic_ns()}")
    for left in region.trash_of(cluster.cluster_id):
        remove(left)
