"""What an exporter needs of the place that its records go to."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Sequence

    from flowplane_engine.view.exports.records import Record


class ExportFailed(Exception):
    """The destination cannot be used now. The message says why, and quotes no record and no secret."""


class Destination(Protocol):
    """All methods raise `ExportFailed`, and can be repeated without harm."""

    async def prepare(self) -> bool:
        """Get ready for records, and return whether the destination has none from earlier."""

    async def send(self, records: Sequence[Record]) -> int:
        """Store the records, and return how many of them the destination will never take."""

    def clean_up(self) -> AsyncIterator[None]:
        """Delete what the destination should no longer keep. Yields after each short step."""
