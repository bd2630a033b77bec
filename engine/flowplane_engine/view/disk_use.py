"""Keeps the history and the outside events within their retention, and the view's share of the disk.

The history may be the only copy. So it is deleted early only if that ends the shortage, and each deletion is counted.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.history import ORIGINALS
from flowplane_engine.protocol.losses import LossCause
from flowplane_engine.support.times import DAY
from flowplane_engine.view.events.retention import delete_events, share_disk
from flowplane_engine.view.history import retention
from flowplane_engine.view.history.deletable import measure_deletable
from flowplane_engine.view.history.follower import MIN_SPARE_BYTES
from flowplane_engine.view.history.large_trees import LargeTrees
from flowplane_engine.view.history.losses import LossCounter
from flowplane_engine.view.history.sums.store import compact_sums
from flowplane_engine.view.history.tables.database import measure_bytes, release_unused, shrink_file
from flowplane_engine.view.settings.damaged_files import measure_damaged_view, release_damaged_view

if TYPE_CHECKING:
    from collections.abc import Generator, Iterator

    from flowplane_engine.view.app import View

# The oldest history is deleted well before the view would have to pause, and miss the newest.
_WANTED_SPARE_BYTES: Final = 4 * MIN_SPARE_BYTES
# A short disk leaves the file of events this much. Deleting the last events would hardly help the engine.
_MIN_EVENTS_BYTES: Final = 16 * 1024 * 1024
_SUMS_SHARE: Final = 0.1


def delete_expired(view: View) -> Iterator[None]:
    """Delete the history that has outlived its retention. Yields between transactions."""
    periods = view.retention.periods
    days = periods.completed_days, periods.troubled_days, periods.message_days
    yield from retention.delete_old(view.database, view.retention_time, *(it * DAY for it in days))
    yield from compact_sums(view.database, view.retention_time, int(_SUMS_SHARE * _find_limit(view)))


def keep_within_limit(view: View) -> Iterator[None]:
    """Keep history and events within `--view-disk`. Yields between transactions."""
    database = view.database
    max_bytes = _find_limit(view)
    now = view.follower.progress.now
    losses = LossCounter(database, LossCause.SIZE_LIMIT, now)
    large = LargeTrees(database, max_bytes, losses)
    release_damaged_view(Path(view.settings.data), needs_space=False)
    if measure_used(view) > max_bytes:
        yield from large.shorten()

    def measure_history() -> int:
        return max(measure_bytes(database)[0] - large.measure(), 0)

    for_history, _ = share_disk(max_bytes, measure_history(), view.events.used_bytes)
    tolerated = yield from _find_tolerated_excess(view, measure_history() - for_history)
    # Values go first, so that no instance or event is deleted for their sake.
    for_values = max_bytes + tolerated + large.measure() - view.events.used_bytes
    yield from retention.delete_large_values(database, for_values, losses)
    yield from retention.free_space(database, for_history + tolerated, now, losses, large.measure)
    _, for_events = share_disk(max_bytes, measure_history(), view.events.used_bytes)
    yield from _delete_events(view, for_events, losses)


def _find_tolerated_excess(view: View, excess_bytes: int) -> Generator[None, None, int]:
    """Return by how much the history may stay above its limit.

    If running instances alone exceed the limit, no deletion reaches it. Ended instances then keep half of the limit.
    """
    deletable = yield from measure_deletable(view.database, excess_bytes)
    if deletable >= excess_bytes:
        return 0
    surplus = max(deletable - _find_limit(view) // 2, 0)
    # Without a surplus, what the view stores during this round must not count as an excess either.
    if surplus:
        return excess_bytes - surplus
    return excess_bytes + _find_limit(view)


def is_disk_short(view: View) -> bool:
    """Return whether the disk is short, and no other node has space for the history.

    Lists, copies and backups would lack what one view deletes. So a view rather pauses while another one has space.
    """
    progress = view.follower.progress
    return progress.spare_bytes < _WANTED_SPARE_BYTES and not progress.has_peer_with_room


def end_disk_shortage(view: View) -> Iterator[None]:
    """Delete the oldest history and events if that ends the disk's shortage, and otherwise nothing."""
    if not is_disk_short(view):
        return
    data = Path(view.settings.data)
    missing = _WANTED_SPARE_BYTES - view.follower.progress.spare_bytes - _measure_unreleased(view)
    needed = missing - measure_damaged_view(data)
    if missing > 0 and needed < measure_used(view):
        in_events = max(view.events.used_bytes - _MIN_EVENTS_BYTES, 0)
        in_history = yield from measure_deletable(view.database, needed)
        if in_history + in_events >= needed and is_disk_short(view):
            release_damaged_view(data, needs_space=True)
            yield from _free(view, needed, in_events)
    for database in (view.database, *([view.events.database] if view.events.exists else [])):
        yield from release_unused(database, 0)
        # This also empties the write-ahead log.
        shrink_file(database, 1)


def _free(view: View, needed_bytes: int, in_events: int) -> Iterator[None]:
    """Free so many bytes. History and events give them in proportion to their sizes."""
    if needed_bytes <= 0:
        return
    database = view.database
    now = view.follower.progress.now
    losses = LossCounter(database, LossCause.DISK_SHORTAGE, now)
    target = measure_used(view) - needed_bytes
    yield from retention.delete_large_values(database, target - view.events.used_bytes, losses)
    if measure_used(view) > target:
        yield from LargeTrees(database, _find_limit(view), losses).shorten()
    excess = max(measure_used(view) - target, 0)
    from_events = excess * in_events // measure_used(view)
    yield from retention.free_space(database, target - view.events.used_bytes + from_events, now, losses)
    yield from _delete_events(view, max(target - measure_bytes(database)[0], _MIN_EVENTS_BYTES), losses)


def _delete_events(view: View, max_bytes: int, losses: LossCounter) -> Iterator[None]:
    now = view.follower.progress.now
    kept_ms = now - view.retention_time + view.retention.periods.event_days * DAY
    return delete_events(view.events, max_bytes, now, view.monitors.free_space, losses, kept_ms)


def _find_limit(view: View) -> int:
    return max(view.settings.max_bytes, view.follower.progress.history_limit_bytes)


def measure_used(view: View) -> int:
    """Return what history and events take together."""
    return measure_bytes(view.database)[0] + view.events.used_bytes


def _measure_unreleased(view: View) -> int:
    """Return the bytes that the files hold without data. While a backup reads them, deleting more frees nothing."""
    files = (file for name in ORIGINALS.values() for file in Path(view.settings.data).glob(f"{name}*"))
    return max(sum(file.stat().st_size for file in files) - measure_used(view), 0)
