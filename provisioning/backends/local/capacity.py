"""Check that the machine has memory, disk and ports for another engine. A start checks under the capacity lock."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import Enum, auto
from itertools import islice
from pathlib import Path
from typing import NamedTuple
from uuid import UUID

from flowplane_shared.sleep import SleepPhase
from provisioning.backends.local.crashed_nodes import awaits_restart, sum_kept_mib
from provisioning.backends.local.files import read_json, write_json
from provisioning.backends.local.layout import NODE_PREFIX, RESERVATION, ClusterFolder, NodeFolder, RegionFolder
from provisioning.backends.local.memory import read_available_mib
from provisioning.backends.local.ports import ClusterPorts, complete_ports, read_ports, require_free
from provisioning.backends.local.process import BYTES_PER_MIB, ProcessId
from provisioning.backends.local.record import find_running, read_manifest
from provisioning.backends.local.settings import LocalSettings
from provisioning.backends.local.sleep import find_phase, is_waiter
from provisioning.domain.operator_notes import with_note
from provisioning.domain.releases import is_managed
from provisioning.domain.sizing import MIB_PER_GIB
from provisioning.domain.spec import DesiredCluster
from provisioning.errors import NoCapacity, RegionUnreachable

# Always kept free, because a full disk affects more than one engine.
DISK_WATERMARK_MIB = 512
# An engine has a few hundred data files. Files beyond the limit are not counted, which keeps more disk free.
MAX_COUNTED_FILES = 5000
BLOCK_BYTES = 512


class _Rank(Enum):
    """Which memory a start may take."""

    NEW = auto()  # it leaves the room that is kept for wakes
    SLEEPER = auto()  # it has crashed, and may take that room
    CRASHED = auto()  # it never sleeps, and may also take the memory that is kept for crashed nodes


class _Reservation(NamedTuple):
    mib: int
    process: ProcessId
    data: Path


def check_capacity(
    desired: DesiredCluster,
    cluster: ClusterFolder,
    starting: Sequence[NodeFolder],
    region: RegionFolder,
    settings: LocalSettings,
) -> ClusterPorts:
    """Return the cluster's ports if all of the starting nodes fit on the machine. Reserves and writes nothing.

    Raises:
        NoCapacity: there is not enough memory or disk, or no free block of ports.
        PortTaken: another program uses one of the cluster's ports.
    """
    # What is reserved is not checked again: the nodes were stopped on that promise.
    needed_mib, held_mib = len(starting) * desired.size.memory_mib, _held_mib(cluster.path, region)
    if needed_mib > held_mib:
        _require_memory(needed_mib, cluster, region, settings, freed_mib=held_mib, rank=_rank_start(desired, starting))
    if desired.disk_mib > _reserved(cluster.path, "disk_mib") or not {*starting} <= _nodes_with_disk(cluster):
        has_disk = {*starting} <= {*cluster.nodes()} and desired.disk_mib <= _disk_per_node(cluster.ports)
        # Desired nodes that are not started yet do not count, or they could block the restart of an existing one.
        _require_disk(desired, {*cluster.nodes(), *starting}, region, is_restart=has_disk and desired.requires_data)
        # A cluster from a lost region can choose no smaller disk. A refused move leaves it where it is.
        is_recovery = desired.placement.number and not desired.placement.prefetch
        needs_more = desired.disk_mib > _disk_per_node(cluster.ports) and not is_recovery
        if needs_more or (desired.is_resizing and not has_disk):
            _require_disk_share(desired, cluster, region, settings)
    ports = complete_ports(read_ports(cluster.ports), desired, settings)
    if any(find_running(node) for node in cluster.nodes()):
        # The running nodes listen on the shared client port and on their own ports.
        require_free(port for node in starting for port in ports.of_node(desired.size, node.node_id))
    else:
        # A move's source keeps the client port until it is frozen.
        needed = {*ports.all} if desired.placement.prefetch else {ports.grpc, *ports.all}
        left_out = set(desired.node_ids).difference(node.node_id for node in starting)
        unused = {port for node_id in left_out for port in ports.of_node(desired.size, node_id)}
        require_free(sorted(needed - unused))
    return ports


def _rank_start(desired: DesiredCluster, starting: Sequence[NodeFolder]) -> _Rank:
    if not all(map(awaits_restart, starting)):
        return _Rank.NEW
    return _Rank.SLEEPER if desired.sleeps_when_unused else _Rank.CRASHED


def reserve(desired: DesiredCluster, cluster: ClusterFolder, region: RegionFolder, settings: LocalSettings) -> None:
    """Hold memory, disk and ports for the desired nodes, and for going back. Needs the capacity lock.

    Raises:
        NoCapacity: the cluster needs more than it has, and the machine lacks that.
        PortTaken: another program uses a port that new replicas or cells will need.
    """
    running = _memory_by_node(cluster)
    wanted = dict.fromkeys(desired.node_ids, desired.size.memory_mib)
    needed_mib = sum(max(running.get(node_id, 0), wanted.get(node_id, 0)) for node_id in {*running, *wanted})
    own_mib = sum(running.values()) + _held_mib(cluster.path, region)
    if needed_mib > own_mib:
        _require_memory(needed_mib, cluster, region, settings, freed_mib=own_mib)
    own_disk_mib = _disk_per_node(cluster.ports)
    nodes = {*cluster.nodes(), *map(cluster.node, desired.node_ids)}
    if desired.disk_mib > own_disk_mib or not nodes <= _nodes_with_disk(cluster):
        _require_disk(desired, nodes, region)
        _require_disk_share(desired, cluster, region, settings)
    _reserve_ports(desired, cluster, settings)
    held = {"memory_mib": max(needed_mib, own_mib), "disk_mib": max(desired.disk_mib, own_disk_mib)}
    write_json(cluster.reservation, held | {"nodes": desired.size.nodes})


def expand_disks(
    desired: DesiredCluster, cluster: ClusterFolder, region: RegionFolder, settings: LocalSettings
) -> None:
    """Raise the disk that is reserved for each of a cluster's nodes. Needs the capacity lock.

    Raises:
        NoCapacity: the machine lacks that space, or it exceeds the organization's share.
    """
    reserved = read_json(cluster.ports)
    if not reserved:
        raise RegionUnreachable("The file with this cluster's ports is missing.", internal=str(cluster.ports))
    if desired.disk_mib > int(reserved.get("disk_mib", 0)):
        # The share comes first, because its refusal tells the team what would fit.
        _require_disk_share(desired, cluster, region, settings)
        _require_disk(desired, map(cluster.node, desired.node_ids), region)
        write_json(cluster.ports, reserved | {"disk_mib": desired.disk_mib}, is_durable=True)


def _reserve_ports(desired: DesiredCluster, cluster: ClusterFolder, settings: LocalSettings) -> None:
    """Give a cluster the further ports that replicas or cells need."""
    if (assigned := read_ports(cluster.ports)) is None:
        return
    ports = complete_ports(assigned, desired, settings)
    if desired.size.cells > 1:
        for node_id in desired.node_ids:
            record = find_running(cluster.node(node_id))
            if record is None and desired.is_in_new_cell(node_id):
                require_free(ports.of_node(desired.size, node_id))
            elif record is not None and record.cells == 1:
                require_free([ports.cell_link(desired.size, node_id)])
    elif ports != assigned:
        require_free(port for port in ports.all if port != ports.grpc)
    if ports != assigned:
        write_json(cluster.ports, read_json(cluster.ports) | ports.to_record(), is_durable=True)


def _nodes_with_disk(cluster: ClusterFolder) -> set[NodeFolder]:
    return {*cluster.nodes(), *map(cluster.node, range(_reserved(cluster.path, "nodes")))}


def _reserved(folder: Path, name: str) -> int:
    # One damaged file must not block the other clusters.
    with suppress(RegionUnreachable):
        return int(read_json(folder / RESERVATION).get(name, 0))
    return 0


def _memory_by_node(cluster: ClusterFolder) -> dict[int, int]:
    return {node.node_id: int(read_json(node.record)["memory_mib"]) for node in cluster.nodes() if find_running(node)}


def _held_mib(folder: Path, region: RegionFolder) -> int:
    """Return the part of a cluster's reserved memory that none of its running nodes accounts for."""
    if not (reserved_mib := _reserved(folder, "memory_mib")):
        return 0
    return max(0, reserved_mib - sum(node.mib for node in _memory_reservations(region, within=folder)))


def _disk_per_node(ports_file: Path) -> int:
    return max(int(read_json(ports_file).get("disk_mib", 0)), _reserved(ports_file.parent, "disk_mib"))


def check_capacity_for_move(desired: DesiredCluster, region: RegionFolder, settings: LocalSettings) -> None:
    """Raise `NoCapacity` unless the new engine fits after the former engine's reservations are released."""
    former, successor = region.folders(desired.cluster_id)
    freed_mib = sum(node.mib for node in _memory_reservations(region, within=former.path))
    needed_mib = desired.size.nodes * desired.size.memory_mib
    _require_memory(needed_mib, successor, region, settings, freed_mib=freed_mib)
    _require_disk(desired, map(successor.node, desired.node_ids), region)
    # The new engine inherits one block of ports. A replicated log needs more.
    if (inherited := read_ports(successor.ports) or read_ports(former.ports)) is not None:
        complete_ports(inherited, desired, settings)


def _require_memory(
    needed_mib: int,
    cluster: ClusterFolder,
    region: RegionFolder,
    settings: LocalSettings,
    *,
    freed_mib: int = 0,
    rank: _Rank = _Rank.NEW,
) -> None:
    awake = []
    asleep_mib = []
    for node in _memory_reservations(region):
        if find_phase(node.data, node.process) is SleepPhase.ASLEEP:
            asleep_mib.append(node.mib)
        elif rank is not _Rank.CRASHED or not is_waiter(node.process):
            # A wake that waits for room goes before other starts, but not before the node whose room it waits for.
            awake.append(node)
    budget_mib = settings.memory_budget_mib
    if budget_mib is None:
        free_mib = read_available_mib() - sum(max(0, node.mib - node.process.resident_mib()) for node in awake)
    else:
        free_mib = budget_mib - sum(node.mib for node in awake)
    if rank is _Rank.NEW:
        # The share of a few sleepers would be too small for any of them to wake.
        free_mib -= max([sum(asleep_mib) * settings.sleeper_percent // 100, *asleep_mib])
    if rank is not _Rank.CRASHED and region.memory_ledger.exists():
        others = (other for other in region.clusters() if other.path != cluster.path)
        free_mib -= sum(max(0, sum_kept_mib(other) - _held_mib(other.path, region)) for other in others)
    free_mib += freed_mib - sum(_held_mib(path.parent, region) for path in region.engines.glob(f"*/{RESERVATION}"))
    if free_mib < needed_mib:
        raise NoCapacity(
            f"Not enough memory: this engine needs {needed_mib} MiB and the region has {max(0, free_mib)} MiB free. "
            "Suspend or delete another cluster, or give the region more memory.",
            resource="memory",
            needed_mib=needed_mib,
            free_mib=max(0, free_mib),
        )


def _memory_reservations(region: RegionFolder, *, within: Path | None = None) -> Iterator[_Reservation]:
    """Yield the reservation of each running process, in the whole region or `within` one folder."""
    for path in region.state_files("engine.json"):
        # One damaged record must not block the other clusters.
        with suppress(RegionUnreachable):
            record = read_json(path)
            process = ProcessId.from_record(record)
            if process is not None and process.is_alive() and path.is_relative_to(within or region.path):
                yield _Reservation(int(record["memory_mib"]), process, path.parent / "data")


def _require_disk(
    desired: DesiredCluster, nodes: Iterable[NodeFolder], region: RegionFolder, *, is_restart: bool = False
) -> None:
    unused_mib = sum(_unused_mib(desired.disk_mib, node.data) for node in nodes)
    needed_mib = unused_mib + DISK_WATERMARK_MIB
    # Another team's large and empty disk must not keep a node down.
    reserved_mib = 0 if is_restart else sum(mib for _, mib in _disk_reservations(region, exclude=desired.cluster_id))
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


def _require_disk_share(
    desired: DesiredCluster, cluster: ClusterFolder, region: RegionFolder, settings: LocalSettings
) -> None:
    """Keep one organization's expanded disks from reserving all that is left. A size's own disk is always admitted."""
    if not _is_expanded(desired.manifest) or desired.disk_mib == desired.size.disk_mib:
        return
    manifests = {other.path: read_manifest(other) for other in region.clusters()}
    needed_mib = sum(_unused_mib(desired.disk_mib, cluster.node(node_id).data) for node_id in desired.node_ids)
    left_mib = shutil.disk_usage(region.engines).free // BYTES_PER_MIB - DISK_WATERMARK_MIB
    for folder, mib in _disk_reservations(region, exclude=desired.cluster_id):
        manifest = manifests.get(folder, {})
        if _is_expanded(manifest) and manifest.get("organization") == desired.manifest["organization"]:
            needed_mib += mib
        else:
            left_mib -= mib
    share_mib = max(0, left_mib) * settings.disk_share_percent // 100
    if needed_mib > share_mib:
        fitting_gib = max(0, desired.disk_mib + (share_mib - needed_mib) // desired.size.nodes) // MIB_PER_GIB
        message = with_note(
            f"Your organization’s share of the region’s disk allows {fitting_gib:,} GiB for each node of this cluster. "
            "Choose a smaller disk, or ask an operator.",
            f"Its expanded disks would reserve {needed_mib} MiB, and its share is {share_mib} MiB. Enlarge the "
            "region's disk, or raise FLOWPLANE_ENGINE_DISK_SHARE_PERCENT.",
        )
        raise NoCapacity(message, resource="disk")


def _is_expanded(manifest: Mapping[str, str]) -> bool:
    """A restore test's brief copy does not count, or a cluster that uses its share could never be tested."""
    return "disk_mib" in manifest and not manifest.get("drill")


def _disk_reservations(region: RegionFolder, *, exclude: UUID) -> Iterator[tuple[Path, int]]:
    """Yield every other cluster's folder, with the reserved but unused disk MiB of its nodes, running or not."""
    own_paths = {folder.path for folder in region.folders(exclude)}
    for path in region.state_files("ports.json"):
        # One damaged file must not block the other clusters.
        with suppress(RegionUnreachable):
            if own_paths.isdisjoint(path.parents) and not _is_stopped_former_engine(path.with_name("engine.json")):
                disk_mib = _disk_per_node(path)
                folders = (path.parent, *path.parent.glob(f"{NODE_PREFIX}*"))
                unused_mib = sum(_unused_mib(disk_mib, folder / "data") for folder in folders)
                yield path.parent, unused_mib + disk_mib * max(0, _reserved(path.parent, "nodes") - len(folders))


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
