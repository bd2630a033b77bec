"""What an exporter needs of the place that its records go to."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING

from flowplane_engine.view.outbound.probes import Inconclusive

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Sequence


class Destination[Record](ABC):
    """All methods but `close` raise `RemoteFailed`, and can be repeated without harm.

    Attributes:
        rejection: tells people why records were left out.
    """

    rejection: str

    def is_failure(self, rejected: int, count: int) -> bool:
        """Return whether the export is failing when so many of a page's records were rejected."""
        return rejected == count

    async def probe(self) -> str:
        """Try the server without changing anything there. An attempt for `run_probe`."""
        raise Inconclusive("This kind of destination cannot be tried without a record.")

    async def prepare(self) -> bool:
        """Get ready for records, and return whether the destination has lost those from earlier."""
        return False

    @abstractmethod
    async def send(self, records: Sequence[Record]) -> int:
        """Store the records, and return how many of them the destination will never take."""

    def clean_up(self) -> AsyncIterator[None] | None:
        """Return the short steps that delete what the destination should no longer keep, if it has any."""
        return None

    async def close(self) -> None:
        """End the connections that stay open between pages."""
        return
