"""Knows the partitions of some topics, and which broker leads each."""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from flowplane_engine.view.destinations.kafka.connections import Connections
from flowplane_engine.view.destinations.kafka.errors import NO_LEADER, UNKNOWN_TOPIC, check_code
from flowplane_engine.view.destinations.kafka.metadata import TopicsRequest, read_topics
from flowplane_engine.view.outbound.errors import RemoteFailed

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping, Sequence

    from flowplane_engine.view.destinations.kafka.connections import Broker
    from flowplane_engine.view.destinations.kafka.settings import KafkaConnection


_METADATA_SECONDS: Final = 10.0
_MAX_PARTITIONS: Final = 2000


class Partition(NamedTuple):
    """Of a topic."""

    topic: str
    number: int


class KafkaClient:
    """Nothing happens in the background. After `RemoteFailed`, call `close` and try again later.

    Attributes:
        leaders: of all partitions, as of the last `refresh`. None while a partition has no leader.
        topic_ids: of the topics that exist, if the broker has ids.
    """

    def __init__(
        self, settings: KafkaConnection, networks: Sequence[str], topics: Sequence[str], work_seconds: float = 0
    ) -> None:
        """`networks` are allowed although they are not public. A broker gets `work_seconds` more for each request."""
        self.leaders: dict[Partition, Broker | None] = {}
        self.topic_ids: dict[str, str] = {}
        self._topics = list(topics)
        self._servers = [(server.host, server.port) for server in settings.servers]
        self._connections = Connections(settings, networks, work_seconds)
        self._codes: dict[str, int] = {}
        self._fresh_until = 0.0

    def close(self) -> None:
        """Close the connections. The next use opens them again, and asks for the leaders."""
        self._connections.close()
        self._fresh_until = 0.0

    async def refresh(self, *, may_create: bool = False, is_forced: bool = False) -> None:
        """Ask for the partitions, unless that was done a moment ago. Raises `RemoteFailed`.

        With `may_create`, a broker that creates missing topics does so.
        """
        if time.monotonic() < self._fresh_until and not is_forced:
            return
        response = await self._request_any(TopicsRequest(self._topics, may_create=may_create))
        topics = list(read_topics(response))
        by_id = {node: (host, port) for node, host, port, *_ in response.brokers}
        leaders = {
            Partition(topic, number): by_id.get(leader)
            for _, topic, _, partitions in topics
            for _, number, leader, *_ in partitions
        }
        if len(leaders) > _MAX_PARTITIONS:
            raise RemoteFailed(f"The topics have more than {_MAX_PARTITIONS:,} partitions.")
        self.leaders = leaders
        self._codes = {topic: code for code, topic, *_ in topics}
        self.topic_ids = {topic: topic_id for code, topic, topic_id, _ in topics if topic_id and not code}
        self._fresh_until = time.monotonic() + _METADATA_SECONDS

    def is_missing(self, topic: str) -> bool:
        """Return whether Kafka has said that it has no such topic."""
        return self._codes.get(topic) == UNKNOWN_TOPIC

    def check_topics(self, *, may_be_missing: bool = False) -> None:
        """Raise `RemoteFailed` if a topic is missing or forbidden, or a partition has no leader."""
        for topic, code in self._codes.items():
            if not (may_be_missing and code == UNKNOWN_TOPIC):
                check_code(code, topic)
        for partition, leader in self.leaders.items():
            if leader is None:
                check_code(NO_LEADER, partition.topic)

    def _group_by_leader[Value](self, values: Mapping[Partition, Value]) -> dict[Broker, dict[Partition, Value]]:
        groups: dict[Broker, dict[Partition, Value]] = defaultdict(dict)
        for partition, value in values.items():
            if leader := self.leaders.get(partition):
                groups[leader][partition] = value
        return groups

    async def _ask_leaders[Value, Result](
        self, values: Mapping[Partition, Value], ask: Callable[[Broker, dict[Partition, Value]], Awaitable[Result]]
    ) -> list[Result]:
        """Ask all leaders at once, each about its own partitions. A failure is raised when all have finished."""
        asking = (ask(broker, group) for broker, group in self._group_by_leader(values).items())
        results = []
        for result in await asyncio.gather(*asking, return_exceptions=True):
            if isinstance(result, BaseException):
                raise result
            results.append(result)
        return results

    async def _request_any(self, request: object) -> Any:
        failures = []
        untried = list(dict.fromkeys(self._servers))
        while untried:
            try:
                server = await self._connections.choose(untried)
            except RemoteFailed as failure:
                failures.append(failure)
                break
            try:
                return await self._connections.request(server, request)
            except RemoteFailed as failure:
                failures.append(failure)
                untried.remove(server)
                self._servers.remove(server)
                self._servers.append(server)
        raise failures[0]
