"""Indexes of one tree's waits, with which an input costs about as much among thousands of tokens as among two.

They have keys, and no rows, because the tree may be paged out. A key stays until a search meets it and finds it ended.
"""

from __future__ import annotations

from collections import deque
from heapq import heapify, heappop, heappush, heapreplace
from typing import TYPE_CHECKING

from flowplane_engine.core.tables.instances import MessageSubscription, SignalSubscription
from flowplane_engine.core.waits.lending import find_topic

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import Wait


class Ranking[Value]:
    """A heap of keys by a measure that may rise unannounced. A key whose measure is None drops out.

    Each call gets the measure, because it refers to the ranking's owner, and keeping it would form a cycle.
    """

    def __init__(self, keys: Iterable[int], measure: Callable[[int], Value | None]) -> None:
        self._heap = [(value, key) for key in keys if (value := measure(key)) is not None]
        heapify(self._heap)

    def add(self, key: int, measure: Callable[[int], Value | None]) -> None:
        """Add a key, or note that its measure has fallen."""
        if (value := measure(key)) is not None:
            heappush(self._heap, (value, key))

    def find_lowest(self, measure: Callable[[int], Value | None]) -> tuple[Value, int] | None:
        """Return the lowest measure with its key."""
        while self._heap:
            lowest = self._heap[0]
            value = measure(lowest[1])
            if value is None:
                heappop(self._heap)
            elif value == lowest[0]:
                return lowest
            else:
                heapreplace(self._heap, (value, lowest[1]))
        return None


class OpenSubscriptions:
    """A tree's subscriptions. Each list has their keys in ascending order.

    Attributes:
        by_home: those for the messages of each other partition.
        repeated_by_home: those among them that take every message.
        signals, by_signal: those for signals, and the same by name.
    """

    def __init__(self, state: State, keys: list[int]) -> None:
        self._state = state
        self.by_home: dict[int, list[int]] = {}
        self.repeated_by_home: dict[int, list[int]] = {}
        self.signals: list[int] = []
        self.by_signal: dict[str, list[int]] = {}
        self._messages: dict[int, None] = {}
        self._by_correlation_key: dict[str, dict[str, list[int]]] = {}
        self._by_topic: dict[int, deque[int]] | None = None
        self._loans: Ranking[int] | None = None
        self._new_loans: dict[int, None] = {}
        for key in keys:
            if (wait := state.waits.get(key)) is not None:
                self.add(wait)

    def add(self, wait: Wait) -> None:
        """Add the newest wait, if it is a subscription."""
        key = wait.key
        if type(wait) is SignalSubscription:
            self.signals.append(key)
            self.by_signal.setdefault(wait.name, []).append(key)
        elif type(wait) is MessageSubscription:
            self._messages[key] = None
            self._by_correlation_key.setdefault(wait.correlation_key, {}).setdefault(wait.name, []).append(key)
            if home := self._state.find_remote_home(wait.correlation_key):
                self.by_home.setdefault(home, []).append(key)
                if not wait.is_once:
                    self.repeated_by_home.setdefault(home, []).append(key)
            if self._by_topic is not None:
                topic = find_topic(wait)
                self._by_topic.setdefault(topic, deque()).append(key)
                self.note_loan(topic)

    def find_newest(self, keys: list[int], without: int = 0) -> int:
        """Return the newest key in one of the lists that is still open, or 0."""
        skipped = []
        while keys and (keys[-1] not in self._state.waits or keys[-1] == without):
            if keys.pop() == without:
                skipped.append(without)
        newest = keys[-1] if keys else 0
        keys += skipped
        return newest

    def list_with_same_key(self, subscription: MessageSubscription) -> Iterator[MessageSubscription]:
        """Yield the newest subscription for each other message name with the same correlation key."""
        for name, keys in self._by_correlation_key.get(subscription.correlation_key, {}).items():
            if name != subscription.name and (key := self.find_newest(keys)):
                other = self._state.waits[key]
                assert isinstance(other, MessageSubscription)
                yield other

    def list_with_remote_backlog(self) -> list[int]:
        """Return the keys of those for which another partition has further messages."""
        keys = self._messages.keys() & self._state.remote_backlogs.keys()
        return sorted(key for key in keys if key in self._state.waits)

    @property
    def by_topic(self) -> dict[int, deque[int]]:
        """Those for messages, by their topics as in `core.waits.lending`."""
        if self._by_topic is None:
            self._by_topic = {}
            for key in self._messages:
                if isinstance(wait := self._state.waits.get(key), MessageSubscription):
                    self._by_topic.setdefault(find_topic(wait), deque()).append(key)
        return self._by_topic

    def find_oldest(self, topic: int) -> MessageSubscription | None:
        """Return a topic's oldest subscription, which can get every message that a later one can."""
        keys = self.by_topic.get(topic)
        while keys:
            if isinstance(wait := self._state.waits.get(keys[0]), MessageSubscription):
                return wait
            keys.popleft()
        return None

    def note_loan(self, topic: int) -> None:
        """Note that a topic may have got a loan."""
        if self._loans is not None and topic in self.by_topic:
            self._new_loans[topic] = None

    def find_first_loan(self, find_time: Callable[[int, MessageSubscription], int | None]) -> int | None:
        """Return the earliest of the times that a function gives for each topic and its oldest subscription."""

        def measure(topic: int) -> int | None:
            oldest = self.find_oldest(topic)
            return None if oldest is None else find_time(topic, oldest)

        if self._loans is None:
            self._loans = Ranking(self.by_topic, measure)
        for topic in self._new_loans:
            self._loans.add(topic, measure)
        self._new_loans.clear()
        lowest = self._loans.find_lowest(measure)
        return None if lowest is None else lowest[0]
