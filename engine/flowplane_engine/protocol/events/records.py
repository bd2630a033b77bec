"""The records of the event log. Each is a list of batches in MessagePack, and backups have them as they are."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.events.cloudevents import Event

if TYPE_CHECKING:
    from collections.abc import Iterable

# Small enough not to delay the heartbeats and appends on the same connection.
RECORD_BYTES: Final = 512 * 1024


class Batch(msgspec.Struct, array_like=True, gc=False):
    """Events that have arrived together. `reader` is the id of the Kafka source that has read them."""

    received_at: int
    events: list[Event]
    reader: str = ""
    # See `log.stream.PADDING_BYTES`.
    padding: bytes = b""

    @property
    def size(self) -> int:
        """The bytes of the events' contents."""
        return sum(len(event.content) for event in self.events)


def split_events(events: Iterable[Event], received_at: int, reader: str = "") -> list[Batch]:
    """Return batches that each fit into a record."""
    batches: list[Batch] = []
    size = RECORD_BYTES
    for event in events:
        if size >= RECORD_BYTES:
            batches.append(Batch(received_at, [], reader))
            size = 0
        batches[-1].events.append(event)
        size += len(event.content)
    return batches


encode_record = msgspec.msgpack.Encoder().encode
decode_record = msgspec.msgpack.Decoder(list[Batch]).decode
