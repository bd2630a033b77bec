"""What a node remembers about each log outside of it: the last record that it has written or read."""

from __future__ import annotations

import mmap
import struct
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.files import map_file

if TYPE_CHECKING:
    from pathlib import Path

# Position and checksum. Release 1.0 reads the first partition's position, and nothing after it.
_ENTRY: Final = struct.Struct("<qq")
# No log gets this far, and nearly all random bytes do.
_MAX_POSITION: Final = 2**48


class LastRecord:
    """One partition's entry. It outlives the node, and after a power failure it may be an older one.

    A log that does not contain this record has lost records.
    """

    def __init__(self, entries: mmap.mmap, offset: int) -> None:
        self._entries = entries
        self._offset = offset

    @property
    def position(self) -> int:
        """The record's position; 0 if there is none."""
        return int(_ENTRY.unpack_from(self._entries, self._offset)[0])

    @property
    def checksum(self) -> int:
        """The record's checksum; 0 if it is not known."""
        return int(_ENTRY.unpack_from(self._entries, self._offset)[1])

    @property
    def is_damaged(self) -> bool:
        """Whether no log can have such a record."""
        return not 0 <= self.position < _MAX_POSITION or not 0 <= self.checksum < 2**32

    def advance(self, position: int, checksum: int = 0) -> None:
        """Remember this record, unless a later one is known."""
        if position > self.position:
            self._entries[self._offset : self._offset + _ENTRY.size] = _ENTRY.pack(position, checksum)


def open_last_records(path: Path, partitions: range) -> dict[int, LastRecord]:
    """Return each partition's entry in a file, which is created if it is missing."""
    entries = map_file(path, len(partitions) * _ENTRY.size)
    return {partition: LastRecord(entries, index * _ENTRY.size) for index, partition in enumerate(partitions)}
