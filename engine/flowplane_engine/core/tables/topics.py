"""Messages and their subscriptions by topic: a name and a correlation key.

Most topics have one entry. One with thousands gets a queue for each process when that is first asked for, so that
neither a message nor a subscription has to look at all of them.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeAlias

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

Topic: TypeAlias = tuple[str, str]
FEW_ENTRIES: Final = 8


class _Subscription(Protocol):
    key: int
    name: str
    correlation_key: str
    business_id: str

    @property
    def process_id(self) -> str: ...


class Subscriptions[S: _Subscription](dict[Topic, dict[int, S]]):
    """The subscriptions of each topic, by their keys. Only its own methods change them."""

    def __init__(self, *, is_by_key: bool = False) -> None:
        """`is_by_key`: all keys are of one partition, so they tell which subscription is older."""
        self._is_by_key = is_by_key
        self._queues: dict[Topic, dict[str, OrderedDict[int, S]]] = {}

    def add(self, subscription: S) -> None:
        """Add a subscription after the others of its topic."""
        topic = subscription.name, subscription.correlation_key
        self.setdefault(topic, {})[subscription.key] = subscription
        if (queues := self._queues.get(topic)) is not None:
            queues.setdefault(subscription.process_id, OrderedDict())[subscription.key] = subscription

    def insert(self, subscription: S) -> None:
        """Add a subscription that may be older than others."""
        self._queues.pop((subscription.name, subscription.correlation_key), None)
        self.add(subscription)

    def remove(self, topic: Topic, key: int) -> None:
        """Remove a subscription if it is there."""
        discard(self, topic, key)
        if (queues := self._queues.get(topic)) is not None:
            # A migration may have changed its process.
            for process_id in list(queues):
                discard(queues, process_id, key)
            if not queues:
                del self._queues[topic]

    def select(self, topic: Topic, business_id: str) -> Mapping[int, S]:
        """Return the subscriptions that a message with this business id, or with none, can reach."""
        subscriptions = self.get(topic, {})
        if not business_id:
            return subscriptions
        return {key: it for key, it in subscriptions.items() if it.business_id == business_id}

    def by_process(self, topic: Topic, business_id: str = "") -> Mapping[str, OrderedDict[int, S]]:
        """Like `select`, but by process, the oldest first. Processes are ordered by their oldest subscription."""
        queues = None if business_id else self._queues.get(topic)
        if queues is None:
            queues = {}
            subscriptions = self.select(topic, business_id) if business_id else self.get(topic, {})
            keys: Iterable[int] = subscriptions
            if self._is_by_key:
                keys = sorted(subscriptions)
            for key in keys:
                queues.setdefault(subscriptions[key].process_id, OrderedDict())[key] = subscriptions[key]
            if len(subscriptions) > FEW_ENTRIES and not business_id:
                self._queues[topic] = queues
        return dict(sorted(queues.items(), key=lambda item: next(iter(item[1]))))


def discard[Name, Entries: dict[int, Any]](index: dict[Name, Entries], name: Name, key: int) -> None:
    """Remove an entry from an index, and drop its name if no entries remain."""
    entries = index.get(name)
    if entries is not None and entries.pop(key, None) is not None and not entries:
        del index[name]
