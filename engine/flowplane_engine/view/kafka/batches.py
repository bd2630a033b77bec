"""Hands a partition's record batches to aiokafka, which would unpack each without a limit."""

from __future__ import annotations

import gzip
import io
import mmap
from typing import TYPE_CHECKING, Final

import cramjam
from aiokafka.record.memory_records import MemoryRecords

if TYPE_CHECKING:
    from collections.abc import Iterator

MAX_UNPACKED_BYTES: Final = 16 * 1024 * 1024

_GZIP, _SNAPPY, _LZ4, _ZSTD = 1, 2, 3, 4
_SNAPPY_BLOCKS: Final = b"\x82SNAPPY\0"
_PREFIX_BYTES: Final = 12
_FORMAT_AT: Final = 16
# By a batch's format: the place of its codec, and that of its packed records.
_LAYOUTS: Final = {0: (17, 26), 1: (17, 34), 2: (22, 61)}


class UnpackedTooLarge(Exception):
    """A batch unpacks to more than the limit, or not at all. `end` is the offset after it."""

    def __init__(self, end: int) -> None:
        self.end = end


class Batches:
    """Stands in for aiokafka's `MemoryRecords`."""

    def __init__(self, content: bytes) -> None:
        self._batches = MemoryRecords(content)
        self._rest = memoryview(content)

    def has_next(self) -> bool:
        """Return whether a whole batch is left. A broker may cut the last one off."""
        return bool(self._batches.has_next())

    def next_batch(self) -> object:
        """Return the next batch. Raises `UnpackedTooLarge`."""
        size = _PREFIX_BYTES + int.from_bytes(self._rest[8:_PREFIX_BYTES])
        batch, self._rest = self._rest[:size], self._rest[size:]
        codec_at, records_at = _LAYOUTS[batch[_FORMAT_AT]]
        found = self._batches.next_batch()
        # With a wrong checksum its offsets cannot be trusted, and aiokafka will not unpack it.
        if not _fits(batch[codec_at] & 0b111, batch[records_at:]) and found.validate_crc():
            # A batch in an older format has the offset of its last record.
            raise UnpackedTooLarge(getattr(found, "next_offset", int.from_bytes(batch[:8]) + 1))
        return found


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
