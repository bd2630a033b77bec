"""The memory and CPU time of the node together with its log server and its view."""

from __future__ import annotations

import mmap
import os
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

# Positions in /proc/PID/stat, after the name. The times include those of children that have exited.
_PARENT: Final = 1
_CPU_TICKS: Final = slice(11, 15)
_RESIDENT_PAGES: Final = 21

_STARTED_AT: Final = time.monotonic()
# Not every kernel lists a process's children.
_children: dict[str, int] = {}


def count_child(role: str, pid: int) -> None:
    """Include a child in the figures, instead of the earlier one of its role."""
    _children[role] = pid


def describe_use() -> dict[str, int]:
    """Return the figures for the node's status."""
    own, ticks, pages = os.getpid(), 0, 0
    for pid in (own, *_children.values()):
        # A child may have exited, and its id may be another process's by now.
        with suppress(OSError):
            fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
            if fields and own in (pid, int(fields[_PARENT])):
                ticks += sum(map(int, fields[_CPU_TICKS]))
                pages += int(fields[_RESIDENT_PAGES])
    return {
        "uptime_ms": int((time.monotonic() - _STARTED_AT) * 1000),
        "total_cpu_ms": ticks * 1000 // os.sysconf("SC_CLK_TCK"),
        "total_memory_bytes": pages * mmap.PAGESIZE,
    }
