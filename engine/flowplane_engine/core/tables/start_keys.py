"""Remembers which instance each idempotency key has started, for a day.

A day has far more starts than running instances, so a key is 44 bytes in an array and no object. Only digests are kept,
which leaves nothing to erase. Keys leave when a later instance starts, so they need no events and no data format.
"""

from __future__ import annotations

import struct
from bisect import bisect_left
from hashlib import blake2b
from typing import Final, NamedTuple

import msgspec

from flowplane_engine.core.rejections import CommandRejected, RejectionCode

HOURS_REMEMBERED: Final = 24
_HOUR_MS: Final = 3_600_000
_KEY_BYTES: Final = 16
_REQUEST_BYTES: Final = 8
# A fingerprint, the keys of the instance and of its process, and the hour of the start.
_RECORD: Final = struct.Struct(f">{_KEY_BYTES + _REQUEST_BYTES}sqqI")
# A lookup scans one shard, which takes microseconds among a million keys.
_SHARDS: Final = 1024
_MEMORY_SHARE: Final = 10
_BYTES_WITHOUT_LIMIT: Final = 128 * 1024 * 1024


class FirstStart(NamedTuple):
    """What a key has started."""

    instance_key: int
    process_key: int


def make_fingerprint(idempotency_key: str, request: object) -> bytes:
    """Return the digests of a key and of its request, whose members may come in any order."""
    key = blake2b(idempotency_key.encode(), digest_size=_KEY_BYTES)
    content = msgspec.json.encode((idempotency_key, request), order="sorted")
    return key.digest() + blake2b(content, digest_size=_REQUEST_BYTES).digest()


class StartKeys(msgspec.Struct, array_like=True):
    """The keys of one partition, also as a snapshot has them.

    Attributes:
        shift: the sum of the clock's steps backwards, so that hours only rise.
        counts: the number of keys from each hour.
        shards: the records, the oldest first.
    """

    shift: int = 0
    counts: dict[int, int] = {}
    shards: list[bytearray] = []

    def find(self, fingerprint: bytes, now: int) -> FirstStart | None:
        """Return what this request has started before.

        Raises:
            CommandRejected: its key came with another request.
        """
        if not self.shards:
            return None
        position = self._find_shard(fingerprint).rfind(fingerprint[:_KEY_BYTES])
        if position < 0:
            return None
        known, instance_key, process_key, hour = _RECORD.unpack_from(self._find_shard(fingerprint), position)
        if hour < self._find_first_hour(now):
            return None
        if known != fingerprint:
            reason = f"This Idempotency-Key has started the process instance {instance_key} with another request."
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"{reason} Give each start its own key.")
        return FirstStart(instance_key, process_key)

    def check_room(self, now: int, memory_bytes: int, partitions: int) -> None:
        """Raise `CommandRejected` if this partition's share of a node's memory has no room for another key."""
        limit = (memory_bytes // _MEMORY_SHARE or _BYTES_WITHOUT_LIMIT) // partitions // _RECORD.size
        first = self._find_first_hour(now)
        if sum(count for hour, count in self.counts.items() if hour >= first) >= limit:
            raise CommandRejected(
                RejectionCode.NO_ROOM,
                f"The cluster has room for {limit * partitions:,} idempotency keys in {HOURS_REMEMBERED} hours, and "
                "nothing was started. Wait until keys expire, resize the cluster, or start without a key.",
            )

    def add(self, fingerprint: bytes, start: FirstStart, now: int) -> None:
        """Remember a start."""
        hour = (now + self.shift) // _HOUR_MS
        if hour not in self.counts:
            self.expire(now)
        self.counts[hour] = self.counts.get(hour, 0) + 1
        self.shards = self.shards or [bytearray() for _ in range(_SHARDS)]
        self._find_shard(fingerprint).extend(_RECORD.pack(fingerprint, *start, hour))

    def expire(self, now: int) -> None:
        """Free the memory of the keys that no longer count."""
        first = self._find_first_hour(now)
        if min(self.counts, default=first) < first:
            self.counts = {hour: count for hour, count in self.counts.items() if hour >= first}
            for index, shard in enumerate(self.shards):
                self.shards[index] = _keep_from(first, shard)

    def _find_first_hour(self, now: int) -> int:
        return (now + self.shift) // _HOUR_MS - HOURS_REMEMBERED

    def _find_shard(self, fingerprint: bytes) -> bytearray:
        return self.shards[int.from_bytes(fingerprint[:2]) % len(self.shards)]


def _keep_from(hour: int, shard: bytearray) -> bytearray:
    positions = range(0, len(shard), _RECORD.size)
    expired = bisect_left(positions, hour, key=lambda position: _RECORD.unpack_from(shard, position)[-1])
    return shard[_RECORD.size * expired :]
