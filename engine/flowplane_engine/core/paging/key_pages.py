"""The idempotency keys on disk. Unlike other pages, they are read where they are, and never return to memory.

A shard's records are numbered in the order of their starts, and fill one page after another. One further page has a
tag for each record: a few bytes of its digest. A lookup reads the tags, and a page of records only if a tag matches.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, cast

from flowplane_engine.core.paging.page_rows import Kind
from flowplane_engine.core.tables.start_keys import RECORD, SHARD_BYTES, find_record, find_shard, measure_expired

if TYPE_CHECKING:
    from flowplane_engine.core.paging.page_rows import PageStore, Totals
    from flowplane_engine.core.tables.snapshot_rows import Tables

# So many fill one block of the page file.
_RECORDS_IN_A_PAGE: Final = 91
_PAGE_BYTES: Final = _RECORDS_IN_A_PAGE * RECORD.size
_TAG_BYTES: Final = 4


class KeyPages:
    """The shards in a store. `ranges` has the numbers of each shard's first record and of its next one."""

    def __init__(self, store: PageStore, ranges: dict[int, tuple[int, int]]) -> None:
        self._store = store
        self._ranges = ranges

    def find(self, fingerprint: bytes) -> bytes | None:
        """Return the latest record of a key."""
        shard = find_shard(fingerprint)
        if shard not in self._ranges:
            return None
        first, _ = self._ranges[shard]
        tags = self._store.read(_locate_tags(shard))
        tag = fingerprint[SHARD_BYTES : SHARD_BYTES + _TAG_BYTES]
        position = tags.rfind(tag)
        while position >= 0:
            records = self._store.read(_locate_record(shard, first + position // _TAG_BYTES))
            if record := find_record(records, fingerprint):
                return record
            position = tags.rfind(tag, 0, position + _TAG_BYTES - 1)
        return None

    def read(self, shard: int, first_hour: int) -> bytes:
        """Return a shard's records from an hour on."""
        first, end = self._ranges.get(shard, (0, 0))
        numbers = range(first, end, _RECORDS_IN_A_PAGE)
        records = b"".join(self._store.read(_locate_record(shard, number)) for number in numbers)
        return records[measure_expired(records, first_hour) :]

    def append(self, shard: int, records: bytes) -> None:
        """Add records that are younger than all others of their shard."""
        first, end = self._ranges.get(shard, (0, 0))
        tags = _make_tags(records)
        if shard in self._ranges:
            tags = self._take(_locate_tags(shard)) + tags
        self._store.put(_locate_tags(shard), Kind.START_KEYS, tags, ())
        self._ranges[shard] = first, end + len(records) // RECORD.size
        if end % _RECORDS_IN_A_PAGE:
            records = self._take(_locate_record(shard, end)) + records
        for key, position in enumerate(range(0, len(records), _PAGE_BYTES), _locate_record(shard, end)):
            self._store.put(key, Kind.START_KEYS, records[position : position + _PAGE_BYTES], ())

    def delete_expired(self, shard: int, first_hour: float) -> int:
        """Delete a shard's pages that have only records from before an hour, and return their number."""
        first, end = self._ranges.get(shard, (0, 0))
        kept = first
        while kept < end:
            records = self._store.read(_locate_record(shard, kept))
            if measure_expired(records, first_hour) < len(records):
                break
            self._store.delete(_locate_record(shard, kept), ())
            kept += _RECORDS_IN_A_PAGE
        if kept > first:
            tags = self._take(_locate_tags(shard))[(kept - first) * _TAG_BYTES :]
            del self._ranges[shard]
            if tags:
                self._store.put(_locate_tags(shard), Kind.START_KEYS, tags, ())
                self._ranges[shard] = kept, end
        return (kept - first) // _RECORDS_IN_A_PAGE

    def _take(self, key: int) -> bytes:
        content = self._store.read(key)
        self._store.delete(key, ())
        return content


def add_key_pages(tables: Tables, store: PageStore, totals: Totals) -> Tables:
    """Add the keys on disk to those in memory, for `write_tables`, which then reads one shard at a time."""
    row = tables.start_keys
    pages = KeyPages(store, totals.key_ranges)
    shards = (pages.read(shard, min(row.counts)) + records for shard, records in enumerate(row.shards))
    row.shards = cast("list[memoryview]", shards)
    return tables


def _locate_tags(shard: int) -> int:
    """The keys of these pages are lower than any key that a partition gives out."""
    return (shard + 1) << 32


def _locate_record(shard: int, number: int) -> int:
    return _locate_tags(shard) + 1 + number // _RECORDS_IN_A_PAGE


def _make_tags(records: bytes) -> bytes:
    tags = bytearray(len(records) // RECORD.size * _TAG_BYTES)
    for offset in range(_TAG_BYTES):
        tags[offset::_TAG_BYTES] = records[SHARD_BYTES + offset :: RECORD.size]
    return bytes(tags)
