"""Writes events to a Kafka topic, in structured mode and with their instance as the key."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.destinations.base.event_batches import EventBatches
from flowplane_engine.view.destinations.kafka.probe import KafkaProbe
from flowplane_engine.view.destinations.kafka.producer import OutgoingRecord, Producer

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from flowplane_engine.view.destinations.base.cloud_events import Encoded
    from flowplane_engine.view.destinations.kafka.settings import KafkaConnection
    from flowplane_engine.view.outbound.errors import RemoteFailed, TooLarge

_HEADERS: Final = (("content-type", b"application/cloudevents+json; charset=utf-8"),)


class Topic(EventBatches):
    """Each batch goes to one partition, so Kafka stores all of it or nothing."""

    def __init__(self, source: str, settings: KafkaConnection, topic: str, networks: Sequence[str]) -> None:
        super().__init__(source)
        self._producer = Producer(settings, networks, topic)
        self._probe = KafkaProbe(settings, networks, [topic])

    async def probe(self) -> str:
        """Reach the topic's leaders."""
        return await self._probe.try_writing()

    async def prepare(self) -> bool:
        """Find the topic's partitions. Wrong settings so show before the first event."""
        await self._producer.send([])
        return False

    async def close(self) -> None:
        """End the connections to Kafka."""
        self._producer.close()

    def _split_into_queues(self, events: list[Encoded]) -> Iterable[list[Encoded]]:
        groups = defaultdict(list)
        for event in events:
            groups[self._producer.find_partition(_find_key(event))].append(event)
        return groups.values()

    async def _send_round(self, batches: list[list[Encoded]]) -> Sequence[RemoteFailed | TooLarge | None]:
        return await self._producer.send_each([list(map(_to_record, batch)) for batch in batches])


def _to_record(event: Encoded) -> OutgoingRecord:
    return OutgoingRecord(_find_key(event), event.content, _list_headers(event))


def _list_headers(event: Encoded) -> tuple[tuple[str, bytes], ...]:
    """OpenTelemetry's consumers look for the trace in this header."""
    if traceparent := event.transition.traceparent:
        return (*_HEADERS, ("traceparent", traceparent.encode()))
    return _HEADERS


def _find_key(event: Encoded) -> bytes:
    return str(event.transition.members["instance_key"]).encode()
