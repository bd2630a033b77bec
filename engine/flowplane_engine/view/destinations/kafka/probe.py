"""Tries a Kafka without creating or writing anything."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from flowplane_engine.view.destinations.kafka.consumer import Consumer, Edge
from flowplane_engine.view.destinations.kafka.errors import NO_LEADER, UNKNOWN_TOPIC
from flowplane_engine.view.destinations.kafka.metadata import TopicsRequest
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.probes import Inconclusive

if TYPE_CHECKING:
    from collections.abc import Mapping


class KafkaProbe(Consumer):
    """Reaches the leaders too, because a broker may advertise addresses that the cluster cannot use."""

    async def try_writing(self) -> str:
        """An attempt for `run_probe`."""
        with closing(self):
            await self.refresh()
            if {UNKNOWN_TOPIC, NO_LEADER} & {*self._codes.values()}:
                raise Inconclusive("Kafka responds, but does not have the topic yet. Create it, unless Kafka does so.")
            self.check_topics()
            request = TopicsRequest(self._topics, may_create=False)
            await self._ask_leaders(self.leaders, lambda broker, _: self._connections.request(broker, request))
        return "Kafka responds, and has the topic. The first event will show whether this user may write."

    async def try_reading(self, topic_ids: Mapping[str, str]) -> str:
        """An attempt for `run_probe`. It fails if a topic has another id than these."""
        with closing(self):
            await self.refresh()
            self.check_topics()
            if any(topic_ids[it] != self.topic_ids.get(it) for it in self._topics if it in topic_ids):
                raise RemoteFailed("These servers belong to another Kafka. Change them back, or create a new source.")
            _, failure = await self.fetch(await self.find_offsets(self.leaders, Edge.LATEST))
        if failure:
            raise failure
        return "Kafka lets this user read the topics."
