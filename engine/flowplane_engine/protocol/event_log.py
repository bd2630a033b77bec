"""What nodes and views tell each other about the event log, which has the outside events."""

from __future__ import annotations

from typing import Any, Final

import msgspec

EVENT_STREAM: Final = "events"
# Events stop before the view has to drop its instances, and long before the engine lacks space.
SPARE_BYTES_FOR_EVENTS: Final = 32 * 1024 * 1024


class AppendEvents(msgspec.Struct, tag="AppendEvents"):
    """Asks the node to append a record. The reply is an `Appended` without the record, or why it was refused."""

    record: bytes


class Appended(msgspec.Struct, tag="Appended"):
    """A record that a majority has. The active view stores it and replies with `Counted`. Position 0 has no record."""

    stream: str = ""
    position: int = 0
    record: bytes = b""


class Counted(msgspec.Struct):
    """How many events of each of a record's batches were new, if the view knows, and the view's freshness."""

    counts: list[int] | None
    freshness: dict[str, Any]
