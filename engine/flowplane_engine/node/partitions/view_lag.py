"""Measures a view's lag as a share of the log that may be kept for the view. Above 1, the view may lose records."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.storage.disk import DataDisk
    from flowplane_engine.storage.log.stream import Log

# For all partitions together. A single node copies its log at each start, which takes time and as much disk again.
MAX_UNVIEWED_BYTES: Final = 1024 * 1024 * 1024
# A log has this much between two snapshots anyway.
_MIN_KEPT_BYTES: Final = 8 * 1024 * 1024
HARMLESS_LAG: Final = 0.5
PATIENCE_SECONDS: Final = 60.0


def measure_lag(log: Log, viewed_position: int, disk: DataDisk) -> float:
    """Return the lag in one log."""
    if not (unviewed_bytes := _measure_unviewed(log, viewed_position)):
        return 0.0
    limit = min(MAX_UNVIEWED_BYTES, disk.free_bytes // 2, disk.spare_bytes) // max(len(disk.snapshot_bytes), 1)
    return unviewed_bytes / max(limit, _MIN_KEPT_BYTES)


def keeps_unviewed(log: Log, viewed_position: int, disk: DataDisk, *, is_peer_short_of_disk: bool) -> bool:
    """Return whether to keep the records that the view has not stored. Deleting them leaves a gap in the history."""
    unviewed_bytes = _measure_unviewed(log, viewed_position)
    if unviewed_bytes <= _MIN_KEPT_BYTES:
        return True
    if not disk.is_low:
        return not is_peer_short_of_disk and measure_lag(log, viewed_position, disk) <= 1
    in_all_logs = unviewed_bytes * max(len(disk.snapshot_bytes), 1)
    would_end_shortage = disk.spare_bytes + in_all_logs >= 0
    would_fill_disk = in_all_logs > min(MAX_UNVIEWED_BYTES, disk.free_bytes // 2)
    return not would_end_shortage and not would_fill_disk


def _measure_unviewed(log: Log, viewed_position: int) -> float:
    """Return the bytes of the records that the view has not stored.

    They are estimated from the mean size of a record until the stored records are deleted.
    """
    records = log.last_position - log.first_position + 1
    unviewed = min(log.last_position - viewed_position, records)
    if unviewed > 0:
        return log.size * unviewed / records
    return 0.0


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
        lag = 0.0
        total = 0
        now = time.monotonic()
        for log, position in self._list_positions():
            if position is None or position < log.first_position - 1:
                return None
            # A node keeps serving after its folder was deleted.
            with suppress(OSError):
                lag = max(lag, measure_lag(log, position, self._disk))
            total += position
        # A view that fails and reads the same records again does not advance.
        if lag <= HARMLESS_LAG or total > self._furthest:
            self._furthest = total
            self._advanced_at = now
        if now - self._advanced_at < PATIENCE_SECONDS:
            return lag
        return None
