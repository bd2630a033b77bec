"""The messages that are kept until they expire."""

from __future__ import annotations

from collections import Counter, OrderedDict
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.tables.topics import FEW_ENTRIES, Topic, discard

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.records.requests import DeliverMessage
    from flowplane_engine.core.tables.snapshot_rows import MessageRow

# The memory that a message and its index entries take, besides its texts.
MESSAGE_BYTES: Final = 700


class Message:
    """A published message. `received_by` lists the processes that it was correlated with."""

    __slots__ = (
        "business_id",
        "correlation_key",
        "expires_at",
        "key",
        "message_id",
        "name",
        "received_by",
        "traceparent",
        "ttl_ms",
        "variables",
    )

    def __init__(
        self, key: int, name: str, correlation_key: str, variables: bytes, expires_at: int, message_id: str
    ) -> None:
        self.key = key
        self.name = name
        self.correlation_key = correlation_key
        self.variables = variables
        self.expires_at = expires_at
        self.message_id = message_id
        self.received_by: tuple[str, ...] = ()
        self.traceparent = ""
        self.ttl_ms: int | None = None
        self.business_id = ""

    @property
    def published_at(self) -> int:
        """When it was published, or 0 if a release before 1.9.0 has stored it."""
        if self.ttl_ms is None:
            return 0
        return self.expires_at - self.ttl_ms

    @property
    def size(self) -> int:
        """Roughly the bytes of memory that it takes."""
        return measure_message(self)


def rebuild_message(delivery: DeliverMessage) -> Message:
    """Return the message of a delivery that has come back after the message was dropped."""
    expires_at = delivery.expires_at
    message = Message(delivery.message_key, delivery.name, delivery.correlation_key, delivery.variables, expires_at, "")
    message.traceparent = delivery.traceparent
    message.ttl_ms = expires_at - delivery.sent_at
    message.business_id = delivery.business_id
    return message


def reaches(message: Message | MessageRow, business_id: str | None) -> bool:
    """Return whether a message of its topic is for a subscription with this business id. None is a start event."""
    return not message.business_id or business_id is None or message.business_id == business_id


def measure_message(message: Message | MessageRow) -> int:
    """See `Message.size`."""
    return (
        MESSAGE_BYTES
        + len(message.variables)
        + len(message.name)
        + len(message.correlation_key)
        + len(message.message_id)
        + len(message.business_id)
    )


class MessageBuffer(dict[int, Message]):
    """The messages by their keys. Only its own methods change them.

    Attributes:
        by_id: the last message with a name, a correlation key and a client's id.
        by_business_id: the messages that have a business id.
        unreceived_bytes, unreceived_by_name: the size of the messages that no process has got, also on disk.
    """

    def __init__(self) -> None:
        self.by_topic: dict[Topic, dict[int, Message]] = {}
        self.by_id: dict[tuple[str, str, str], Message] = {}
        self.by_business_id: dict[str, dict[int, Message]] = {}
        self.unreceived_bytes = 0
        self.unreceived_by_name: Counter[str] = Counter()
        self._queues: dict[Topic, dict[str, OrderedDict[int, Message]]] = {}

    def add(self, message: Message) -> None:
        """Add the newest message."""
        topic = message.name, message.correlation_key
        self[message.key] = self.by_topic.setdefault(topic, {})[message.key] = message
        if message.message_id and self.by_id.get((*topic, message.message_id), message).key <= message.key:
            self.by_id[*topic, message.message_id] = message
        if message.business_id:
            self.by_business_id.setdefault(message.business_id, {})[message.key] = message
        for queue in self._queues.get(topic, {}).values():
            queue[message.key] = message
        self._count(message, 1)

    def insert(self, message: Message) -> None:
        """Add a message that may be older than others."""
        self._queues.pop((message.name, message.correlation_key), None)
        self.add(message)

    def remove(self, key: int) -> None:
        """Remove a message."""
        message = self.pop(key)
        topic = message.name, message.correlation_key
        discard(self.by_topic, topic, key)
        full_id = (*topic, message.message_id)
        if self.by_id.get(full_id) is message:
            del self.by_id[full_id]
        if message.business_id:
            discard(self.by_business_id, message.business_id, key)
        if topic not in self.by_topic:
            self._queues.pop(topic, None)
        for queue in self._queues.get(topic, {}).values():
            queue.pop(key, None)
        self._count(message, -1)

    def mark_received(self, key: int, process_id: str) -> None:
        """Note that a process has got a message."""
        message = self[key]
        self._count(message, -1)
        message.received_by += (process_id,)
        if queue := self._queues.get((message.name, message.correlation_key), {}).get(process_id):
            queue.pop(key, None)

    def mark_returned(self, key: int, process_id: str) -> None:
        """Note that a process has not taken a message after all."""
        message = self[key]
        self._count(message, -1)
        message.received_by = tuple(other for other in message.received_by if other != process_id)
        self._queues.get((message.name, message.correlation_key), {}).pop(process_id, None)
        self._count(message, 1)

    def list_new_for(self, process_id: str, topic: Topic) -> Iterable[Message]:
        """Return the messages of a topic that a process has not got, the oldest first. Valid until the next change."""
        if (messages := self.by_topic.get(topic)) is None:
            return ()
        queue = self._queues.get(topic, {}).get(process_id)
        if queue is None:
            queue = OrderedDict(
                (key, message) for key, message in sorted(messages.items()) if process_id not in message.received_by
            )
            if len(messages) > FEW_ENTRIES:
                self._queues.setdefault(topic, {})[process_id] = queue
        return queue.values()

    def _count(self, message: Message, sign: int) -> None:
        if not message.received_by:
            self.count_unreceived(message.name, sign * message.size)

    def count_unreceived(self, name: str, change: int) -> None:
        """Change the counted bytes of the messages with a name that no process has got."""
        self.unreceived_bytes += change
        self.unreceived_by_name[name] += change
        if not self.unreceived_by_name[name]:
            self.unreceived_by_name.pop(name)
