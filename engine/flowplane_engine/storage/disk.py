"""The disk that the data is on: how much is free, and whether that is too little."""

from __future__ import annotations

import os
from collections import Counter
from pathlib import Path
from typing import Final

# Enough to complete what is running.
DEFAULT_RESERVE_BYTES: Final = 128 * 1024 * 1024
# The log server fails on a full disk, so always leave some space.
FULL_BYTES: Final = 8 * 1024 * 1024


class DataDisk:
    """The disk that the data folder is on.

    Attributes:
        snapshot_bytes: what each partition's next snapshot will take. It allows truncating the log, so it must fit.
    """

    def __init__(self, folder: Path, reserve_bytes: int = DEFAULT_RESERVE_BYTES) -> None:
        """Keep this much free."""
        self.snapshot_bytes: Counter[int] = Counter()
        self._folder = folder
        self._reserve_bytes = reserve_bytes

    @property
    def free_bytes(self) -> int:
        """Return the bytes that this process can still write."""
        found = os.statvfs(self._folder)
        return found.f_bavail * found.f_frsize

    @property
    def spare_bytes(self) -> int:
        """Return the free bytes beyond the reserve and the next snapshots."""
        return self.free_bytes - self._reserve_bytes - self.snapshot_bytes.total()

    @property
    def is_low(self) -> bool:
        """Return whether so little space is left that the data must not grow."""
        return self.spare_bytes < 0

    @property
    def is_full(self) -> bool:
        """Return whether nothing more can be written."""
        return self.free_bytes < FULL_BYTES
