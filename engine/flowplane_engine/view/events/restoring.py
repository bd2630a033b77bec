"""Adds a backup's events to those that the data folder has."""

from __future__ import annotations

import sqlite3
import sys
from contextlib import closing
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.events.cloudevents import Event
from flowplane_engine.protocol.events.records import decode_record
from flowplane_engine.protocol.history import EVENT_RECORDS, EVENTS_COPY, GAP_POSITION, ORIGINALS
from flowplane_engine.protocol.losses import LossKind
from flowplane_engine.storage.log import frames
from flowplane_engine.support.files import rename_durably
from flowplane_engine.view.history.tables.database import is_damage, transaction

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from flowplane_engine.view.events.store import EventStore, RemoveOriginals
    from flowplane_engine.view.history.losses import LossCounter

_AT_ONCE: Final = 100


def restore_events(
    restored: Path,
    until: int | None,
    open_store: Callable[[], EventStore],
    history: sqlite3.Connection,
    losses: LossCounter,
    remove_originals: RemoveOriginals,
) -> Iterator[None]:
    """A restore in place keeps later events, which have happened all the same. Yields between transactions."""
    data = restored.parent
    copy = restored / EVENTS_COPY
    file = data / ORIGINALS[EVENTS_COPY]
    records = restored / EVENT_RECORDS
    if copy.exists() and not file.exists():
        file.parent.mkdir(mode=0o700, exist_ok=True)
        rename_durably(copy, file)
    store = open_store()
    if not store.exists and not (store.is_unused and records.exists()):
        return
    with closing(store.database):
        oldest = store.database.execute("SELECT number, received_at FROM events ORDER BY number LIMIT 1").fetchone()
        # A file that has deleted nothing may have replaced a lost one. Any other lacks only what was too old.
        since = oldest[1] if oldest and oldest[0] > 1 else 0
        if copy.exists() and not since:
            yield from _add_copy(store, copy, oldest[1] if oldest else sys.maxsize)
        has_gap = False
        for position, record in frames.read_all(records) if records.exists() else ():
            if position == GAP_POSITION:
                _note_gap(store, history, int(record), losses)
                continue
            with transaction(store.database):
                for batch in decode_record(record) if record else ():
                    if has_gap:
                        _note_gap(store, history, batch.received_at, losses)
                    if since <= batch.received_at <= (until or batch.received_at):
                        remove_originals(store.database, batch)
                        store.add(batch.events, batch.received_at)
                    has_gap = False
            has_gap |= not record
            yield


def _note_gap(store: EventStore, history: sqlite3.Connection, until: int, losses: LossCounter) -> None:
    if store.note_gap(history, until):
        losses.add(LossKind.LOG_ENDS, 1)


def _add_copy(store: EventStore, copy: Path, until: int) -> Iterator[None]:
    with closing(sqlite3.connect(copy)) as source:
        try:
            query = "SELECT received_at, source, id, type, subject, time, content FROM events WHERE received_at <= ?"
            rows = source.execute(query, (until,))
            while some := rows.fetchmany(_AT_ONCE):
                with transaction(store.database):
                    for received_at, *members in some:
                        store.add([Event(*members)], received_at)
                yield
        except sqlite3.DatabaseError as error:
            # The backup may have the damage that cost the file, and the gap is stored already.
            if not is_damage(error):
                raise
