"""Whether the machine has room for one more engine: memory, disk and ports. Asked under the admission lock."""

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
from provisioning.backends.local.layout import PORTS_PER_ENGINE, ClusterFolder, Ports, RegionFolder
from provisioning.backends.local.memory import read_available_mib
from provisioning.backends.local.process import BYTES_PER_MIB, Identity
from provisioning.backends.local.settings import LocalSettings
from provisioning.errors import NoCapacity, PortTaken, RegionUnreachable
from provisioning.spec import DesiredCluster, is_managed

LOOPBACK = "127.0.0.1"
# What is always left free besides: a full disk hurts more than one engine.
DISK_WATERMARK_MIB = 512
# An engine's data is some hundred files. What lies beyond is not counted, so more disk is kept free than needed.
MAX_COUNTED_FILES = 5000
BLOCK_BYTES = 512


def admit(desired: DesiredCluster, cluster: ClusterFolder, region: RegionFolder, settings: LocalSettings) -> Ports:
    """Return the cluster's ports when there is room for its engine; reserves nothing, leaves nothing behind.

    Raises:
        NoCapacity: memory, disk or a free block of ports is missing.
        PortTaken: a port that is this cluster's own is used by another program.
    """
    _require_memory(desired.size.memory_mib, region, settings.memory_budget_mib)
    _require_disk(desired.size.disk_mib, cluster, region)
    own = read_ports(cluster.ports)
    if own is None:
        return _find_ports(region, settings.ports)
    _require_free(own)
    return own


def require_room_for_move(desired: DesiredCluster, region: RegionFolder, settings: LocalSettings) -> None:
    """Raise `NoCapacity` unless the new engine fits once the cluster's former engine has given up its reservations."""
    former = region.original(desired.cluster_id).path
    freed_mib = sum(mib for mib, _ in _reservations(region, within=former))
    _require_memory(desired.size.memory_mib, region, settings.memory_budget_mib, freed_mib=freed_mib)
    _require_disk(desired.size.disk_mib, region.successor(desired.cluster_id), region)


def read_ports(note: Path) -> Ports | None:
    """Return the block a cluster keeps for its life, None before it has one."""
    first = read_json(note).get("first")
    return None if first is None else Ports(int(first))


def _require_memory(needed_mib: int, region: RegionFolder, budget_mib: int | None, *, freed_mib: int = 0) -> None:
    reserved = list(_reservations(region))
    if budget_mib is None:
        free_mib = read_available_mib() - sum(max(0, mib - used.resident_mib()) for mib, used in reserved)
    else:
        free_mib = budget_mib - sum(mib for mib, _ in reserved)
    free_mib += freed_mib
    if free_mib < needed_mib:
        raise NoCapacity(
            f"Memory is short: this engine needs {needed_mib} MiB and the region has {max(0, free_mib)} MiB free. "
            "Suspend or delete another cluster, or give the region more memory.",
            resource="memory",
            needed_mib=needed_mib,
            free_mib=max(0, free_mib),
        )


def _reservations(region: RegionFolder, *, within: Path | None = None) -> Iterator[tuple[int, Identity]]:
    """Yield what each running process was promised, of the whole region or `within` one folder."""
    for note in region.notes("engine.json"):
        # One damaged record must not hold up all the other clusters.
        with suppress(RegionUnreachable):
            record = read_json(note)
            identity = Identity.from_record(record)
            if identity is not None and identity.is_alive() and note.is_relative_to(within or region.path):
                yield int(record["memory_mib"]), identity


def _require_disk(disk_mib: int, cluster: ClusterFolder, region: RegionFolder) -> None:
    needed_mib = _unused_mib(disk_mib, cluster.data) + DISK_WATERMARK_MIB
    promised_mib = sum(_promises(region, besides=cluster.cluster_id))
    free_mib = shutil.disk_usage(region.engines).free // BYTES_PER_MIB
    if free_mib < needed_mib + promised_mib:
        raise NoCapacity(
            f"Disk is short: this engine needs {needed_mib} MiB (of which {DISK_WATERMARK_MIB} always stay free) and "
            f"{promised_mib} MiB are promised to the region's other engines, which do not use them yet; the region has "
            f"{free_mib} MiB free. Free some space on the region's disk, or delete another cluster.",
            resource="disk",
            needed_mib=needed_mib,
            promised_mib=promised_mib,
            free_mib=free_mib,
        )


def _promises(region: RegionFolder, *, besides: UUID) -> Iterator[int]:
    """Yield what each other engine, running or not, was promised and does not use yet."""
    own = {folder.path for folder in region.folders(besides)}
    for note in region.notes("ports.json"):
        # One damaged note must not hold up all the other clusters.
        with suppress(RegionUnreachable):
            if own.isdisjoint(note.parents) and not _has_ended_for_good(note.with_name("engine.json")):
                yield _unused_mib(int(read_json(note).get("disk_mib", 0)), note.parent / "data")


def _has_ended_for_good(note: Path) -> bool:
    """Whether this is the record of a former engine that does not run: its data never grows again."""
    with suppress(RegionUnreachable):
        record = read_json(note)
        identity = Identity.from_record(record)
        return identity is not None and not is_managed(str(record.get("release", ""))) and not identity.is_alive()
    return False


def _unused_mib(promised_mib: int, data: Path) -> int:
    return max(0, promised_mib - used_mib(data))


def used_mib(folder: Path) -> int:
    """Return what the folder takes on disk, now: a running engine's files come and go meanwhile."""
    used_bytes = 0
    for path in islice(_files_below(folder), MAX_COUNTED_FILES):
        with suppress(FileNotFoundError):
            used_bytes += path.lstat().st_blocks * BLOCK_BYTES
    return used_bytes // BYTES_PER_MIB


def _files_below(folder: Path) -> Iterator[Path]:
    for parent, _, names in os.walk(folder):
        yield from (Path(parent, name) for name in names)


def _find_ports(region: RegionFolder, allowed: range) -> Ports:
    taken = {ports.first for note in region.notes("ports.json") if (ports := read_ports(note)) is not None}
    for first in range(allowed.start, allowed.stop - PORTS_PER_ENGINE + 1, PORTS_PER_ENGINE):
        ports = Ports(first)
        if first not in taken and _taken_port(ports) is None:
            return ports
    raise NoCapacity(
        f"Ports are short: the region's range {allowed.start}-{allowed.stop - 1} has no {PORTS_PER_ENGINE} free ports "
        "in a row left. Delete another cluster, or set FLOWPLANE_ENGINE_PORTS to a larger range.",
        resource="ports",
    )


def _require_free(ports: Ports) -> None:
    taken = _taken_port(ports)
    if taken is not None:
        raise PortTaken(
            f"Port {taken} belongs to this cluster and is used by another program. Its clients know that address, so "
            "the engine keeps it and starts as soon as the port is free: end the other program.",
            port=taken,
        )


def _taken_port(ports: Ports) -> int | None:
    """Return a port of the block that cannot be listened on now, None when all can."""
    return next((port for port in ports.all if not _can_bind(port)), None)


def _can_bind(port: int) -> bool:
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
        # Else connections of an engine that has just ended would look like a listener.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((LOOPBACK, port))
        except OSError:
            return False
    return True
