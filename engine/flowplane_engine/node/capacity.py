"""Detects disk and memory shortages, during which the node rejects some work."""

from __future__ import annotations

import ctypes
import mmap
import os
import time
import weakref
from enum import StrEnum
from math import inf
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.background import BackgroundWork

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.storage.disk import DataDisk

# The remainder lets running instances continue.
LOW_MEMORY_SHARE: Final = 0.8
# From here to a shortage, memory is kept for the processes that have not run away.
_TIGHT_SHARE: Final = 0.7
_CHECK_SECONDS: Final = 0.2
_MEGABYTE: Final = 1024 * 1024
# While memory is full, running instances may still grow into this much.
_RESERVE_BYTES: Final = 16 * _MEGABYTE
# Small results and messages fit for as long again, because they let instances finish.
_MIN_GROWTH_BYTES: Final = 2048
# The log server and the view.
_OTHER_PROCESSES_BYTES: Final = 128 * _MEGABYTE
# Requests that are being read, and batches or blocks that are being written.
_BUFFER_BYTES: Final = 16 * _MEGABYTE


class Shortage(StrEnum):
    """A resource shortage. During any of these, the node rejects commands that make the data grow."""

    DISK_FULL = "disk_full"
    MEMORY_FULL = "memory_full"
    DISK_LOW = "disk_low"
    MEMORY_LOW = "memory_low"

    @property
    def message(self) -> str:
        """The error message for a rejected command."""
        if self is Shortage.DISK_FULL:
            return "The node's disk is full. All commands are rejected until space is freed."
        resource = "disk" if self is Shortage.DISK_LOW else "memory"
        return f"The node's {resource} is nearly full, so new work is rejected. Running work can be completed."


class Capacity:
    """The disk and memory of this node.

    Attributes:
        is_tight: memory was close to a shortage, or in one, when `shortage` was last found.
        is_exporting: a snapshot is being written from a page file.
    """

    def __init__(self, disk: DataDisk, memory_limit_bytes: int, memory_size_bytes: int = 0) -> None:
        """The limit is for this process, and the size for all of the node's processes. 0 means unlimited."""
        self.disk = disk
        self.is_tight = self.is_exporting = False
        self.memory_limit_bytes = memory_limit_bytes
        self._tight_bytes = _TIGHT_SHARE * memory_limit_bytes or inf
        self._own_bytes = memory_size_bytes - _OTHER_PROCESSES_BYTES - _BUFFER_BYTES if memory_size_bytes else inf
        self._low_bytes = LOW_MEMORY_SHARE * memory_limit_bytes or inf
        self._full_bytes = max(self._low_bytes, min(memory_limit_bytes, self._own_bytes - _RESERVE_BYTES))
        self._fork: BackgroundWork | None = None
        self._fork_bytes = 0
        self._unchecked_bytes = 0
        self._shortage: Shortage | None = None
        self._next_check_at = 0.0
        # Open from the start: a node may run out of file descriptors under a flood of connections.
        self._statistics = os.open("/proc/self/statm", os.O_RDONLY)
        weakref.finalize(self, os.close, self._statistics)

    @property
    def memory_bytes(self) -> int:
        """The resident memory of this process."""
        return int(os.pread(self._statistics, 256, 0).split()[1]) * mmap.PAGESIZE

    @property
    def full_bytes(self) -> int | None:
        """The use at which memory is full. On a small size, that is below the limit."""
        return int(self._full_bytes) if self.memory_limit_bytes else None

    @property
    def shortage(self) -> Shortage | None:
        """The most severe shortage, cached briefly."""
        if (now := time.monotonic()) >= self._next_check_at:
            self._shortage, self._next_check_at = self._find_shortage(), now + _CHECK_SECONDS
        return self._shortage

    @property
    def max_growth(self) -> int:
        """How many bytes one step may add while memory is full. It shrinks as the reserve is used up."""
        left = int(self._full_bytes + _RESERVE_BYTES - self.memory_bytes)
        return max(left // 8, _MIN_GROWTH_BYTES) if left > -_RESERVE_BYTES else 0

    @property
    def is_forked(self) -> bool:
        """Whether a snapshot is being written. Only one is at a time, because each fork may double the node."""
        return self.is_exporting or (self._fork is not None and not self._fork.has_ended)

    def fork(self, work: Callable[[], None], rows: int) -> BackgroundWork | None:
        """Start a process that copies a page for each of these rows, if the size allows for it and while it does."""
        used = self.memory_bytes
        self._fork_bytes = min(used, _BUFFER_BYTES + rows * mmap.PAGESIZE)
        self._fork = BackgroundWork(work) if used + self._fork_bytes <= self._own_bytes else None
        return self._fork

    def note_growth(self, size: int) -> None:
        """Count bytes that the state has got. A model can add a hundred megabytes between two timed checks."""
        self._unchecked_bytes += size
        if self._unchecked_bytes > _MEGABYTE:
            self._unchecked_bytes, self._next_check_at = 0, 0.0

    def _find_shortage(self) -> Shortage | None:
        if (used := self.memory_bytes) >= self._tight_bytes:
            return_free_memory()
            used = self.memory_bytes
        # On a busy machine, a fork lasts long enough for the node to grow into its room.
        if self._fork is not None and used + self._fork_bytes > self._own_bytes:
            self._fork.cancel()
        self.is_tight = used >= self._tight_bytes
        if self.disk.is_full:
            return Shortage.DISK_FULL
        if used >= self._full_bytes:
            return Shortage.MEMORY_FULL
        if self.disk.is_low:
            return Shortage.DISK_LOW
        return Shortage.MEMORY_LOW if used >= self._low_bytes else None


def return_free_memory() -> None:
    """Have glibc give freed memory back to the system. It would keep that, and it would count as used."""
    if trim := getattr(ctypes.CDLL(None), "malloc_trim", None):
        trim(0)
