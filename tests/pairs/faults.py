"""The faults. Each lasts for a `with` block, or leaves its damage behind."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import psutil

from provisioning.backends.local.layout import ClusterFolder, NodeFolder
from provisioning.backends.local.record import find_running
from tests.pairs.evidence import LASTING_FAULT
from tests.pairs.installation import DISK_SIZE, Installation
from tests.provisioning.backends.node_faults import unusable_lock

# Short enough that no operation gives up because of the survivor alone, before the folders are lost.
SURVIVOR_LAG_SECONDS = 5


@dataclass(frozen=True)
class Victim:
    """The cluster that a fault hits."""

    installation: Installation
    region: str
    folder: ClusterFolder


@contextmanager
def stop_store(victim: Victim) -> Iterator[None]:
    route = victim.installation.routes[victim.region]
    route.close()
    try:
        yield
    finally:
        route.open()


@contextmanager
def fill_disk(victim: Victim) -> Iterator[None]:
    """Shrink the disk first, because a file of its whole size would take gigabytes of memory."""
    disk = victim.installation.stack.home.region / victim.region
    _resize(disk, str(shutil.disk_usage(disk).used + 64 * 2**20))
    with suppress(OSError), (disk / "filler").open("wb", buffering=0) as filler:
        while True:
            filler.write(bytes(2**20))
    try:
        yield
    finally:
        (disk / "filler").unlink()
        _resize(disk, DISK_SIZE)


@contextmanager
def lose_one_folder(victim: Victim) -> Iterator[None]:
    """Node 0 is the first choice for backups and the seal, and has the only data when a growth begins."""
    _lose_folders(victim.folder.node(0))
    yield


@contextmanager
def lose_two_folders(victim: Victim) -> Iterator[None]:
    """The survivor hangs beforehand, so that it lacks what the others have acknowledged last."""
    survivor = _list_processes(victim.folder.node(2))
    _signal(survivor, signal.SIGSTOP)
    try:
        time.sleep(SURVIVOR_LAG_SECONDS)
        _lose_folders(victim.folder.node(0), victim.folder.node(1))
    finally:
        _signal(survivor, signal.SIGKILL)
    yield


@contextmanager
def hang_node(victim: Victim) -> Iterator[None]:
    processes = _list_processes(victim.folder.node(0))
    assert processes, "The node is not running."
    _signal(processes, signal.SIGSTOP)
    try:
        yield
    finally:
        _signal(processes, signal.SIGCONT)


@contextmanager
def break_node(victim: Victim) -> Iterator[None]:
    """No restart cures it."""
    node = victim.folder.node(0)
    with unusable_lock(node.data):
        _signal(_list_processes(node), signal.SIGKILL)
        yield


@contextmanager
def kill_worker(victim: Victim) -> Iterator[None]:
    """Kill it during a reconciliation of this cluster, unless the operation has needed none for some seconds."""
    stack = victim.installation.stack
    pid = stack.supervisor.pid_of("worker")
    assert pid, "The worker is not running."
    is_leased = "SELECT 1 FROM provisioning_cluster WHERE id = %s AND lease_expires_at > now()"
    deadline = time.monotonic() + 5
    with stack.superuser() as database:
        while not database.execute(is_leased, [victim.folder.cluster_id]).fetchone() and time.monotonic() < deadline:
            time.sleep(0.01)
        os.kill(pid, signal.SIGKILL)
    yield


FAULTS = {
    "store_down": stop_store,
    "disk_full": fill_disk,
    "one_folder": lose_one_folder,
    "two_folders": lose_two_folders,
    "hung_node": hang_node,
    "killed_worker": kill_worker,
    LASTING_FAULT: break_node,
}


def _resize(disk: Path, size: str) -> None:
    subprocess.run(["mount", "-o", f"remount,size={size}", disk], check=True)


def _lose_folders(*nodes: NodeFolder) -> None:
    processes = [process for node in nodes for process in _list_processes(node)]
    _signal(processes, signal.SIGSTOP)
    lost = [node.data.rename(node.path / "lost") for node in nodes]
    _signal(processes, signal.SIGKILL)
    for folder in lost:
        shutil.rmtree(folder, ignore_errors=True)


def _list_processes(node: NodeFolder) -> list[psutil.Process]:
    """Return a node with its log server and its view."""
    with suppress(psutil.NoSuchProcess):
        if record := find_running(node):
            process = psutil.Process(record.process.pid)
            return [process, *process.children(recursive=True)]
    return []


def _signal(processes: list[psutil.Process], number: signal.Signals) -> None:
    for process in processes:
        with suppress(psutil.NoSuchProcess):
            process.send_signal(number)
