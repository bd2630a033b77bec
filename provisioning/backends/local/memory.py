"""How much memory new engines can have on this machine."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path, PurePath

from provisioning.backends.local.process import BYTES_PER_MIB


def read_available_mib(root: Path = Path("/")) -> int:
    """Return the least that the machine and the control groups around this process have left."""
    found = re.search(r"^MemAvailable:\s+(\d+) kB", (root / "proc/meminfo").read_text(), re.MULTILINE)
    assert found is not None
    return min([int(found[1]) // 1024, *_read_group_limits(root)])


def _read_group_limits(root: Path) -> Iterator[int]:
    """Yield what is left of each limit: a systemd unit's, its slices', a container's. File cache counts as free."""
    own = PurePath()
    with suppress(OSError):
        if found := re.search(r"^0::/(.*)", (root / "proc/self/cgroup").read_text(), re.MULTILINE):
            own = PurePath(found[1])
    for name in (own, *own.parents):
        group = root / "sys/fs/cgroup" / name
        # A group without a limit has no such file, or says "max".
        with suppress(OSError, ValueError):
            limit = int((group / "memory.max").read_text())
            used = int((group / "memory.current").read_text())
            statistics = (group / "memory.stat").read_text()
            cache = sum(int(size) for size in re.findall(r"^(?:in)?active_file (\d+)", statistics, re.MULTILINE))
            yield (limit - used + cache) // BYTES_PER_MIB
