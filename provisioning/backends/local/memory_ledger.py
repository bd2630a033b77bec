"""Publishes a region's memory reservations, from which a sleeping node decides by itself whether it may wake.

The first line has the budget in MiB, the seconds after which a wake is overdue, and 1 if the memory that the machine
has available at the wake is a limit too. Each further line is a cluster: the MiB that it holds during a restart,
and then `PID:MIB` for each node, with the PID 0 for crashed ones. The engine's `node/sleep/waiter.py` reads that,
and counts the processes that do not sleep. A region has no ledger until its first cluster falls asleep.
"""

from __future__ import annotations

import logging
import os
import sys
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from provisioning.backends.local.crashed_nodes import sum_kept_mib
from provisioning.backends.local.files import exclusive_lock, read_json, write_atomically
from provisioning.backends.local.layout import RESERVATION, ClusterFolder, RegionFolder
from provisioning.backends.local.memory import read_group_room_mib
from provisioning.backends.local.process import ProcessId
from provisioning.backends.local.settings import LocalSettings
from provisioning.domain.sleep import MAX_WAKE_SECONDS
from provisioning.errors import RegionUnreachable

logger = logging.getLogger(__name__)


@contextmanager
def assigning_memory(region: RegionFolder, settings: LocalSettings) -> Iterator[None]:
    """Hold the capacity lock, let no node wake meanwhile, and publish the outcome."""
    with exclusive_lock(settings.capacity_lock):
        if not region.memory_ledger.exists():
            yield
            return
        with exclusive_lock(region.memory_ledger_lock):
            try:
                yield
            finally:
                _write_or_warn(region, settings)


def prepare_ledger(region: RegionFolder, cluster: ClusterFolder, settings: LocalSettings) -> None:
    """Publish a current ledger before a cluster falls asleep."""
    with exclusive_lock(settings.capacity_lock):
        region.memory_ledger_lock.touch()
        # Only engines may take the lock, because it holds up starts.
        os.chown(region.memory_ledger_lock, -1, cluster.path.stat().st_gid)
        region.memory_ledger_lock.chmod(0o640)
        _write(region, settings)


def refresh_ledger(region: RegionFolder, settings: LocalSettings) -> None:
    """Tell sleepers of memory that has become free. A failure must not fail the stop or deletion that has freed it."""
    if region.memory_ledger.exists():
        with suppress(RegionUnreachable), exclusive_lock(settings.capacity_lock):
            _write_or_warn(region, settings)


def _write_or_warn(region: RegionFolder, settings: LocalSettings) -> None:
    try:
        _write(region, settings)
    except OSError as error:
        logger.warning("the region's memory ledger is out of date: %s", error.strerror)


def _write(region: RegionFolder, settings: LocalSettings) -> None:
    nodes = list(_list_nodes(region))
    budget_mib = settings.memory_budget_mib
    follows_machine = budget_mib is None
    if follows_machine and (room_mib := read_group_room_mib()) is not None:
        budget_mib = room_mib + sum(min(mib, process.resident_mib()) for _, process, mib in nodes)
    clusters: defaultdict[str, list[str]] = defaultdict(lambda: ["0"])
    for path in region.engines.glob(f"*/{RESERVATION}"):
        with suppress(RegionUnreachable):
            clusters[path.parent.name] = [str(read_json(path).get("memory_mib", 0))]
    for path, process, mib in nodes:
        clusters[path.relative_to(region.engines).parts[0]].append(f"{process.pid}:{mib}")
    for cluster in region.clusters():
        if kept_mib := sum_kept_mib(cluster):
            clusters[cluster.path.name].append(f"0:{kept_mib}")
    limits = f"{sys.maxsize if budget_mib is None else budget_mib} {MAX_WAKE_SECONDS:.0f} {follows_machine:d}"
    lines = [limits, *map(" ".join, clusters.values())]
    write_atomically(region.memory_ledger, "\n".join(lines).encode(), mode=0o644)


def _list_nodes(region: RegionFolder) -> Iterator[tuple[Path, ProcessId, int]]:
    """Yield the record, the process and the MiB of each node that runs, and has not been told to stop."""
    for path in region.state_files("engine.json"):
        # One damaged record must not block the other clusters.
        with suppress(RegionUnreachable, KeyError):
            record = read_json(path)
            process = ProcessId.from_record(record)
            stopping = ProcessId.from_record(read_json(path.with_name("stopping.json")))
            if process is not None and process.is_alive() and process != stopping:
                yield path, process, int(record["memory_mib"])
