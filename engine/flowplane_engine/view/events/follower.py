"""Reads the event log into the file of events."""

from __future__ import annotations

import asyncio
import sqlite3
import zlib
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.event_log import EVENT_STREAM
from flowplane_engine.protocol.events.records import decode_record
from flowplane_engine.protocol.losses import LossCause, LossKind
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.heads import Head
from flowplane_engine.storage.log.holes import read_consecutive
from flowplane_engine.view.events.file import LaterFormat
from flowplane_engine.view.history.losses import LossCounter
from flowplane_engine.view.history.tables.database import transaction

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from flowplane_engine.protocol.event_log import Appended
    from flowplane_engine.protocol.messages import Progress
    from flowplane_engine.view.events.store import EventStore, RemoveOriginals
    from flowplane_engine.view.history.follower import Follower

_READ_RECORDS: Final = 500
# More than all nodes together can wait for.
_REMEMBERED_COUNTS: Final = 2000
_ADD_UNCOUNTED: Final = """
INSERT INTO uncounted_events VALUES (?1, ?2) ON CONFLICT (reader) DO UPDATE SET count = count + ?2"""


class _Repetition(Exception):
    """A record repeats a stored event, which may be erased."""


class EventFollower:
    """All views store the records in the log's order, so an event has the same number in each.

    A repeated event takes a number too, so reading records again changes the numbers of all later events. It also
    brings deleted events back. Only a proven loss is a reason for it.

    Attributes:
        is_blocked: the file cannot take the next record.
    """

    def __init__(
        self,
        store: EventStore,
        follower: Follower,
        history: sqlite3.Connection,
        prepare_removal: Callable[[], Awaitable[RemoveOriginals]],
    ) -> None:
        """`prepare_removal` is called after records were read that repeat an event, and before they are stored."""
        self.is_blocked = False
        self._store = store
        self._follower = follower
        self._history = history
        self._prepare_removal = prepare_removal
        self._reading = asyncio.Lock()
        self._counts: dict[tuple[str, int], list[int]] = {}
        self._verified: tuple[str, object] | None = None

    def find_position(self, stream: str) -> int:
        """Return the last record of an event log that is stored."""
        return self._find_last(stream)[0]

    async def follow(self, progress: Progress) -> bool:
        """Return whether the file has all that it can take of this report. Raises `RequestFailed`."""
        return progress.events is not None and await self._reach(progress.events)

    async def take(self, appended: Appended) -> list[int] | None:
        """Return how many events of each of a record's batches were new, or None if that is not known."""
        known = self._follower.progress.events
        if known and known.id == appended.stream:
            head = known
        else:
            head = Head(appended.stream)
        with suppress(RequestFailed):
            await self._reach(head._replace(last=appended.position), appended.record)
        return self._counts.pop((appended.stream, appended.position), None)

    async def _reach(self, head: Head, last_record: bytes = b"") -> bool:
        """A file that cannot take records leaves them in the log, and does not hold up the history."""
        if not head.last or not self._store.has_space:
            self.is_blocked = self.find_position(head.id) < head.last
            return True
        try:
            async with self._reading:
                has_reached = await self._verify(head) and await self._read(head, last_record)
        except (LaterFormat, sqlite3.OperationalError) as error:
            if isinstance(error, sqlite3.Error) and error.sqlite_errorcode != sqlite3.SQLITE_FULL:
                raise
            self.is_blocked = True
            return True
        self.is_blocked = False
        return has_reached

    async def _verify(self, head: Head) -> bool:
        """Read all again if a log server has lost the last stored record, and given its position to another."""
        if self._verified == (head.id, self._follower.connection):
            return True
        position, checksum = self._find_last(head.id)
        if checksum and position >= head.first:
            if found := await self._follower.fetch(EVENT_STREAM, position, 1):
                is_lost = found[0][0] == position and zlib.crc32(found[0][1]) != checksum
            elif position > head.last and await self._follower.ends_before(EVENT_STREAM, position):
                is_lost = True
            else:
                return False
            if is_lost:
                self._store_position(head.id, head.first - 1)
        self._verified = head.id, self._follower.connection
        return True

    async def _read(self, head: Head, last_record: bytes) -> bool:
        while (position := self.find_position(head.id)) < head.last:
            if last_record and position == head.last - 1:
                records = [(head.last, last_record)]
            else:
                read = partial(self._follower.fetch, EVENT_STREAM, position + 1, _READ_RECORDS)
                records = await read_consecutive(read, max(position + 1, head.first))
            first = records[0][0] if records else head.first
            if first > position + 1:
                if not self._follower.may_skip():
                    return False
                if records:
                    until = decode_record(records[0][1])[0].received_at
                else:
                    until = self._follower.progress.now
                if self._store.note_gap(self._history, until, is_certain=first > head.first):
                    losses = LossCounter(self._history, LossCause.LOG_TRUNCATED, self._follower.progress.now)
                    losses.add(LossKind.RECORDS, first - 1 - position)
                self._store_position(head.id, first - 1)
            elif not records or not self._store.has_space:
                return False
            try:
                self._store_records(head.id, records, None)
            except _Repetition:
                self._store_records(head.id, records, await self._prepare_removal())
        return True

    def _store_records(
        self, stream: str, records: Sequence[tuple[int, bytes]], remove_originals: RemoveOriginals | None
    ) -> None:
        """Without `remove_originals`, a repeated event raises `_Repetition`, and nothing is stored."""
        counts: dict[tuple[str, int], list[int]] = {}
        with transaction(database := self._store.database):
            for expected, (position, record) in enumerate(records, self.find_position(stream) + 1):
                if position != expected:
                    break
                added = counts[stream, position] = []
                for batch in decode_record(record):
                    if remove_originals:
                        remove_originals(database, batch)
                    added.append(self._store.add(batch.events, batch.received_at))
                    if added[-1] < len(batch.events) and not remove_originals:
                        raise _Repetition
                    if batch.reader:
                        database.execute(_ADD_UNCOUNTED, (batch.reader, added[-1]))
                self._store_position(stream, position, zlib.crc32(record))
        self._counts |= counts
        while len(self._counts) > _REMEMBERED_COUNTS:
            del self._counts[next(iter(self._counts))]

    def _find_last(self, stream: str) -> tuple[int, int]:
        query = "SELECT position, checksum FROM event_logs WHERE id = ?"
        return (self._store.exists and self._store.database.execute(query, (stream,)).fetchone()) or (0, 0)

    def _store_position(self, stream: str, position: int, checksum: int = 0) -> None:
        self._store.database.execute("REPLACE INTO event_logs VALUES (?, ?, ?)", (stream, position, checksum))
