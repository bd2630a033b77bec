"""Former engines on this machine. Nothing here writes into their folders.

Earlier Flowplane releases used this layout in `engines/<cluster id>/`:

- `engine.json`, `ports.json`, `data/`: the first node
- `broker-N/`: the same for each additional node
- `entrance/`: the proxy in front of several nodes, which listens on the client port

Each process holds a lock `guards/<cluster id>*.lock`; so does a restore program, which has no record.
"""

from __future__ import annotations

import signal
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from uuid import UUID

from provisioning.backends.local import fence, stopping
from provisioning.backends.local.files import read_json, translate_os_errors, write_json
from provisioning.backends.local.layout import ClusterFolder, RegionFolder
from provisioning.backends.local.ports import read_ports
from provisioning.backends.local.process import ProcessId, find_all_holders
from provisioning.backends.local.record import is_unmanaged
from provisioning.domain.former import FormerEngine
from provisioning.domain.spec import STOP_GRACE_SECONDS
from provisioning.errors import RegionUnreachable


@dataclass(frozen=True, slots=True)
class LocalFormerEngines:
    """Implements `FormerEngines`. `require_region` raises if the region's disk is missing."""

    region: RegionFolder
    require_region: Callable[[], None]

    @translate_os_errors()
    def observe(self, cluster_id: UUID) -> FormerEngine:
        """See `FormerEngines`. Reads a few small files."""
        self.require_region()
        folder = self.region.original(cluster_id)
        has_successor = any(node.has_data for node in self.region.successor(cluster_id).nodes())
        if not is_unmanaged(folder):
            return FormerEngine(has_successor=has_successor)
        processes, is_complete = _read_processes(folder)
        is_running = bool(processes or (not is_complete and self._find_lock_holders(cluster_id)))
        return FormerEngine(is_running, (f"Folder {folder.path}",), has_successor)

    @translate_os_errors()
    def stop(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        """See `FormerEngines`. Kills the processes once `STOP_GRACE_SECONDS` have passed since the first call."""
        self.require_region()
        folder = self.region.original(cluster_id)
        with fence.acquire(folder, fencing_token):
            if _has_managed_engine(folder):
                return True
            if processes := self._find_processes(folder):
                is_overdue = _stopping_seconds(folder) >= STOP_GRACE_SECONDS
                for process in processes:
                    process.signal(signal.SIGKILL if is_overdue else signal.SIGTERM)
                return False
            self._hand_over_port(folder)
            _stopping_file(folder).unlink(missing_ok=True)
        return True

    @translate_os_errors()
    def delete_data(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        """See `FormerEngines`."""
        self.require_region()
        folder = self.region.original(cluster_id)
        with fence.acquire(folder, fencing_token):
            if _has_managed_engine(folder):
                return True
            if self._find_processes(folder):
                return False
            stopping.remove_cluster(folder, self.region)
        return True

    def kill_extra_processes(self, cluster_id: UUID) -> None:
        """Kill additional nodes, the proxy and the restore program. The caller holds the fence for a deletion."""
        folder = self.region.original(cluster_id)
        for lock in self._locks(cluster_id):
            if lock != folder.node(0).lock:
                stopping.kill_lock_holders(lock)
                lock.unlink()
        _stopping_file(folder).unlink(missing_ok=True)

    def _hand_over_port(self, folder: ClusterFolder) -> None:
        """Create the new engine's folder and reserve the existing client port for it."""
        successor = self.region.successor(folder.cluster_id)
        if successor.was_launched or read_ports(successor.ports) is not None:
            return
        successor.path.mkdir(mode=0o750, exist_ok=True)
        # A cluster that was resized to one node no longer used its proxy.
        proxy = read_ports(folder.path / "entrance" / folder.ports.name) if any(folder.path.glob("broker-*")) else None
        if (ports := proxy or read_ports(folder.ports)) is not None:
            write_json(successor.ports, {"first": ports.grpc}, is_durable=True)

    def _find_processes(self, folder: ClusterFolder) -> set[ProcessId]:
        return _read_processes(folder)[0] | self._find_lock_holders(folder.cluster_id)

    def _find_lock_holders(self, cluster_id: UUID) -> set[ProcessId]:
        """Return the holders of the former engine's locks. Scans every process on the machine."""
        return {holder for holders in find_all_holders(self._locks(cluster_id)).values() for holder in holders}

    def _locks(self, cluster_id: UUID) -> set[Path]:
        """Return the locks that a former engine may hold. Only the first node's has the same name in both engines."""
        original, successor = self.region.folders(cluster_id)
        managed = {node.lock for node in (*original.known_nodes()[1:], *successor.known_nodes())}
        return set(self.region.locks.glob(f"{cluster_id}*.lock")) - managed


def _has_managed_engine(folder: ClusterFolder) -> bool:
    return folder.path.exists() and not is_unmanaged(folder)


def _read_processes(folder: ClusterFolder) -> tuple[set[ProcessId], bool]:
    """Return the recorded processes that are running, and whether every record could be read."""
    directories = (folder.path, folder.path / "entrance", *folder.path.glob("broker-*"))
    processes, is_complete = set(), True
    for directory in directories:
        try:
            process = ProcessId.from_record(read_json(directory / folder.node(0).record.name))
        except RegionUnreachable:
            is_complete = False
            continue
        if process is not None and process.is_alive():
            processes.add(process)
    return processes, is_complete


def _stopping_file(folder: ClusterFolder) -> Path:
    return folder.locks / f"{folder.cluster_id}.stopping"


def _stopping_seconds(folder: ClusterFolder) -> float:
    """Return the seconds since the first stop request. The first call records the time."""
    since = read_json(_stopping_file(folder)).get("at")
    if since is None:
        write_json(_stopping_file(folder), {"at": time.monotonic()})
        return 0.0
    return time.monotonic() - float(since)
