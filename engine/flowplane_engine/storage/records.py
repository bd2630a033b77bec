"""Records of the log: a batch of events each, or a part of one that is too large for a single record.

Only what is complete counts. A batch whose last part is missing was never acknowledged, and is left out.
"""

from __future__ import annotations

from itertools import count
from typing import Final, Union

import msgspec

from flowplane_engine.core.records.events import EVENTS, Event

# The log server takes 8 MB.
MAX_PART_BYTES: Final = 4 * 1024 * 1024


class UnknownRecord(Exception):
    """A record that this release cannot read: a later one wrote it."""


class StoredBatch(msgspec.Struct, array_like=True, gc=False):
    """The events that were written together, and the engine's time then."""

    time: int
    events: list[Union[EVENTS]]  # type: ignore[valid-type] # noqa: UP007 - made from all of them


class _Part(msgspec.Struct, array_like=True, gc=False):
    """One record. `writer` and `batch` make it unique, so that a writer can recognize its own records."""

    writer: int
    batch: int
    remaining_parts: int
    content: bytes


class _NewBatch(msgspec.Struct, array_like=True, gc=False):
    time: int
    events: list[Event]


_encode = msgspec.msgpack.Encoder().encode
_decode_part = msgspec.msgpack.Decoder(_Part).decode
_decode_batch = msgspec.msgpack.Decoder(StoredBatch).decode


class RecordWriter:
    """Splits batches into records."""

    def __init__(self, writer: int) -> None:
        """Mark the records with a number that no other writer has."""
        self.id = writer
        self._numbers = count(1)

    def split(self, time: int, events: list[Event]) -> list[bytes]:
        """Return the records of a batch."""
        content = _encode(_NewBatch(time, events))
        number = next(self._numbers)
        starts = range(0, len(content), MAX_PART_BYTES)
        return [
            _encode(_Part(self.id, number, remaining, content[start : start + MAX_PART_BYTES]))
            for remaining, start in zip(reversed(range(len(starts))), starts, strict=True)
        ]


class RecordReader:
    """Reassembles batches from records."""

    def __init__(self) -> None:
        self._expected = (0, 0, 0)
        self._parts: list[bytes] = []

    @property
    def has_parts(self) -> bool:
        """Whether a batch has begun and is not complete."""
        return bool(self._parts)

    @property
    def last_writer(self) -> int:
        """The `RecordWriter.id` of the last record."""
        return self._expected[0]

    def read(self, record: bytes) -> StoredBatch | None:
        """Return the batch that this record completes.

        Raises:
            UnknownRecord: a later release wrote it.
        """
        try:
            part = _decode_part(record)
            if (part.writer, part.batch, part.remaining_parts) != self._expected:
                self._parts = []
            self._expected = part.writer, part.batch, part.remaining_parts - 1
            self._parts.append(part.content)
            if part.remaining_parts:
                return None
            content = part.content if len(self._parts) == 1 else b"".join(self._parts)
            self._parts = []
            return _decode_batch(content)
        except msgspec.MsgspecError as error:
            raise UnknownRecord(str(error)) from None
