"""Remembers the ids of the messages of Kafka sources beyond their time to live, after which the engine forgets them."""

from __future__ import annotations

from hashlib import blake2b
from typing import TYPE_CHECKING, Final, Literal

import msgspec

from flowplane_engine.protocol.losses import LossKind
from flowplane_engine.view.history.tables.gaps import find_known_since, list_gaps

if TYPE_CHECKING:
    import sqlite3

Answer = Literal["yes", "no", "unknown"]
# Ids of another length are not stored, so most messages of other senders cost nothing.
SOURCE_ID_LENGTH: Final = 32

_WAS_KEPT: Final = "SELECT 1 FROM message_ids CROSS JOIN messages USING (key) WHERE digest = ? AND expires_at > ?"
_HAS_LOST: Final = "SELECT 1 FROM losses WHERE kind = ? AND last_at >= ?"


def digest_message(name: str, correlation_key: str, message_id: str) -> bytes:
    """Return a digest of what makes two messages the same to the engine."""
    return blake2b(msgspec.json.encode((name, correlation_key, message_id)), digest_size=12).digest()


def look_up_message(database: sqlite3.Connection, digest: bytes, since: int, retained_since: int) -> Answer:
    """Return whether the engine has had a message at or after a time."""
    if database.execute(_WAS_KEPT, (digest, since)).fetchone():
        return "yes"
    known_since = max(retained_since, find_known_since(list_gaps(database, "history")))
    if since <= known_since or database.execute(_HAS_LOST, (LossKind.MESSAGES, since)).fetchone():
        return "unknown"
    return "no"
