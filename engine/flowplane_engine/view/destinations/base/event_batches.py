"""Sends events in batches, each only after the one before it in its queue was confirmed.

So no failure skips or reorders an instance's events. A destination with several queues serves them side by side.
"""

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
# A round may be one request. This is below the 1 MB to which Kafka's own producer limits one by default.
_ROUND_BYTES: Final = 768 * 1024


class EventBatches(Destination[Transition]):
    """What all destinations of events share."""

    rejection = "Some events were too large for the destination. They were sent without their long values."

    def __init__(self, source: str, batch_bytes: int = BATCH_BYTES) -> None:
        """A batch has at least one event, even if that is larger than `batch_bytes`."""
        self._batch_bytes = batch_bytes
        self._source = source
        # Both outlast a failure, so that a retry begins with the very batch that was not confirmed.
        self._queues: list[deque[list[Encoded]]] = []
        self._confirmed: dict[str, bool] = {}

    def is_failure(self, rejected: int, count: int) -> bool:
        """A rejected event still arrives, in a shorter form."""
        return False

    async def send(self, records: Sequence[Transition]) -> int:
        """Send the events, and return how many of them had to be shortened."""
        await self._send_batches()
        events = [encode(self._source, it) for it in records if it.id not in self._confirmed]
        self._queues = [deque(self._pack(queue)) for queue in self._split_into_queues(events) if queue]
        await self._send_batches()
        confirmed = self._confirmed
        self._confirmed = {}
        return sum(confirmed[it.id] for it in records)

    def _split_into_queues(self, events: list[Encoded]) -> Iterable[list[Encoded]]:
        """Return the events that must stay in order among themselves. Those of an instance stay together."""
        return [events]

    def _pack(self, events: list[Encoded]) -> Iterator[list[Encoded]]:
        batch: list[Encoded] = []
        size = 0
        for event in events:
            if batch and size + len(event.content) > self._batch_bytes:
                yield batch
                batch = []
                size = 0
            batch.append(event)
            size += len(event.content)
        yield batch

    @abstractmethod
    async def _send_round(self, batches: list[list[Encoded]]) -> Sequence[RemoteFailed | TooLarge | None]:
        """Send a batch of each of several queues, and return their failures. Raises `RemoteFailed` if all fail."""

    async def _send_batches(self) -> None:
        while queues := self._choose_round():
            failures = await self._send_round([queue[0] for queue in queues])
            for queue, failure in zip(queues, failures, strict=True):
                if failure is None:
                    self._confirmed |= {it.transition.id: it.is_shortened for it in queue.popleft()}
            for queue, failure in zip(queues, failures, strict=True):
                if isinstance(failure, RemoteFailed):
                    raise failure
                if failure:
                    smaller = self._reduce(queue[0])
                    queue.popleft()
                    queue.extendleft(reversed(smaller))

    def _choose_round(self) -> list[deque[list[Encoded]]]:
        chosen: list[deque[list[Encoded]]] = []
        size = 0
        for queue in filter(None, self._queues):
            size += sum(len(it.content) for it in queue[0])
            if chosen and size > _ROUND_BYTES:
                break
            chosen.append(queue)
        return chosen

    def _reduce(self, batch: list[Encoded]) -> list[list[Encoded]]:
        if half := len(batch) // 2:
            return [batch[:half], batch[half:]]
        if batch[0].is_shortened:
            raise RemoteFailed("The destination rejects even the shortest event as too large. Raise its size limit.")
        return [[shorten(self._source, batch[0].transition)]]
