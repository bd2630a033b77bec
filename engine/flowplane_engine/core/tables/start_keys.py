"""The stored form of idempotency keys. `core.state.start_key_table` keeps them.

A day has far more starts than running instances, so a key is a record of 44 bytes in an array, and no object. Only
digests are kept, which leaves nothing to erase.
"""

from __future__ import annotations

import struct
from bisect import bisect_left
from hashlib import blake2b
from typing import Final, NamedTuple

import msgspec

HOURS_REMEMBERED: Final = 24
KEY_BYTES: Final = 16
_REQUEST_BYTES: Final = 8
# A fingerprint, the keys of the instance and of its process, and the hour of the start.
RECORD: Final = struct.Struct(f">{KEY_BYTES + _REQUEST_BYTES}sqqI")
# A lookup reads only one shard, which the first bytes of the fingerprint choose.
SHARDS: Final = 1024
SHARD_BYTES: Final = 2


class FirstStart(NamedTuple):
    """What a key has started."""

    instance_key: int
    process_key: int


class KeyHomes(msgspec.Struct, array_like=True):
    """Over how many partitions the keys are spread, as one partition has logged it. All is 0 until the cluster grows.

    Attributes:
        count: this partition takes no new key that belongs to another of so many homes.
        raised_in: the hour of each raise of `count` that is younger than the keys' expiry.
        drained: this partition holds no key any more that belongs to another of so many homes.
        settled: every partition has drained this far.
    """

    count: int = 0
    raised_in: dict[int, int] = {}
    drained: int = 0
    settled: int = 0


class StartKeysRow(msgspec.Struct, array_like=True):
    """The keys of one partition in a snapshot.

    Attributes:
        shift: the sum of the clock's steps backwards, so that hours only rise.
        counts: the number of keys from each hour.
        shards: the records, the oldest first.
    """

    shift: int = 0
    counts: dict[int, int] = {}
    shards: list[memoryview] = []
    homes: KeyHomes = msgspec.field(default_factory=KeyHomes)


def make_fingerprint(idempotency_key: str, request: object) -> bytes:
    """Return the digests of a key and of its request, whose members may come in any order."""
    key = blake2b(idempotency_key.encode(), digest_size=KEY_BYTES)
    content = msgspec.json.encode((idempotency_key, request), order="sorted")
    return key.digest() + blake2b(content, digest_size=_REQUEST_BYTES).digest()


def find_shard(fingerprint: bytes) -> int:
    """Return the number of a key's shard."""
    return int.from_bytes(fingerprint[:SHARD_BYTES]) % SHARDS


def find_record(records: bytes | bytearray, fingerprint: bytes) -> bytes | None:
    """Return the latest record of a key, whatever its request."""
    position = records.rfind(fingerprint[:KEY_BYTES])
    if position < 0:
        return None
    return bytes(records[position : position + RECORD.size])


def measure_expired(records: bytes | bytearray, first_hour: float) -> int:
    """Return the bytes of the records from before an hour."""
    positions = range(0, len(records), RECORD.size)
    count = bisect_left(positions, first_hour, key=lambda position: RECORD.unpack_from(records, position)[-1])
    return count * RECORD.size
