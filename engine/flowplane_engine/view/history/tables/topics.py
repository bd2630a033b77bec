"""How the table `topics` recognizes a correlation key without keeping its text.

A topic has the key's hash, followed by the keys of the instance that has waited and of its top-level instance. It
outlasts them, and may be in another cell, so only these keys let an erasure find it. A hash alone stands for a received
message, or for a subscription of this cell until the view has read the log of its instance.
"""

from __future__ import annotations

import struct
from hashlib import blake2b
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable

_HASH_BYTES: Final = 8
_INSTANCE: Final = struct.Struct(">q")
# An instance's key is positive, so its first byte is below this one.
_OF_KEY: Final = "topics.correlation_key BETWEEN hash_key({0}) AND hash_key({0}, x'ff')"
# Whether an instance has waited for a row of `messages`. Releases up to 1.7.0 have stored the key's text.
WAS_AWAITED: Final = f"""(
    EXISTS (SELECT 1 FROM topics WHERE topics.name = messages.name AND {_OF_KEY.format("messages.correlation_key")})
    OR EXISTS (SELECT 1 FROM topics WHERE (name, correlation_key) = (messages.name, messages.correlation_key)))"""
# Notes a name, a key and a time whose instance is not known. It adds no topic that would outlast a known one's erasure.
RENEW_TOPIC: Final = f"""
INSERT OR REPLACE INTO topics VALUES (?1, coalesce(
    (SELECT max(correlation_key) FROM topics WHERE name = ?1 AND {_OF_KEY.format("?2")}), hash_key(?2)
), ?3)"""


def hash_key(key: str, suffix: bytes = b"") -> bytes:
    """Return how a topic begins for a correlation key. SQL has this function too."""
    return blake2b(key.encode(), digest_size=_HASH_BYTES).digest() + suffix


def add_instances(key_hash: bytes, instances: Iterable[int]) -> bytes:
    """Return what a topic has in place of a correlation key."""
    return key_hash + b"".join(map(_INSTANCE.pack, dict.fromkeys(instances)))


def split_topic(stored: bytes) -> tuple[bytes, list[int]]:
    """Undo `add_instances`."""
    return stored[:_HASH_BYTES], [key for (key,) in _INSTANCE.iter_unpack(stored[_HASH_BYTES:])]
