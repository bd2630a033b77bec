"""Sends events in batches, each only after the one before it was confirmed. So no failure skips or reorders any."""

from __future__ import annotations

from abc import abstractmethod
from collections import deque
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.destinations.base.cloud_events import encode, shorten
from flowplane_engine.view.destinations.base.destination import Destination
from flowplane_engine.view.feeds.transitions.transition import Transition
from flowplane_engine.view.outbound.errors import RemoteFailed, TooLarge

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from flowplane_engine.view.destinations.base.cloud_events import Encoded

# Below what common web servers accept by default.
BATCH_BYTES: Final = 96 * 1024


class EventBatches(Destination[Transition]):
    """What all destinations of events share."""

    rejection = "Some events were too large for the destination. They were sent without their long values."

    def __init__(self, source: str) -> None:
        self._source = source
        # Both outlast a failure, so that a retry begins with the very batch that was not confirmed.
        self._batches: deque[list[Encoded]] = deque()
        self._confirmed: dict[str, bool] = {}

    def is_failure(self, rejected: int, count: int) -> bool:
        """A rejected event still arrives, in a shorter form."""
        return False

    async def send(self, records: Sequence[Transition]) -> int:
        """Send the events, and return how many of them had to be shortened."""
        await self._send_batches()
        events = [encode(self._source, it) for it in records if it.id not in self._confirmed]
        self._batches.extend(batch for group in self._group(events) for batch in _pack(group))
        await self._send_batches()
        confirmed = self._confirmed
        self._confirmed = {}
        return sum(confirmed[it.id] for it in records)

    def _group(self, events: list[Encoded]) -> Iterable[list[Encoded]]:
        """Return the events that may share a batch. Those of an instance stay together."""
        return [events]

    @abstractmethod
    async def _send_batch(self, batch: list[Encoded]) -> None:
        """Return when the destination has confirmed all of it. Raises `TooLarge` and `RemoteFailed`."""

    async def _send_batches(self) -> None:
        while self._batches:
            try:
                await self._send_batch(self._batches[0])
            except TooLarge:
                smaller = self._reduce(self._batches[0])
                self._batches.popleft()
                self._batches.extendleft(reversed(smaller))
            else:
                self._confirmed |= {it.transition.id: it.is_shortened for it in self._batches.popleft()}

    def _reduce(self, batch: list[Encoded]) -> list[list[Encoded]]:
        if half := len(batch) // 2:
            return [batch[:half], batch[half:]]
        if batch[0].is_shortened:
            raise RemoteFailed("The destination rejects even the shortest event as too large. Raise its size limit.")
        return [[shorten(self._source, batch[0].transition)]]


def _pack(events: list[Encoded]) -> Iterator[list[Encoded]]:
    batch: list[Encoded] = []
    size = 0
    for event in events:
        if batch and size + len(event.content) > BATCH_BYTES:
            yield batch
            batch = []
            size = 0
        batch.append(event)
        size += len(event.content)
    if batch:
        yield batch
