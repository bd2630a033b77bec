"""The requests between partitions, as one partition's events record them.

A sender numbers its requests for each receiver, and keeps them until it learns that they have arrived. A receiver
records each number in the same batch as the request's effects. So a request takes effect once, whatever is killed.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from itertools import islice
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.records.requests import PartitionRequest


@dataclass(slots=True)
class Outbox:
    """The requests for one receiver that are not known to have arrived. The last of them has the number `sent`."""

    sent: int = 0
    pending: deque[PartitionRequest] = field(default_factory=deque)

    @property
    def delivered(self) -> int:
        """The number of the last request that is known to have arrived."""
        return self.sent - len(self.pending)

    def add(self, request: PartitionRequest) -> None:
        """Add the next request."""
        self.sent += 1
        self.pending.append(request)

    def drop_through(self, number: int) -> None:
        """Forget the requests up to this number."""
        for _ in range(min(number - self.delivered, len(self.pending))):
            self.pending.popleft()
        # After a salvage the receiver may know numbers that this log has lost. They must not be used again.
        self.sent = max(self.sent, number)

    def read(self, after: int, through: int) -> Iterator[tuple[int, PartitionRequest]]:
        """Yield the requests in this range, with their numbers."""
        first = self.delivered + 1
        return islice(enumerate(self.pending, first), max(after + 1 - first, 0), max(through + 1 - first, 0))
