"""The frame around each record: with it, a record can be found and checked without the log server.

That server discards everything after a damaged record in its file, even where that record is not needed any more.
"""

from __future__ import annotations

import struct
import zlib
from typing import TYPE_CHECKING, Final

from flowplane_engine.storage.log.errors import LogDamaged

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

# No text in UTF-8 holds these bytes.
_MARK: Final = b"\xf5\xffFP"
# The mark, the record's position, its length, and a checksum of position and record.
_HEADER = struct.Struct("<4sQII")


def wrap(position: int, record: bytes) -> bytes:
    """Return a record in its frame."""
    return _HEADER.pack(_MARK, position, len(record), _checksum(position, record)) + record


def unwrap(content: bytes, start: int = 0) -> tuple[int, bytes] | None:
    """Return position and record of the frame that begins here, or None when there is no whole one."""
    begin = start + _HEADER.size
    if len(content) < begin:
        return None
    mark, position, length, checksum = _HEADER.unpack_from(content, start)
    record = content[begin : begin + length]
    return (position, record) if mark == _MARK and _checksum(position, record) == checksum else None


def checksum_of(frame: bytes) -> int:
    """Return the checksum in a frame."""
    return int(_HEADER.unpack_from(frame)[3])


def read_file(path: Path, after: int, through: int) -> Iterator[bytes]:
    """Yield the records of a file that has exactly these, one frame after the other. Raises `LogDamaged` otherwise."""
    for position, record in read_all(path):
        if position != (after := after + 1):
            raise LogDamaged(f"record {after} is missing")
        if position > through:
            raise LogDamaged(f"more than {through} records")
        yield record
    if after < through:
        raise LogDamaged(f"record {after + 1} is missing")


def read_all(path: Path) -> Iterator[tuple[int, bytes]]:
    """Yield position and record of each frame in a file. Raises `LogDamaged`."""
    with path.open("rb") as file:
        while header := file.read(_HEADER.size):
            found = unwrap(header + file.read(_HEADER.unpack(header)[2])) if len(header) == _HEADER.size else None
            if found is None:
                raise LogDamaged("a record is not whole")
            yield found


def find_records(folder: Path, stream: str) -> dict[int, bytes]:
    """Return every whole record in a stream's files below a folder, by its position."""
    records = {}
    for file in folder.rglob("*"):
        if file.is_file() and stream in file.relative_to(folder).parts:
            records.update(_find_records_in(file))
    return records


def _find_records_in(file: Path) -> dict[int, bytes]:
    """Return every whole record in a file, by its position."""
    records = {}
    content, start = file.read_bytes(), 0
    while (start := content.find(_MARK, start)) >= 0:
        if found := unwrap(content, start):
            position, record = found
            records[position] = record
            start += _HEADER.size + len(record)
        else:
            start += 1
    return records


def _checksum(position: int, record: bytes) -> int:
    return zlib.crc32(record, zlib.crc32(position.to_bytes(8)))
