"""Keeps the history and the outside events within their retention, and the view's share of the disk."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from flowplane_engine.events.retention import delete_events, share_disk
from flowplane_engine.projection import retention
from flowplane_engine.projection.database import measure_bytes
from flowplane_engine.projection.follower import MIN_SPARE_BYTES
from flowplane_engine.projection.large_trees import LargeTrees
from flowplane_engine.settings.damaged_files import release_damaged_view
from flowplane_engine.support.times import DAY

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.view.app import View


def delete_expired(view: View) -> Iterator[None]:
    """Delete the history that has outlived its retention. Yields between transactions."""
    periods = view.retention.periods
    days = periods.completed_days, periods.troubled_days, periods.message_days
    return retention.delete_old(view.database, view.retention_time, *(it * DAY for it in days))


def keep_within_disk(view: View) -> Iterator[None]:
    """Delete the past of large instance trees, and then what is oldest. Yields between transactions."""
    database, max_bytes, progress = view.database, view.settings.max_bytes, view.follower.progress
    large, before = LargeTrees(database, max_bytes), measure_bytes(database)[0]
    # History goes long before the tables would have to.
    room = progress.spare_bytes - 4 * MIN_SPARE_BYTES
    release_damaged_view(Path(view.settings.data), needs_room=room < 0)
    if progress.has_peer_with_room:
        # Lists, copies and backups would lack what this view deletes. If its disk fills up, it gets a copy later.
        room = max_bytes
    # No instance or event is deleted for the sake of these.
    yield from retention.delete_large_values(database, min(max_bytes - view.events.used_bytes, before + room))
    used = measure_bytes(database)[0]
    if used > before + room or used + view.events.used_bytes > max_bytes:
        yield from large.shorten()
    used = measure_bytes(database)[0]
    counted = max(used - large.measure(), 0)
    for_view, for_events = share_disk(max_bytes, room + before - used, counted, view.events.used_bytes)
    yield from retention.make_room(database, for_view, progress.now, large.measure)
    kept_ms = progress.now - view.retention_time + view.retention.periods.event_days * DAY
    yield from delete_events(view.events, for_events, progress.now, view.monitors.make_room, kept_ms)
