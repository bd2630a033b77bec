"""The messages that were sent to another partition, and that it may still return.

Only the leader's memory has them. A forgotten delivery can be overtaken, but its message is never lost or repeated.
"""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from flowplane_engine.core.tables.topics import discard

# This bounds the memory while the receiver is down, or runs a release that does not say what it has received.
_MAX_DELIVERIES: Final = 2000


class OpenDelivery(NamedTuple):
    """A sent message. `number` is that of its request, and `sequence` is from `identify_sequence`."""

    number: int
    sequence: int
    message_key: int
    name_hash: int
    is_round_trip: bool


def identify_sequence(process_id: str, correlation_key: str) -> int:
    """Identify the messages that must stay in order. A hash keeps no client's text in memory, which may be long."""
    return hash((process_id, correlation_key))


class OpenDeliveries:
    """The open deliveries to one partition."""

    def __init__(self) -> None:
        self._in_order: deque[OpenDelivery] = deque()
        self._by_sequence: dict[int, dict[int, OpenDelivery]] = {}

    def add(self, delivery: OpenDelivery) -> None:
        """Add the newest delivery."""
        self._in_order.append(delivery)
        self._by_sequence.setdefault(delivery.sequence, {})[delivery.number] = delivery
        if len(self._in_order) > _MAX_DELIVERIES:
            self.close_through(self._in_order[0].number)

    def list_older(self, sequence: int, message_key: int) -> list[OpenDelivery]:
        """Return the deliveries of the messages that were published before this one."""
        return [it for it in self._by_sequence.get(sequence, {}).values() if it.message_key < message_key]

    def close_through(self, number: int) -> None:
        """Forget the deliveries up to a request's number."""
        while self._in_order and self._in_order[0].number <= number:
            closed = self._in_order.popleft()
            discard(self._by_sequence, closed.sequence, closed.number)

    def close_returned(self, sequence: int, message_key: int) -> None:
        """Forget a returned message and all that were sent before it, which would have returned first."""
        for delivery in self._by_sequence.get(sequence, {}).values():
            if delivery.message_key == message_key:
                self.close_through(delivery.number)
                return
