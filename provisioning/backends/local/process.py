"""Identify processes reliably. A pid is not enough, because pids are reused, also across reboots."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from select import POLLIN, poll
from typing import Any, cast

from common.linux import open_pidfd, signal_pidfd

BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
ZOMBIE_STATES = frozenset("ZX")
# Fields of /proc/<pid>/stat counted from the one after the name, which is field 2 and may hold spaces.
STATE, THREADS, START_TIME = 0, 17, 19
BYTES_PER_MIB = 1024 * 1024


@dataclass(frozen=True, slots=True)
class ProcessId:
    """Identifies a process by pid, start time (clock ticks since boot) and boot id."""

    pid: int
    start_time: int
    boot_id: str

    @classmethod
    def from_record(cls, record: Mapping[str, Any]) -> ProcessId | None:
        """Return the process id in a state file's content, or None if there is none."""
        try:
            return cls(int(record["pid"]), int(record["start_time"]), str(record["boot_id"]))
        except KeyError, TypeError, ValueError:
            return None

    def to_record(self) -> dict[str, Any]:
        return {"pid": self.pid, "start_time": self.start_time, "boot_id": self.boot_id}

    def is_alive(self) -> bool:
        """Return whether this process is running. A zombie has exited: it holds no lock, port or memory.

        A process whose main thread is a zombie still holds these while other threads run.
        """
        stat = _stat_of(self.pid)
        return (
            stat is not None
            and (stat[STATE] not in ZOMBIE_STATES or int(stat[THREADS]) > 1)
            and int(stat[START_TIME]) == self.start_time
            and self.boot_id == read_boot_id()
        )

    def is_being_killed(self) -> bool:
        """Return whether it has been sent SIGKILL, and has not exited yet."""
        with suppress(OSError):
            for line in Path(f"/proc/{self.pid}/status").read_text().splitlines():
                if line.startswith("ShdPnd:"):
                    return bool(int(line.split()[1], 16) & (1 << (signal.SIGKILL - 1)))
        return False

    @contextmanager
    def handle(self) -> Iterator[int | None]:
        """Yield a pidfd for this process, or None if it has exited.

        The id is checked after the pidfd is opened, so the pidfd never refers to a later process with the same pid.
        """
        descriptor = self.open()
        try:
            yield descriptor
        finally:
            if descriptor is not None:
                os.close(descriptor)

    def open(self) -> int | None:
        """Return a descriptor as in `handle`; the caller closes it."""
        try:
            descriptor = open_pidfd(self.pid)
        except ProcessLookupError:
            return None
        if self.is_alive():
            return descriptor
        os.close(descriptor)
        return None

    def signal(self, number: signal.Signals) -> bool:
        """Send a signal to this process. Return False if it has already exited."""
        with self.handle() as descriptor:
            if descriptor is None:
                return False
            with suppress(ProcessLookupError):
                signal_pidfd(descriptor, number)
            return True

    def wait(self, seconds: float) -> bool:
        """Wait up to `seconds` and return whether the process has exited."""
        with self.handle() as descriptor:
            if descriptor is None:
                return True
            poller = poll()
            poller.register(descriptor, POLLIN)
            return bool(poller.poll(seconds * 1000))

    def resident_mib(self) -> int:
        """Return the resident memory, or 0 if the process has exited."""
        try:
            pages = int(Path(f"/proc/{self.pid}/statm").read_text().split()[1])
        except OSError, IndexError:
            return 0
        return pages * os.sysconf("SC_PAGE_SIZE") // BYTES_PER_MIB


def process_id_of(pid: int) -> ProcessId | None:
    stat = _stat_of(pid)
    return None if stat is None else ProcessId(pid, int(stat[START_TIME]), read_boot_id())


def find_holders(path: Path) -> list[ProcessId]:
    """Return the other processes that hold a file's lock. Scans every accessible process."""
    return find_all_holders([path]).get(path, [])


def find_all_holders(paths: Iterable[Path]) -> dict[Path, list[ProcessId]]:
    """Return the lock holders of each file, in one scan of all processes.

    A process that only has the file open does not count. `/proc/locks` cannot be used: it names the launcher, which
    took the lock.
    """
    paths_by_inode = {(stat.st_dev, stat.st_ino): path for path in paths if (stat := _stat(path)) is not None}
    holders: dict[Path, list[ProcessId]] = {}
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit() and int(entry.name) != os.getpid():
            held = _held_locks(entry, paths_by_inode)
            holder = process_id_of(int(entry.name)) if held else None
            for path in held if holder is not None else ():
                holders.setdefault(path, []).append(cast("ProcessId", holder))
    return holders


def _held_locks(process: Path, paths_by_inode: Mapping[tuple[int, int], Path]) -> set[Path]:
    held = set()
    with suppress(OSError):
        for descriptor in (process / "fd").iterdir():
            stat = _stat(descriptor)
            path = paths_by_inode.get((stat.st_dev, stat.st_ino)) if stat is not None else None
            with suppress(OSError):
                if path is not None and _is_locked(process / "fdinfo" / descriptor.name):
                    held.add(path)
    return held


def _stat(path: Path) -> os.stat_result | None:
    try:
        return path.stat()
    except OSError:
        return None


def _is_locked(fdinfo: Path) -> bool:
    """Return whether this open file description holds the lock. Child processes share the description."""
    lines = fdinfo.read_text().splitlines()
    return any(line.startswith("lock:") and " FLOCK " in line for line in lines)


def read_boot_id() -> str:
    return BOOT_ID.read_text().strip()


def _stat_of(pid: int) -> list[str] | None:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except FileNotFoundError, ProcessLookupError:
        return None
