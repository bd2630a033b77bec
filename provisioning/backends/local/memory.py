"""The memory available to new engines on this machine."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path, PurePath

from provisioning.backends.local.process import BYTES_PER_MIB


def read_available_mib(root: Path = Path("/")) -> int:
    """Return the available memory, limited by both the machine and this process's cgroups."""
    match = re.search(r"^MemAvailable:\s+(\d+) kB", (root / "proc/meminfo").read_text(), re.MULTILINE)
    assert match is not None
    return min([int(match[1]) // 1024, *_read_group_limits(root)])


def read_group_room_mib() -> int | None:
    """Return what this process's cgroups leave, or None if they have no limit."""
    return min(_read_group_limits(Path("/")), default=None)


def _read_group_limits(root: Path) -> Iterator[int]:
    """Yield the free MiB under each cgroup limit (systemd unit, slices, container). File cache counts as free."""
    own_group = PurePath()
    with suppress(OSError):
        if match := re.search(r"^0::/(.*)", (root / "proc/self/cgroup").read_text(), re.MULTILINE):
            own_group = PurePath(match[1])
    for name in (own_group, *own_group.parents):
        group = root / "sys/fs/cgroup" / name
        # A group without a limit has no such file, or says "max".
        with suppress(OSError, ValueError):
            limit = int((group / "memory.max").read_text())
            used = int((group / "memory.current").read_text())
            statistics = (group / "memory.stat").read_text()
            cache = sum(int(size) for size in re.findall(r"^(?:in)?active_file (\d+)", statistics, re.MULTILINE))
            yield (limit - used + cache) // BYTES_PER_MIB
