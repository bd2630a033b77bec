"""Hands a partition's record batches to aiokafka, which would unpack each without a limit."""

from __future__ import annotations

import gzip
import io
import mmap
from typing import TYPE_CHECKING, Any, Final

import cramjam
from aiokafka.errors import CorruptRecordException
from aiokafka.record.memory_records import MemoryRecords
from aiokafka.record.util import decode_varint_py

if TYPE_CHECKING:
    from collections.abc import Iterator

MAX_UNPACKED_BYTES: Final = 16 * 1024 * 1024
# An empty header has 2 bytes in a batch, and takes more than 60 once aiokafka has read it.
_MAX_HEADERS: Final = 10_000

_GZIP = 1
_SNAPPY = 2
_LZ4 = 3
_ZSTD = 4
_SNAPPY_BLOCKS: Final = b"\x82SNAPPY\0"
_PREFIX_BYTES: Final = 12
_FORMAT_AT: Final = 16
_CURRENT_FORMAT: Final = 2
# By a batch's format: the place of its codec, and that of its packed records.
_LAYOUTS: Final = {0: (17, 26), 1: (17, 34), 2: (22, 61)}


class BatchTooLarge(Exception):
    """Reading a batch would take too much memory. The message says why."""


class Batch:
    """Stands in for one of aiokafka's, and checks its size when its records are read.

    Attributes:
        end: the offset after it.
        count: of its records, which are fewer than its offsets in a compacted topic.
    """

    def __init__(self, batch: Any, content: memoryview) -> None:
        codec_at, records_at = _LAYOUTS[content[_FORMAT_AT]]
        self._batch = batch
        self._codec = content[codec_at] & 0b111
        self._packed = content[records_at:]
        self._is_current = content[_FORMAT_AT] == _CURRENT_FORMAT
        if self._is_current:
            self.end = int(batch.next_offset)
            self.count = int.from_bytes(content[records_at - 4 : records_at])
        else:  # it has the offset of its last record, and no count
            self.end = int.from_bytes(content[:8]) + 1
            self.count = 1

    def __getattr__(self, name: str) -> Any:
        return getattr(self._batch, name)

    def __iter__(self) -> Iterator[object]:
        if (content := _unpack(self._codec, self._packed)) is None:
            raise BatchTooLarge(f"The record's batch cannot be unpacked within {MAX_UNPACKED_BYTES // 2**20} MiB.")
        if self._is_current:
            return self._read_checked(content)
        return iter(self._batch)

    def __next__(self) -> object:
        # aiokafka reads the marker at a transaction's end in this way.
        return next(iter(self))

    def _read_checked(self, content: memoryview) -> Iterator[object]:
        """Each record is checked only when its turn comes, because a million checks in a row would block the view."""
        records = iter(self._batch)
        at = 0
        for _ in range(self.count):
            size, at = decode_varint_py(content, at)
            if _count_headers(content, at) > _MAX_HEADERS:
                raise BatchTooLarge(f"The record has more than {_MAX_HEADERS:,} headers.")
            # aiokafka raises if the size is wrong.
            yield next(records)
            at += size


class Batches:
    """Stands in for aiokafka's `MemoryRecords`.

    Attributes:
        current: the batch that is being read. None if that is damaged, so that its offsets cannot be trusted.
    """

    def __init__(self, content: bytes) -> None:
        self.current: Batch | None = None
        self._batches = MemoryRecords(content)
        self._rest = memoryview(content)

    def has_next(self) -> bool:
        """Return whether a whole batch is left. A broker may cut the last one off."""
        return bool(self._batches.has_next())

    def next_batch(self) -> Batch:
        """Return the next batch, whose checksum is right."""
        size = _PREFIX_BYTES + int.from_bytes(self._rest[8:_PREFIX_BYTES])
        content = self._rest[:size]
        self._rest = self._rest[size:]
        self.current = None
        batch = self._batches.next_batch()
        if not batch.validate_crc():
            raise CorruptRecordException
        self.current = Batch(batch, content)
        return self.current


def _unpack(codec: int, packed: memoryview) -> memoryview | None:
    """Return None for what is beyond the limit."""
    if codec not in (_GZIP, _SNAPPY, _LZ4, _ZSTD):
        return packed
    # Only the pages that are written take memory.
    space = memoryview(mmap.mmap(-1, MAX_UNPACKED_BYTES + 1))
    size = 0
    try:
        if codec == _GZIP:
            with gzip.GzipFile(fileobj=io.BytesIO(packed)) as stream:
                size = stream.readinto(space)
        elif codec == _SNAPPY:
            for block in _split_snappy(packed):
                size += cramjam.snappy.decompress_raw_into(block, space[size:])
        else:
            size = (cramjam.lz4 if codec == _LZ4 else cramjam.zstd).decompress_into(packed, space)
    except cramjam.DecompressionError:
        return None
    if size <= MAX_UNPACKED_BYTES:
        return space[:size]
    return None


def _count_headers(records: memoryview, at: int) -> int:
    _, at = decode_varint_py(records, at + 1)  # the time, after a byte of attributes
    _, at = decode_varint_py(records, at)  # the offset
    for _part in ("key", "value"):
        size, at = decode_varint_py(records, at)
        at += max(size, 0)
    return int(decode_varint_py(records, at)[0])


def _split_snappy(packed: memoryview) -> Iterator[memoryview]:
    # Java's clients write a header and blocks with their sizes. Others write a single block.
    if bytes(packed[: len(_SNAPPY_BLOCKS)]) != _SNAPPY_BLOCKS:
        yield packed
        return
    rest = packed[16:]
    while rest:
        end = 4 + int.from_bytes(rest[:4])
        yield rest[4:end]
        rest = rest[end:]
