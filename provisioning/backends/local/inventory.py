"""Find all cluster resources in a region, even if their database rows or state files are gone."""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from uuid import UUID

from provisioning.backends.base import FoundCluster
from provisioning.backends.engine.names import parse_id
from provisioning.backends.local import fence
from provisioning.backends.local.capacity import MAX_COUNTED_FILES, used_mib
from provisioning.backends.local.layout import ClusterFolder, RegionFolder
from provisioning.backends.local.ports import read_ports
from provisioning.backends.local.process import find_all_holders
from provisioning.backends.local.record import read_manifest
from provisioning.errors import RegionUnreachable


@dataclass(slots=True)
class _FoundResources:
    """The resources found for one cluster."""

    descriptions: list[str] = field(default_factory=list)
    since: float | None = None

    def add(self, description: str, since: float | None = None) -> None:
        self.descriptions.append(description)
        if since is not None:
            self.since = since if self.since is None else min(self.since, since)


def take_inventory(region: RegionFolder) -> Iterator[FoundCluster]:
    """Yield each cluster that has resources in the region. Scans every accessible process."""
    found: defaultdict[UUID, _FoundResources] = defaultdict(_FoundResources)
    _find_folders(region, found)
    _find_processes(region, found)
    for cluster_id, parts in sorted(found.items()):
        cluster = region.cluster(cluster_id)
        since = datetime.fromtimestamp(parts.since, UTC) if parts.since is not None else None
        manifest = read_manifest(cluster) or read_manifest(region.original(cluster_id))
        yield FoundCluster(cluster_id, manifest, tuple(parts.descriptions), since, fence.highest_token(cluster))


def describe_resources(region: RegionFolder, cluster_id: UUID) -> Iterator[str]:
    """Yield a customer-facing description of each resource of a cluster. Scans every accessible process."""
    cluster = region.cluster(cluster_id)
    for folder in region.folders(cluster_id):
        if folder.path.is_dir():
            yield f"Folder {folder.path.relative_to(region.path)}, {used_mib(folder.path)} MiB"
    for ports in _ports_of(cluster):
        yield f"Ports {ports.start} to {ports.stop - 1}"
    yield from sorted(f"Process {pid}, {_name_of(pid)}" for pid in _pids(region)[cluster_id])


def _ports_of(cluster: ClusterFolder) -> list[range]:
    with suppress(RegionUnreachable):
        if (ports := read_ports(cluster.ports)) is not None:
            return [block.all for block in ports.blocks]
    return []


def _find_folders(region: RegionFolder, found: defaultdict[UUID, _FoundResources]) -> None:
    for cluster in region.clusters():
        for folder in region.folders(cluster.cluster_id):
            if os.path.lexists(folder.path):
                _describe_folder(folder.path, "The folder", found[cluster.cluster_id])
        for ports in _ports_of(cluster):
            found[cluster.cluster_id].add(f"The ports {ports.start} to {ports.stop - 1}.")
    for path in region.trash.iterdir():
        cluster_id = parse_id(path.name.split(".")[0])
        if cluster_id is not None:
            _describe_folder(path, "A folder being deleted,", found[cluster_id])


def _describe_folder(path: Path, label: str, parts: _FoundResources) -> None:
    parts.add(f"{label} {path}, {used_mib(path)} MiB.", _oldest(path))


def _oldest(folder: Path) -> float | None:
    """Return the oldest modification time of a folder's files. The folder's own time changes with its content."""
    times = []
    for parent, _, names in islice(os.walk(folder), MAX_COUNTED_FILES):
        for name in names:
            with suppress(OSError):
                times.append(Path(parent, name).lstat().st_mtime)
    return min(times, default=None)


def _find_processes(region: RegionFolder, found: defaultdict[UUID, _FoundResources]) -> None:
    for cluster_id, pids in _pids(region).items():
        for pid in sorted(pids):
            found[cluster_id].add(f"The process {pid}, {_name_of(pid)}.", _started_at(pid))


def _pids(region: RegionFolder) -> defaultdict[UUID, set[int]]:
    """Find each cluster's processes by working directory and held locks, since records or folders may be gone."""
    pids: defaultdict[UUID, set[int]] = defaultdict(set)
    for pid, cluster_id in _pids_by_cwd(region):
        pids[cluster_id].add(pid)
    for lock, holders in find_all_holders(region.locks.glob("*.lock")).items():
        owner = parse_id(lock.name.split(".")[0])
        if owner is not None:
            pids[owner] |= {holder.pid for holder in holders}
    return pids


def _pids_by_cwd(region: RegionFolder) -> Iterator[tuple[int, UUID]]:
    """Yield the processes whose working directory is in a cluster's folder, even a deleted one."""
    for entry in Path("/proc").iterdir():
        if not entry.name.isdigit():
            continue
        with suppress(OSError, ValueError):
            cwd = (entry / "cwd").readlink()
            for root in (region.engines.resolve(), region.trash.resolve()):
                if cwd.is_relative_to(root) and cwd != root:
                    cluster_id = parse_id(cwd.relative_to(root).parts[0].split(".")[0].split(" ")[0])
                    if cluster_id is not None:
                        yield int(entry.name), cluster_id


def _name_of(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/comm").read_text().strip()
    except OSError:
        return "already exited"


def _started_at(pid: int) -> float | None:
    """Return a process's start time, taken from its /proc entry."""
    try:
        return Path(f"/proc/{pid}").stat().st_mtime
    except OSError:
        return None
