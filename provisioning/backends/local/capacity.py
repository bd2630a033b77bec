"""Check that the machine has memory, disk and ports for another engine. A start checks under the capacity lock."""

from __future__ import annotations

import os
import shutil
import socket
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path
from uuid import UUID

from provisioning.backends.local.files import read_json
from provisioning.backends.local.layout import PORTS_PER_ENGINE, ClusterFolder, PortBlock, RegionFolder
from provisioning.backends.local.memory import read_available_mib
from provisioning.backends.local.process import BYTES_PER_MIB, ProcessId
from provisioning.backends.local.settings import LocalSettings
from provisioning.errors import NoCapacity, PortTaken, RegionUnreachable
from provisioning.spec import DesiredCluster, is_managed

LOOPBACK = "127.0.0.1"
# Always kept free, because a full disk affects more than one engine.
DISK_WATERMARK_MIB = 512
# An engine has a few hundred data files. Files beyond the limit are not counted, which keeps more disk free.
MAX_COUNTED_FILES = 5000
BLOCK_BYTES = 512


def check_capacity(
    desired: DesiredCluster, cluster: ClusterFolder, region: RegionFolder, settings: LocalSettings
) -> PortBlock:
    """Return the cluster's ports if its engine fits on the machine. Reserves and writes nothing.

    Raises:
        NoCapacity: there is not enough memory or disk, or no free block of ports.
        PortTaken: another program uses one of the cluster's ports.
    """
    _require_memory(desired.size.memory_mib, region, settings.memory_budget_mib)
    _require_disk(desired.size.disk_mib, cluster, region)
    assigned = read_ports(cluster.ports)
    if assigned is None:
        return _find_ports(region, settings.ports)
    _require_free(assigned)
    return assigned


def check_capacity_for_move(desired: DesiredCluster, region: RegionFolder, settings: LocalSettings) -> None:
    """Raise `NoCapacity` unless the new engine fits after the former engine's reservations are released."""
    former = region.original(desired.cluster_id).path
    freed_mib = sum(mib for mib, _ in _memory_reservations(region, within=former))
    _require_memory(desired.size.memory_mib, region, settings.memory_budget_mib, freed_mib=freed_mib)
    _require_disk(desired.size.disk_mib, region.successor(desired.cluster_id), region)


def read_ports(path: Path) -> PortBlock | None:
    """Return the ports that a cluster keeps for its lifetime, or None if none are assigned yet."""
    first = read_json(path).get("first")
    return None if first is None else PortBlock(int(first))


def _require_memory(needed_mib: int, region: RegionFolder, budget_mib: int | None, *, freed_mib: int = 0) -> None:
    reserved = list(_memory_reservations(region))
    if budget_mib is None:
        free_mib = read_available_mib() - sum(max(0, mib - process.resident_mib()) for mib, process in reserved)
    else:
        free_mib = budget_mib - sum(mib for mib, _ in reserved)
    free_mib += freed_mib
    if free_mib < needed_mib:
        raise NoCapacity(
            f"Not enough memory: this engine needs {needed_mib} MiB and the region has {max(0, free_mib)} MiB free. "
            "Suspend or delete another cluster, or give the region more memory.",
            resource="memory",
            needed_mib=needed_mib,
            free_mib=max(0, free_mib),
        )


def _memory_reservations(region: RegionFolder, *, within: Path | None = None) -> Iterator[tuple[int, ProcessId]]:
    """Yield the reserved MiB and the id of each running process, in the whole region or `within` one folder."""
    for path in region.state_files("engine.json"):
        # One damaged record must not block the other clusters.
        with suppress(RegionUnreachable):
            record = read_json(path)
            process = ProcessId.from_record(record)
            if process is not None and process.is_alive() and path.is_relative_to(within or region.path):
                yield int(record["memory_mib"]), process


def _require_disk(disk_mib: int, cluster: ClusterFolder, region: RegionFolder) -> None:
    needed_mib = _unused_mib(disk_mib, cluster.data) + DISK_WATERMARK_MIB
    reserved_mib = sum(_disk_reservations(region, exclude=cluster.cluster_id))
    free_mib = shutil.disk_usage(region.engines).free // BYTES_PER_MIB
    if free_mib < needed_mib + reserved_mib:
        raise NoCapacity(
            f"Not enough disk space: this engine needs {needed_mib} MiB, including {DISK_WATERMARK_MIB} MiB that "
            f"always stay free. Another {reserved_mib} MiB are reserved for other engines but not used yet. The "
            f"region has {free_mib} MiB free. Free some space on the region's disk, or delete another cluster.",
            resource="disk",
            needed_mib=needed_mib,
            promised_mib=reserved_mib,
            free_mib=free_mib,
        )


def _disk_reservations(region: RegionFolder, *, exclude: UUID) -> Iterator[int]:
    """Yield the reserved but unused disk MiB of every other engine, running or not."""
    own_paths = {folder.path for folder in region.folders(exclude)}
    for path in region.state_files("ports.json"):
        # One damaged file must not block the other clusters.
        with suppress(RegionUnreachable):
            if own_paths.isdisjoint(path.parents) and not _is_stopped_former_engine(path.with_name("engine.json")):
                yield _unused_mib(int(read_json(path).get("disk_mib", 0)), path.parent / "data")


def _is_stopped_former_engine(path: Path) -> bool:
    """Return whether the record belongs to a stopped former engine, whose data never grows again."""
    with suppress(RegionUnreachable):
        record = read_json(path)
        process = ProcessId.from_record(record)
        return process is not None and not is_managed(str(record.get("release", ""))) and not process.is_alive()
    return False


def _unused_mib(reserved_mib: int, data: Path) -> int:
    return max(0, reserved_mib - used_mib(data))


def used_mib(folder: Path) -> int:
    """Return the folder's disk usage. Tolerates files that a running engine deletes during the scan."""
    used_bytes = 0
    for path in islice(_files_below(folder), MAX_COUNTED_FILES):
        with suppress(FileNotFoundError):
            used_bytes += path.lstat().st_blocks * BLOCK_BYTES
    return used_bytes // BYTES_PER_MIB


def _files_below(folder: Path) -> Iterator[Path]:
    for parent, _, names in os.walk(folder):
        yield from (Path(parent, name) for name in names)


def _find_ports(region: RegionFolder, allowed: range) -> PortBlock:
    taken = {ports.first for path in region.state_files("ports.json") if (ports := read_ports(path)) is not None}
    for first in range(allowed.start, allowed.stop - PORTS_PER_ENGINE + 1, PORTS_PER_ENGINE):
        ports = PortBlock(first)
        if first not in taken and _taken_port(ports) is None:
            return ports
    raise NoCapacity(
        f"Not enough ports: the region's range {allowed.start}-{allowed.stop - 1} has no {PORTS_PER_ENGINE} "
        "consecutive free ports. Delete another cluster, or set FLOWPLANE_ENGINE_PORTS to a larger range.",
        resource="ports",
    )


def _require_free(ports: PortBlock) -> None:
    taken = _taken_port(ports)
    if taken is not None:
        raise PortTaken(
            f"Port {taken} belongs to this cluster but is used by another program. The engine keeps the port because "
            "clients rely on it. Stop the other program, and the engine starts automatically.",
            port=taken,
        )


def _taken_port(ports: PortBlock) -> int | None:
    """Return the first port of the block that cannot be bound, or None if all are free."""
    return next((port for port in ports.all if not _can_bind(port)), None)


def _can_bind(port: int) -> bool:
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
        # Otherwise lingering connections of an engine that just exited would look like a listener.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((LOOPBACK, port))
        except OSError:
            return False
    return True
