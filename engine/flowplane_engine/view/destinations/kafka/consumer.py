"""Reads the committed records of topics, from offsets that its caller keeps. It joins no consumer group."""

from __future__ import annotations

import asyncio
import random
from collections import defaultdict
from enum import IntEnum
from itertools import chain
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from aiokafka.consumer.fetcher import READ_COMMITTED, PartitionRecords
from aiokafka.protocol.admin import DescribeConfigsRequest
from aiokafka.protocol.fetch import FetchRequest
from aiokafka.protocol.offset import OffsetRequest
from aiokafka.structs import TopicPartition

from flowplane_engine.view.destinations.kafka.batches import Batches, BatchTooLarge
from flowplane_engine.view.destinations.kafka.client import KafkaClient, Partition
from flowplane_engine.view.destinations.kafka.errors import check_code, to_failure
from flowplane_engine.view.outbound.errors import RemoteFailed

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from flowplane_engine.view.destinations.kafka.connections import Broker

# For one round. Each broker sends at least one batch, even if that is larger.
_FETCH_BYTES: Final = 1024 * 1024
_WAIT_MS: Final = 500
_OUT_OF_RANGE: Final = 1
_TOPIC_RESOURCE: Final = 2
_CLEANUP_POLICY: Final = "cleanup.policy"


class Edge(IntEnum):
    """An end of a partition."""

    EARLIEST = -2
    LATEST = -1


class Record(NamedTuple):
    """The names of its headers are in lower case, and its `timestamp` is in ms."""

    partition: Partition
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: dict[str, bytes]

    @property
    def size(self) -> int:
        """About how many bytes it holds."""
        return len(self.key or b"") + len(self.value or b"") + sum(map(len, chain(*self.headers.items())))


class Unreadable(NamedTuple):
    """Why the rest of a batch cannot be read, how many records that is, and the offset after them."""

    reason: str
    record_count: int
    end: int


class Fetched:
    """What a broker has sent of one partition.

    Attributes:
        is_out_of_range: the partition does not have the offset, so there are no records.
        unreadable: set if its records have ended early, because those from `next_offset` on cannot be read.
        end: the offset after the partition's last committed record.
    """

    def __init__(
        self, partition: Partition, offset: int, code: int, end: int, aborted: object, content: bytes | None
    ) -> None:
        self.partition = partition
        self.end = end
        self.is_out_of_range = code == _OUT_OF_RANGE
        self.is_empty = not content
        self.unreadable: Unreadable | None = None
        self.failure = to_failure(code, partition.topic) if code and not self.is_out_of_range else None
        self._batches = Batches(content or b"")
        self._records = PartitionRecords(
            TopicPartition(*partition),
            self._batches,
            aborted,
            offset,
            key_deserializer=None,
            value_deserializer=None,
            check_crcs=False,  # `Batches` does
            isolation_level=READ_COMMITTED,
        )

    @property
    def next_offset(self) -> int:
        """Where to go on after the records that have been taken."""
        return int(self._records.next_fetch_offset)

    def __iter__(self) -> Iterator[Record]:
        """Yield the records once, unpacking one batch at a time."""
        try:
            for it in self._records:
                headers = {name.lower(): value or b"" for name, value in it.headers}
                yield Record(self.partition, it.offset, it.timestamp, it.key, it.value, headers)
        except BatchTooLarge as error:
            self._give_up(str(error))
        except Exception:  # noqa: BLE001 - each codec has its own errors
            self._give_up("The record's batch cannot be unpacked.")

    def _give_up(self, reason: str) -> None:
        batch = self._batches.current
        offset = self.next_offset
        if batch is None or batch.end <= offset:
            self.unreadable = Unreadable(reason, 1, offset + 1)
        else:
            self.unreadable = Unreadable(reason, min(batch.count, batch.end - offset), batch.end)


class Consumer(KafkaClient):
    """Call `refresh` before the other methods. All raise `RemoteFailed`."""

    _is_idle = False

    async def find_offsets(self, partitions: Iterable[Partition], edge: Edge | int) -> dict[Partition, int]:
        """Return the offset at one end of each partition that has a leader.

        With a time in ms, it is that of the first record from then on, or -1 if there is none.
        """
        offsets = {}
        for response in await self._ask_leaders(dict.fromkeys(partitions, edge), self._list_offsets):
            for topic, answers in response.topics:
                for number, code, _, offset in answers:
                    check_code(code, topic)
                    offsets[Partition(topic, number)] = offset
        return offsets

    async def find_compaction(self) -> dict[str, bool]:
        """Return whether each topic is compacted. A topic is left out if Kafka does not tell.

        That needs the right DescribeConfigs, which the right to read does not include.
        """
        request = DescribeConfigsRequest([(_TOPIC_RESOURCE, topic, [_CLEANUP_POLICY]) for topic in self._topics])
        try:
            response = await self._request_any(request)
        except RemoteFailed:
            return {}
        return {
            topic: "compact" in value.lower()
            for code, _, _, topic, settings in response.resources
            for name, value, *_ in settings
            if not code and name == _CLEANUP_POLICY and value is not None
        }

    async def fetch(self, offsets: Mapping[Partition, int]) -> tuple[list[Fetched], BaseException | None]:
        """Return the next records of the partitions that work, and why another does not. It waits briefly for some."""
        groups = self._group_by_leader(offsets)
        asking = (self._fetch_from(broker, group, _FETCH_BYTES // len(groups)) for broker, group in groups.items())
        results = await asyncio.gather(*asking, return_exceptions=True)
        parts = [part for result in results if isinstance(result, list) for part in result]
        # While one broker has records, the others must not hold up its next ones.
        self._is_idle = all(part.is_empty for part in parts)
        failures = [result for result in results if isinstance(result, BaseException)]
        failures += [part.failure for part in parts if part.failure]
        return [part for part in parts if not part.failure], next(iter(failures), None)

    async def _list_offsets(self, broker: Broker, edges: dict[Partition, int]) -> Any:
        return await self._connections.request(broker, OffsetRequest(-1, READ_COMMITTED, _by_topic(edges)))

    async def _fetch_from(self, broker: Broker, offsets: dict[Partition, int], max_bytes: int) -> list[Fetched]:
        # A broker fills its response in the order of the request, so each partition must be the first at times.
        shuffled = dict(random.sample(list(offsets.items()), len(offsets)))
        wait_ms = _WAIT_MS if self._is_idle else 0
        request = FetchRequest(wait_ms, 1, max_bytes, READ_COMMITTED, _by_topic(shuffled, max_bytes))
        parts = []
        for topic, answers in (await self._connections.request(broker, request)).topics:
            for number, code, _, end, *others, content in answers:
                # The other fields differ between versions of the protocol. The only list is of aborted transactions.
                aborted = next((field for field in others if isinstance(field, list)), None)
                if (partition := Partition(topic, number)) in offsets:
                    parts.append(Fetched(partition, offsets[partition], code, end, aborted, content))
        return parts


def _by_topic(values: Mapping[Partition, int], *more: int) -> list[tuple[str, list[tuple[int, ...]]]]:
    topics = defaultdict(list)
    for (topic, number), value in values.items():
        topics[topic].append((number, value, *more))
    return list(topics.items())
