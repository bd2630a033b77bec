"""Who has written the records that a node has seen, also after the log has dropped them.

A log that goes on from an older copy has other writers than the lost records at the same positions had.

Design: docs/design/log.md#lost-disks
"""

from __future__ import annotations

import struct
import zlib
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.storage.known_states import map_beside_snapshots

if TYPE_CHECKING:
    from flowplane_engine.storage.folder import DataFolder

_FIELDS: Final = struct.Struct("<3q")
_CHECKSUM_BYTES: Final = 4
_ENTRY_BYTES: Final = _FIELDS.size + _CHECKSUM_BYTES
# Each restart or change of the leader takes one entry, and replaces the oldest one.
_ENTRIES: Final = 1024


class _Span(NamedTuple):
    first: int = 0
    last: int = 0
    writer: int = 0


class LogWriters:
    """One partition's writers. After a power failure the latest may be missing, and a damaged one is forgotten."""

    def __init__(self, folder: DataFolder, partition: int) -> None:
        self._entries = map_beside_snapshots(folder, f"writers-{partition}", _ENTRIES * _ENTRY_BYTES)
        self._spans: dict[int, _Span] = {}
        used_bytes = len(self._entries[:].rstrip(b"\0"))
        for index, start in enumerate(range(0, used_bytes, _ENTRY_BYTES)):
            span = _Span(*_FIELDS.unpack_from(self._entries, start))
            if self._entries[start : start + _ENTRY_BYTES] == _pack(span):
                self._spans[index] = span
        self._newest = max(self._spans, key=self._spans.__getitem__, default=-1)

    def find(self, position: int) -> int:
        """Return a record's writer, or 0 if it is not known."""
        return next((span.writer for span in reversed(self._spans.values()) if span.first <= position <= span.last), 0)

    def note(self, position: int, writer: int) -> None:
        """Note a record that is on disk."""
        newest = self._spans.get(self._newest) or _Span()
        if position <= newest.last:
            return
        first = newest.first
        if (position, writer) != (newest.last + 1, newest.writer):
            self._newest = (self._newest + 1) % _ENTRIES
            first = position
        span = self._spans[self._newest] = _Span(first, position, writer)
        start = self._newest * _ENTRY_BYTES
        self._entries[start : start + _ENTRY_BYTES] = _pack(span)

    def erase(self) -> None:
        """Forget all writers durably, because a person has accepted that records are lost."""
        self._spans.clear()
        self._entries[:] = bytes(len(self._entries))
        self._entries.flush()


def _pack(span: _Span) -> bytes:
    fields = _FIELDS.pack(*span)
    return fields + zlib.crc32(fields).to_bytes(_CHECKSUM_BYTES)
