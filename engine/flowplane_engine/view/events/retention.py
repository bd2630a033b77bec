"""Deletes the events that arrived first: by their age, and sooner if their file grows too large."""

from __future__ import annotations

import math
from contextlib import closing
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.losses import LossKind
from flowplane_engine.view.history.retention import EVENTS_MS
from flowplane_engine.view.history.tables.database import release_unused, transaction

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterator

    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.history.losses import LossCounter

# More than a commit adds, so that deleting catches up with a flood.
_AT_ONCE: Final = 2000
_SLICES: Final = 50
_OLDEST: Final = f"SELECT number, received_at, length(content) FROM events ORDER BY number LIMIT {_AT_ONCE}"
_OLDEST_ARRIVAL: Final = "SELECT received_at FROM events ORDER BY number LIMIT 1"
_UNCOUNT_TYPES: Final = """
UPDATE event_types SET count = count - deleted
FROM (SELECT source, type, count(*) AS deleted FROM events NOT INDEXED WHERE number <= ? GROUP BY 1, 2) AS old
WHERE (event_types.source, event_types.type) = (old.source, old.type)"""


def share_disk(max_bytes: int, view_bytes: int, events_bytes: int) -> tuple[int, int]:
    """Return the limits of the view's file and of the events'. Each gets half, and what the other does not use.

    Args:
        max_bytes: what both may take together.
        view_bytes: what the view's file holds now.
        events_bytes: what the file of events holds now.
    """
    half = max_bytes // 2
    return max_bytes - min(events_bytes, half), max_bytes - min(view_bytes, half)


def delete_events(
    store: EventStore,
    max_bytes: int,
    now: int,
    delete_cases: Callable[[int, LossCounter], Iterator[None]],
    losses: LossCounter,
    kept_ms: int = EVENTS_MS,
) -> Iterator[None]:
    """Delete the oldest events and cases until none is too old and the file is this small. Yields between steps.

    `delete_cases` deletes the cases that are older than all events, while the file is larger than it is told.
    """
    if not store.exists:
        return
    while _delete_oldest(store, now - kept_ms, math.inf):
        yield
    yield from delete_cases(max_bytes, losses)
    while (excess_bytes := store.used_bytes - max_bytes) > 0 and store.last_number:
        (oldest,) = store.database.execute(_OLDEST_ARRIVAL).fetchone()
        # A short time at once, because the cases of the engine's records may fill the file between a few events.
        _delete_oldest(store, oldest + 1 + max(now - oldest, 0) // _SLICES, excess_bytes, losses)
        yield
        yield from delete_cases(max_bytes, losses)
    yield from release_unused(store.database)


def _delete_oldest(store: EventStore, before: int, excess_bytes: float, losses: LossCounter | None = None) -> bool:
    database = store.database
    if number := _find_last_to_delete(database, before, excess_bytes):
        with transaction(database):
            for delete_dependents in store.before_deletion:
                delete_dependents(number)
            database.execute(_UNCOUNT_TYPES, (number,))
            database.execute("DELETE FROM event_types WHERE count <= 0")
            count = database.execute("DELETE FROM events WHERE number <= ?", (number,)).rowcount
            if losses:
                losses.add(LossKind.EVENTS, count)
    return bool(number)


def _find_last_to_delete(database: sqlite3.Connection, before: int, excess_bytes: float) -> int:
    last = 0
    with closing(database.execute(_OLDEST)) as rows:
        for number, received_at, size in rows:
            if excess_bytes <= 0 or received_at >= before:
                break
            # Deleting it frees up to this much, with its columns, its index entries and the monitors' rows.
            last = number
            excess_bytes = excess_bytes - 3 * size
    return last
