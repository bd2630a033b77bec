"""Detects disk and memory shortages, during which the node rejects some work."""

from __future__ import annotations

import ctypes
import logging
import mmap
import os
import time
import weakref
from enum import StrEnum
from math import inf
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.limits.budgets import LARGE_BYTES
from flowplane_engine.core.limits.memory_limits import LOW_MEMORY_SHARE
from flowplane_engine.node.partitions.background import BackgroundWork

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.storage.disk import DataDisk

logger = logging.getLogger(__name__)

# Below this limit, the node's own code leaves hardly any memory for work.
_MIN_LIMIT_MEGABYTES: Final = 80
# Above this share of the limit, the remaining memory is reserved for the processes that are not growing out of control.
_TIGHT_SHARE: Final = 0.7
_CHECK_SECONDS: Final = 0.2
# Finding the largest instance reads all of them.
_LARGEST_SECONDS: Final = 2.0
_MEGABYTE: Final = 1024 * 1024
# What a node's code counts against its limit. With its first connections and its empty data, a node then counts 60 MB.
_CODE_BYTES: Final = 59 * _MEGABYTE
# While memory is full, running instances may still grow into this much.
_RESERVE_BYTES: Final = 16 * _MEGABYTE
# Small results and messages let instances finish, so they are accepted until twice the reserve is used.
_MIN_GROWTH_BYTES: Final = 2048
# The memory of the log server and the view.
_OTHER_PROCESSES_BYTES: Final = 128 * _MEGABYTE
# The memory for requests that are being read, and batches or blocks that are being written.
_BUFFER_BYTES: Final = 16 * _MEGABYTE
# A large request may cause a shortage that ends with its rejection, before anybody has looked. So a shortage is
# reported for this long after a rejection, while the node stays within the margin of it.
_REPORT_SECONDS: Final = 60.0
_DISK_MARGIN_BYTES: Final = 16 * _MEGABYTE
_MEMORY_MARGIN_BYTES: Final = 32 * _MEGABYTE
_MAX_MARGIN_SHARE: Final = 0.05
# Each `CDLL` creates a class, which only a garbage collection frees.
_MALLOC_TRIM: Final = getattr(ctypes.CDLL(None), "malloc_trim", None)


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
        if self is Shortage.DISK_LOW:
            resource = "disk"
        else:
            resource = "memory"
        return f"The node's {resource} is nearly full, so new work is rejected. Running work can be completed."


class Capacity:
    """The disk and memory of this node.

    Attributes:
        is_tight: memory was close to a shortage, or in one, when `shortage` was last found.
        is_exporting: a snapshot is being written from a page file.
        measure_largest: returns the bytes of the largest instance in memory, with all that it has called.
    """

    def __init__(self, disk: DataDisk, memory_limit_bytes: int, memory_size_bytes: int = 0) -> None:
        """The limit is for this process, and the size for all of the node's processes. 0 means unlimited."""
        if 0 < memory_limit_bytes < _MIN_LIMIT_MEGABYTES * _MEGABYTE:
            logger.warning("memory_limit_too_low needed_megabytes=%d", _MIN_LIMIT_MEGABYTES)
        self.disk = disk
        self.measure_largest: Callable[[], int] = int
        self._largest_bytes = 0
        self._largest_due_at = 0.0
        self.is_tight = False
        self.is_exporting = False
        self.memory_limit_bytes = memory_limit_bytes
        self._tight_bytes = inf
        self._low_bytes = inf
        if memory_limit_bytes:
            self._tight_bytes = _TIGHT_SHARE * memory_limit_bytes
            self._low_bytes = LOW_MEMORY_SHARE * memory_limit_bytes
        self._own_bytes = inf
        if memory_size_bytes:
            self._own_bytes = memory_size_bytes - _OTHER_PROCESSES_BYTES - _BUFFER_BYTES
        self._full_bytes = max(self._low_bytes, min(memory_limit_bytes, self._own_bytes - _RESERVE_BYTES))
        self._fork: BackgroundWork | None = None
        self._fork_bytes = 0
        self._unchecked_bytes = 0
        self._shortage: Shortage | None = None
        self._next_check_at = 0.0
        self._rejected_for: Shortage | None = None
        self._reported_until = 0.0
        # Open from the start: a node may run out of file descriptors under a flood of connections.
        self._statistics = os.open("/proc/self/statm", os.O_RDONLY)
        weakref.finalize(self, os.close, self._statistics)
        resident, of_files = self._read_memory()
        self._uncounted_bytes = min(max(resident - _CODE_BYTES, 0), of_files)

    def _read_memory(self) -> tuple[int, int]:
        """Return the resident bytes of this process, and how many of them are pages of files."""
        _, resident, of_files = os.pread(self._statistics, 256, 0).split()[:3]
        return int(resident) * mmap.PAGESIZE, int(of_files) * mmap.PAGESIZE

    @property
    def memory_bytes(self) -> int:
        """The resident memory of this process, so far as it counts against the limit.

        The node's code counts as a fixed amount, so a limit leaves the same room in each build, release and Python.
        Only pages of libraries are left out for that. The view and each fork share them, and the system can drop them.
        """
        return self._read_memory()[0] - self._uncounted_bytes

    @property
    def spare_memory_bytes(self) -> int | None:
        """How much of the node's size a further process could take now, or None if the node has no size."""
        if self._own_bytes == inf:
            return None
        return int(self._own_bytes) - self.memory_bytes

    @property
    def full_bytes(self) -> int | None:
        """The memory use that counts as full. On a small node, that is below the limit."""
        if self.memory_limit_bytes:
            return int(self._full_bytes)
        return None

    @property
    def shortage(self) -> Shortage | None:
        """The most severe shortage, cached briefly."""
        if (now := time.monotonic()) >= self._next_check_at:
            self._shortage = self._find_shortage()
            self._next_check_at = now + _CHECK_SECONDS
        return self._shortage

    @property
    def reported_shortage(self) -> Shortage | None:
        """The present shortage, or else one that has lately rejected work and would probably do so again."""
        if (shortage := self.shortage) is not None or time.monotonic() >= self._reported_until:
            return shortage
        if self._rejected_for in (Shortage.DISK_LOW, Shortage.DISK_FULL):
            return Shortage.DISK_LOW if self.disk.spare_bytes < _DISK_MARGIN_BYTES else None
        margin = min(_MEMORY_MARGIN_BYTES, _MAX_MARGIN_SHARE * self.memory_limit_bytes)
        return Shortage.MEMORY_LOW if self.memory_bytes + margin >= self._low_bytes else None

    def note_rejection(self, shortage: Shortage) -> None:
        """Remember that a client's command was rejected during this shortage."""
        self._rejected_for = shortage
        self._reported_until = time.monotonic() + _REPORT_SECONDS

    @property
    def max_growth(self) -> int:
        """How many bytes one step may add while memory is full. It shrinks as the reserve is used up."""
        left = int(self._full_bytes + _RESERVE_BYTES - self.memory_bytes)
        if left > -_RESERVE_BYTES:
            return max(left // 8, _MIN_GROWTH_BYTES)
        return 0

    @property
    def is_forked(self) -> bool:
        """Whether a snapshot is being written.

        Only one is written at a time, because each fork may double the node's memory use.
        """
        return self.is_exporting or (self._fork is not None and not self._fork.has_ended)

    def fork(self, work: Callable[[], None], rows: int) -> BackgroundWork | None:
        """Run `work` in a fork, or return None if the node has too little memory for one.

        The fork is expected to copy one memory page for each of `rows`. It is cancelled later if the node needs that
        memory.
        """
        used = self.memory_bytes
        self._fork_bytes = min(used, _BUFFER_BYTES + rows * mmap.PAGESIZE)
        if used + self._fork_bytes <= self._own_bytes:
            self._fork = BackgroundWork(work)
        else:
            self._fork = None
        return self._fork

    def note_growth(self, size: int) -> None:
        """Count bytes added to the state. A model can add a hundred megabytes between two timed checks."""
        self._unchecked_bytes += size
        if self._unchecked_bytes > _MEGABYTE:
            self._unchecked_bytes = 0
            self._next_check_at = 0.0

    def _find_shortage(self) -> Shortage | None:
        if (used := self.memory_bytes) >= self._tight_bytes:
            return_free_memory()
            used = self.memory_bytes
        # On a busy machine, a fork lasts so long that the node may grow into the memory that was planned for the fork.
        if self._fork is not None and used + self._fork_bytes > self._own_bytes:
            self._fork.cancel()
        self.is_tight = used >= self._tight_bytes
        if self.disk.is_full:
            return Shortage.DISK_FULL
        if used >= self._full_bytes:
            return Shortage.MEMORY_FULL
        if self.disk.is_low:
            return Shortage.DISK_LOW
        is_low = used >= self._low_bytes and used >= self._low_bytes + self._find_tolerance()
        if is_low:
            return Shortage.MEMORY_LOW
        return None

    def _find_tolerance(self) -> float:
        """Return by how many bytes memory use may exceed the threshold for low memory.

        The largest instance may take half of the memory between low and full, so that one instance alone never causes
        new work to be rejected.
        """
        if (now := time.monotonic()) >= self._largest_due_at:
            self._largest_bytes = self.measure_largest()
            self._largest_due_at = now + _LARGEST_SECONDS
        if self._largest_bytes <= LARGE_BYTES:
            return 0
        return min(self._largest_bytes, (self._full_bytes - self._low_bytes) / 2)


def return_free_memory() -> None:
    """Have glibc give freed memory back to the system. It would keep that, and it would count as used."""
    if _MALLOC_TRIM is not None:
        _MALLOC_TRIM(0)
