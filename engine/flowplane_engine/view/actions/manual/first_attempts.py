"""Remembers what has become of the requests that may be repeated."""

from __future__ import annotations

import asyncio
import math
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, NamedTuple
from weakref import WeakValueDictionary

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.times import MINUTE
from flowplane_engine.view.stalls.stall import count_of

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Awaitable, Callable

# The table is limited, because every view and every backup has all its rows.
_MAX_ROWS: Final = 50_000
_TABLE: Final = """
CREATE TABLE IF NOT EXISTS first_attempts (id INTEGER PRIMARY KEY AUTOINCREMENT, key BLOB, timeline INT, expires_at INT,
    request BLOB, command_id TEXT, sent_at INT, result BLOB);
CREATE INDEX IF NOT EXISTS first_attempts_by_key ON first_attempts (key);
CREATE INDEX IF NOT EXISTS first_attempts_by_request ON first_attempts (request);
CREATE INDEX IF NOT EXISTS first_attempts_by_expiry ON first_attempts (expires_at);
"""
# A restore begins a new timeline. It may have kept or undone an earlier request, so that one's outcome is unknown.
_FIND: Final = """
SELECT request, command_id, sent_at, CASE WHEN timeline = ?3 THEN result END FROM first_attempts
WHERE (key = ?1 OR (request = ?2 AND timeline = ?3)) AND +expires_at > ?4 ORDER BY key IS ?1 DESC"""
_FINISH: Final = "UPDATE first_attempts SET timeline = ?, result = ? WHERE request = ?"
# The id of a released row is used again, because gaps would spread the rows over ever more replicated entries.
_INSERT: Final = "INSERT INTO first_attempts VALUES ((SELECT max(id) + 1 FROM first_attempts), ?, ?, ?, ?, ?, ?, ?)"
_EXPIRE: Final = (
    "DELETE FROM first_attempts WHERE id IN (SELECT id FROM first_attempts WHERE expires_at <= ? LIMIT 500)"
)


class FirstAttempt(NamedTuple):
    """A request that may have reached the engine.

    Attributes:
        request: the digest of its route and body.
        command_id: the idempotency key with which the view sends its command to the engine.
        result: the JSON of its response, or None while its outcome is unknown.
    """

    request: bytes
    command_id: str
    sent_at: int
    result: bytes | None = None


class FirstAttempts:
    """The table is replicated. It has only digests and the keys of instances, so there is nothing to erase."""

    def __init__(self, database: sqlite3.Connection, replicate: Callable[[], Awaitable[None]] | None) -> None:
        self._database = database
        self._replicate = replicate
        self._locks: WeakValueDictionary[bytes, asyncio.Lock] = WeakValueDictionary()
        database.executescript(_TABLE)

    def find_lock(self, digest: bytes) -> asyncio.Lock:
        """Return the lock on which the repeats of a request wait for it."""
        return self._locks.setdefault(digest, asyncio.Lock())

    def find(self, key: bytes | None, request: bytes, timeline: int, now: int) -> FirstAttempt | None:
        """Return the attempt with this key, or else that of an equal request."""
        row = self._database.execute(_FIND, (key, request, timeline, now)).fetchone()
        return FirstAttempt(*row) if row else None

    async def reserve(self, key: bytes | None, attempt: FirstAttempt, timeline: int, expires_at: int) -> None:
        """Return when any view that takes over will know that the request may have been sent.

        Raises:
            Refused: the table is full. Forgetting another request early would let its repeat take effect again.
        """
        self._database.execute(_EXPIRE, (attempt.sent_at,))
        self._check_capacity(attempt.sent_at)
        self._database.execute(_INSERT, (key, timeline, expires_at, *attempt))
        try:
            if self._replicate is not None:
                await self._replicate()
        except asyncio.CancelledError:
            self.release(attempt)
            raise

    def _check_capacity(self, now: int) -> None:
        (count,) = self._database.execute("SELECT count(*) FROM first_attempts").fetchone()
        if count < _MAX_ROWS:
            return
        (next_expiry,) = self._database.execute("SELECT min(expires_at) FROM first_attempts").fetchone()
        minutes = max(math.ceil((next_expiry - now) / MINUTE), 1)
        detail = (
            f"This cluster already remembers {_MAX_ROWS:,} idempotency keys and request ids, which is its limit. "
            f"Nothing was changed. Try again in {count_of(minutes, 'minute')}, when the next one expires, "
            "or use the cluster's own REST or gRPC API."
        )
        # A 503 would leave open whether anything has changed.
        raise Refused(detail, HTTPStatus.CONFLICT, "RESOURCE_EXHAUSTED")

    def finish(self, attempt: FirstAttempt, timeline: int, result: bytes) -> None:
        """Store the result for the repeats."""
        self._database.execute(_FINISH, (timeline, result, attempt.request))

    def release(self, attempt: FirstAttempt) -> None:
        """Forget a request that has had no effect, so that it can be corrected and sent with the same key."""
        self._database.execute("DELETE FROM first_attempts WHERE request = ?", (attempt.request,))
