"""Remembers which instance each idempotency key has started, for a day. Older keys are paged to disk."""

from __future__ import annotations

from itertools import chain
from math import inf
from typing import TYPE_CHECKING, Any, Final, cast

from flowplane_engine.core.paging.key_pages import KeyPages
from flowplane_engine.core.records.events import KeyHomesChanged, StartKeysExpired
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.snapshot_rows import release_mapping
from flowplane_engine.core.tables.start_keys import (
    HOURS_REMEMBERED,
    RECORD,
    SHARDS,
    FirstStart,
    KeyHomes,
    StartKeysRow,
    find_record,
    find_shard,
    measure_expired,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.paging.pages import Pages
    from flowplane_engine.core.records.events import Event

_HOUR_MS: Final = 3_600_000
# Deleting so many pages between two batches takes a few milliseconds.
_PAGES_AT_ONCE: Final = 200


class StartKeyTable:
    """The keys of one partition. They expire when a later instance starts, which needs no event of its own."""

    def __init__(self, pages: Pages) -> None:
        self.homes = KeyHomes()
        self.memory_bytes = 0
        self._pages = pages
        # See `StartKeysRow`. The records in memory are younger than those on disk.
        self._shift = 0
        self._counts: dict[int, int] = {}
        self._shards: dict[int, bytearray] = {}

    @property
    def appliers(self) -> dict[type[Event], Callable[[Any], None]]:
        """The functions that apply this table's events."""
        return {StartKeysExpired: lambda event: self.expire(event.time), KeyHomesChanged: self._change_homes}

    def find(self, fingerprint: bytes, now: int) -> FirstStart | None:
        """Return what this request has started before.

        Raises:
            CommandRejected: its key came with another request.
        """
        record = find_record(self._shards.get(find_shard(fingerprint), b""), fingerprint)
        if record is None and self._pages.totals.key_ranges:
            record = self._on_disk.find(fingerprint)
        if record is None:
            return None
        known, instance_key, process_key, hour = RECORD.unpack(record)
        if hour < self._find_first_hour(now) or hour not in self._counts:
            return None
        if known != fingerprint:
            reason = f"This Idempotency-Key has started the process instance {instance_key} with another request."
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"{reason} Give each start its own key.")
        return FirstStart(instance_key, process_key)

    def count(self, now: int) -> int:
        """Count the keys that have not expired."""
        first = self._find_first_hour(now)
        return sum(count for hour, count in self._counts.items() if hour >= first)

    def has_expired(self, now: int) -> bool:
        """Return whether `expire` would change anything."""
        return min(chain(self._counts, self.homes.raised_in.values()), default=inf) < self._find_first_hour(now)

    # Events -----------------------------------------------------------------------------------------------------------

    def add(self, fingerprint: bytes, start: FirstStart, now: int) -> None:
        """Remember a start."""
        hour = self._find_hour(now)
        if hour not in self._counts:
            self.expire(now)
        self._counts[hour] = self._counts.get(hour, 0) + 1
        self._shards.setdefault(find_shard(fingerprint), bytearray()).extend(RECORD.pack(fingerprint, *start, hour))
        self.memory_bytes += RECORD.size

    def discard(self, fingerprint: bytes, instance_key: int) -> None:
        """Forget the newest start, which was rolled back. Its record may not have been added yet."""
        records = self._shards.get(find_shard(fingerprint))
        if not records:
            return
        _, last_key, _, hour = RECORD.unpack(records[-RECORD.size :])
        if last_key == instance_key:
            del records[-RECORD.size :]
            self.memory_bytes -= RECORD.size
            self._counts[hour] -= 1
            if not self._counts[hour]:
                del self._counts[hour]

    def expire(self, now: int) -> None:
        """Forget the keys that no longer count. `page_out` frees their disk space later."""
        if not self.has_expired(now):
            return
        first = self._find_first_hour(now)
        self._counts = {hour: count for hour, count in self._counts.items() if hour >= first}
        for records in self._shards.values():
            del records[: measure_expired(records, first)]
        self.memory_bytes = sum(map(len, self._shards.values()))
        totals = self._pages.totals
        totals.expired_shards = list(totals.key_ranges)
        for count, hour in list(self.homes.raised_in.items()):
            if hour < first:
                del self.homes.raised_in[count]
                self.homes.drained = count

    def set_clock_back(self, milliseconds: int) -> None:
        """Let each key keep its remaining time."""
        if self._counts or self.homes.raised_in:
            self._shift += milliseconds
            return
        # Hours may repeat now, so the expired records that are still on disk would count again.
        for shard in list(self._pages.totals.key_ranges):
            self._on_disk.delete_expired(shard, inf)

    def _change_homes(self, event: KeyHomesChanged) -> None:
        if event.count > self.homes.count:
            self.homes.count = event.count
            self.homes.raised_in[event.count] = self._find_hour(event.time)
        self.homes.settled = event.settled

    def _find_hour(self, now: int) -> int:
        return (now + self._shift) // _HOUR_MS

    def _find_first_hour(self, now: int) -> int:
        return self._find_hour(now) - HOURS_REMEMBERED

    # Pages and snapshots ----------------------------------------------------------------------------------------------

    @property
    def _on_disk(self) -> KeyPages:
        return KeyPages(self._pages.store, self._pages.totals.key_ranges)

    def page_out(self, budget: int) -> None:
        """Delete some expired pages, and move the fullest shards to disk until the others fit into so many bytes."""
        expired_shards = self._pages.totals.expired_shards
        visited_pages = 0
        while expired_shards and visited_pages < _PAGES_AT_ONCE:
            visited_pages += 1 + self._on_disk.delete_expired(expired_shards.pop(), min(self._counts, default=inf))
        if self.memory_bytes <= budget:
            return
        by_size = sorted(self._shards, key=lambda shard: len(self._shards[shard]))
        while self.memory_bytes > budget:
            shard = by_size.pop()
            self._on_disk.append(shard, bytes(self._shards[shard]))
            self.memory_bytes -= len(self._shards.pop(shard))

    def make_row(self) -> StartKeysRow:
        """Return what is in memory, for a snapshot."""
        shards = [self._shards.get(shard, b"") for shard in range(SHARDS if self._counts else 0)]
        return StartKeysRow(self._shift, self._counts, cast("list[memoryview]", shards), self.homes)

    def load(self, row: StartKeysRow, make_room: Callable[[int], None]) -> None:
        """Fill the empty table from a snapshot. `make_room` is told of each shard's bytes, and may page out."""
        self._shift = row.shift
        self._counts = row.counts
        self.homes = row.homes
        for shard, records in enumerate(row.shards):
            if records:
                self._shards[shard] = bytearray(records)
                self.memory_bytes += len(records)
                release_mapping(records)
                make_room(len(records))
