"""Measures how much of its room in the log a view's lag takes. Above 1, the log is truncated without the view."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.log.stream import Log
    from flowplane_engine.storage.disk import DataDisk

# For all partitions together. A single node copies its log at each start, which takes time and as much disk again.
MAX_UNVIEWED_BYTES: Final = 1024 * 1024 * 1024
# A log has this much between two snapshots anyway.
_MIN_ROOM_BYTES: Final = 8 * 1024 * 1024
HARMLESS_LAG: Final = 0.5
PATIENCE_SECONDS: Final = 60.0


def measure_lag(log: Log, viewed_position: int, disk: DataDisk) -> float:
    """Return the lag in one log. It is estimated from the records' mean size until the viewed ones are deleted."""
    records = log.last_position - log.first_position + 1
    if (unviewed := min(log.last_position - viewed_position, records)) <= 0:
        return 0.0
    room = min(MAX_UNVIEWED_BYTES, disk.free_bytes // 2, disk.spare_bytes) // max(len(disk.snapshot_bytes), 1)
    return log.size * unviewed / records / max(room, _MIN_ROOM_BYTES)


class ViewLag:
    """The lag of this node's view."""

    def __init__(self, list_positions: Callable[[], list[tuple[Log, int | None]]], disk: DataDisk) -> None:
        """`list_positions` returns each log with the last record that the view has stored."""
        self._list_positions = list_positions
        self._disk = disk
        self._furthest = 0
        self._advanced_at = time.monotonic()

    def measure(self) -> float | None:
        """Return the largest lag, or None if waiting saves no history: the view is off, stuck, or lacks records."""
        lag, total, now = 0.0, 0, time.monotonic()
        for log, position in self._list_positions():
            if position is None or position < log.first_position - 1:
                return None
            # A node keeps serving after its folder was deleted.
            with suppress(OSError):
                lag = max(lag, measure_lag(log, position, self._disk))
            total += position
        # A view that fails and reads the same records again does not advance.
        if lag <= HARMLESS_LAG or total > self._furthest:
            self._furthest, self._advanced_at = total, now
        return lag if now - self._advanced_at < PATIENCE_SECONDS else None
