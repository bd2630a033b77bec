"""The timers, messages and signals that wait for their turn, and the signals that are kept for late instances."""

from __future__ import annotations

from bisect import bisect_left, insort
from operator import attrgetter
from typing import Final, TypeAlias

import msgspec

from flowplane_engine.core.records.events import Arrival, StepDelayed
from flowplane_engine.core.records.requests import DeliverMessage, DeliverSignal

# A time, a rank within that millisecond, and a key or number, which follows a timer's due time.
# Lower turns come first.
Turn: TypeAlias = tuple[int, ...]
BUFFERED_RANK: Final = 0
TIMER_RANK: Final = 1
LIVE_RANK: Final = 2

_SIGNAL_BYTES: Final = 300
_read_time = attrgetter("sent_at")


def find_turn(arrival: Arrival) -> Turn:
    """Return an arrival's place among all that can happen to an instance."""
    content = arrival.content
    rank = BUFFERED_RANK if arrival.is_buffered else LIVE_RANK
    if isinstance(content, DeliverMessage):
        return arrival.time, rank, content.message_key
    return arrival.time, rank, content.number


class Hold(msgspec.Struct, array_like=True, gc=False):
    """A timer or `step` with its `due` time, or a subscription with its owner and its arrivals in their order."""

    due: int = 0
    owner_key: int = 0
    arrivals: list[Arrival] = []
    is_released: bool = False
    step: StepDelayed | None = None

    @property
    def time(self) -> int:
        """When its next event should have happened."""
        return self.due or self.arrivals[0].time


class KeptSignals(msgspec.Struct, array_like=True):
    """The kept signals in the order of their times. `size` is roughly their bytes of memory."""

    signals: list[DeliverSignal] = []
    last_number: int = 0
    size: int = 0

    def add(self, signal: DeliverSignal) -> None:
        """Add the signal that has arrived last."""
        insort(self.signals, signal, key=_read_time)
        self.last_number = signal.number
        self.size += _measure(signal)

    def drop(self, count: int) -> None:
        """Drop the oldest signals."""
        self.size -= sum(map(_measure, self.signals[:count]))
        del self.signals[:count]

    def count_before(self, time: int) -> int:
        """Count the signals that were sent before a time."""
        return bisect_left(self.signals, time, key=_read_time)


def _measure(signal: DeliverSignal) -> int:
    return _SIGNAL_BYTES + len(signal.name) + len(signal.variables)
