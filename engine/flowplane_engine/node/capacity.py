"""Detects disk and memory shortages, during which the node rejects some work."""

from __future__ import annotations

import ctypes
import mmap
import os
import time
from enum import StrEnum
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from flowplane_engine.node.disk import DataDisk

# The remainder lets running instances continue.
LOW_MEMORY_SHARE: Final = 0.8
_CHECK_SECONDS: Final = 0.2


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
    """The disk and memory of this node."""

    def __init__(self, disk: DataDisk, memory_limit_bytes: int) -> None:
        """A memory limit of 0 means unlimited."""
        self.disk = disk
        self._memory_limit_bytes = memory_limit_bytes
        self._shortage: Shortage | None = None
        self._next_check_at = 0.0
        # Open from the start: a node may run out of file descriptors under a flood of connections.
        self._statistics = os.open("/proc/self/statm", os.O_RDONLY)

    @property
    def memory_bytes(self) -> int:
        """The resident memory of this process."""
        return int(os.pread(self._statistics, 256, 0).split()[1]) * mmap.PAGESIZE

    @property
    def shortage(self) -> Shortage | None:
        """The most severe shortage, cached briefly."""
        if (now := time.monotonic()) >= self._next_check_at:
            self._shortage, self._next_check_at = self._find_shortage(), now + _CHECK_SECONDS
        return self._shortage

    def _find_shortage(self) -> Shortage | None:
        memory_share = self._measure_memory_share()
        if self.disk.is_full:
            return Shortage.DISK_FULL
        if memory_share >= 1:
            return Shortage.MEMORY_FULL
        if self.disk.is_low:
            return Shortage.DISK_LOW
        return Shortage.MEMORY_LOW if memory_share >= LOW_MEMORY_SHARE else None

    def _measure_memory_share(self) -> float:
        if not self._memory_limit_bytes:
            return 0
        if self.memory_bytes >= LOW_MEMORY_SHARE * self._memory_limit_bytes:
            return_free_memory()
        return self.memory_bytes / self._memory_limit_bytes


def return_free_memory() -> None:
    """Have glibc give freed memory back to the system. It would keep that, and it would count as used."""
    if trim := getattr(ctypes.CDLL(None), "malloc_trim", None):
        trim(0)
