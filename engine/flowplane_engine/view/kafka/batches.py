"""Hands a partition's record batches to aiokafka, which would unpack each without a limit."""

from __future__ import annotations

import gzip
import io
import mmap
from typing import TYPE_CHECKING, Any, Final

import cramjam
from aiokafka.errors import CorruptRecordException
from aiokafka.record.memory_records import MemoryRecords

if TYPE_CHECKING:
    from collections.abc import Iterator

MAX_UNPACKED_BYTES: Final = 16 * 1024 * 1024

_GZIP, _SNAPPY, _LZ4, _ZSTD = 1, 2, 3, 4
_SNAPPY_BLOCKS: Final = b"\x82SNAPPY\0"
_PREFIX_BYTES: Final = 12
_FORMAT_AT: Final = 16
_CURRENT_FORMAT: Final = 2
# By a batch's format: the place of its codec, and that of its packed records.
_LAYOUTS: Final = {0: (17, 26), 1: (17, 34), 2: (22, 61)}


class UnpackedTooLarge(Exception):
    """A batch unpacks to more than the limit, or not at all."""


class Batch:
    """Stands in for one of aiokafka's, and checks its size when its records are read.

    Attributes:
        end: the offset after it.
        count: of its records, which are fewer than its offsets in a compacted topic.
    """

    def __init__(self, batch: Any, content: memoryview) -> None:
        codec_at, records_at = _LAYOUTS[content[_FORMAT_AT]]
        self._batch, self._codec, self._packed = batch, content[codec_at] & 0b111, content[records_at:]
        if content[_FORMAT_AT] == _CURRENT_FORMAT:
            self.end, self.count = int(batch.next_offset), int.from_bytes(content[records_at - 4 : records_at])
        else:  # it has the offset of its last record, and no count
            self.end, self.count = int.from_bytes(content[:8]) + 1, 1

    def __getattr__(self, name: str) -> Any:
        return getattr(self._batch, name)

    def __iter__(self) -> Iterator[object]:
        if not _fits(self._codec, self._packed):
            raise UnpackedTooLarge
        return iter(self._batch)

    def __next__(self) -> object:
        # aiokafka reads the marker at a transaction's end in this way.
        return next(iter(self))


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
        content, self._rest, self.current = self._rest[:size], self._rest[size:], None
        batch = self._batches.next_batch()
        if not batch.validate_crc():
            raise CorruptRecordException
        self.current = Batch(batch, content)
        return self.current


def _fits(codec: int, packed: memoryview) -> bool:
    if codec == _GZIP:
        with gzip.GzipFile(fileobj=io.BytesIO(packed)) as stream:
            return stream.seek(MAX_UNPACKED_BYTES + 1) <= MAX_UNPACKED_BYTES
    if codec == _SNAPPY:
        return sum(map(cramjam.snappy.decompress_raw_len, _split_snappy(packed))) <= MAX_UNPACKED_BYTES
    if codec in (_LZ4, _ZSTD):
        # Only the pages that are written take memory.
        with mmap.mmap(-1, MAX_UNPACKED_BYTES) as space:
            try:
                (cramjam.lz4 if codec == _LZ4 else cramjam.zstd).decompress_into(packed, space)
            except cramjam.DecompressionError:
                return False
    return True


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
