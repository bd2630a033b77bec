"""Writes records to a topic."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Final, NamedTuple

from aiokafka.partitioner import DefaultPartitioner
from aiokafka.protocol.produce import ProduceRequest
from aiokafka.record.default_records import DefaultRecordBatchBuilder

from flowplane_engine.view.kafka.client import KafkaClient
from flowplane_engine.view.kafka.connections import TIMEOUT_SECONDS
from flowplane_engine.view.kafka.errors import KafkaFailed, check_code

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.kafka.client import Partition
    from flowplane_engine.view.kafka.settings import KafkaSettings

# Below the 1 MiB that a broker takes by default.
_BATCH_BYTES: Final = 900_000
_ALL_REPLICAS: Final = -1
_TOO_LARGE: Final = (10, 18)


class OutgoingRecord(NamedTuple):
    """Its key chooses its partition, as in Kafka's Java client."""

    key: bytes
    value: bytes
    headers: Sequence[tuple[str, bytes]] = ()


class Producer(KafkaClient):
    """Records with the same key stay in order. Call `close` at the end."""

    def __init__(self, settings: KafkaSettings, networks: Sequence[str], topic: str) -> None:
        super().__init__(settings, networks, [topic])

    async def send(self, records: Sequence[OutgoingRecord]) -> int:
        """Wait until all replicas have the records, and return how many were too large for the topic.

        Without records, this checks that the topic can be reached. After `KafkaFailed`, some may have been stored.
        """
        try:
            await self.refresh(may_create=True)
            self.check_topics()
            partitions, groups = sorted(self.leaders), defaultdict(list)
            for record in records:
                groups[DefaultPartitioner()(record.key, partitions, partitions)].append(record)
            return sum([await self._send_to(partition, group) for partition, group in groups.items()])
        except KafkaFailed:
            self.close()
            raise

    async def _send_to(self, partition: Partition, records: list[OutgoingRecord]) -> int:
        refused, max_bytes = 0, _BATCH_BYTES
        while records:
            batch, count = _build_batch(records, max_bytes)
            code = await self._produce(partition, batch)
            if code not in _TOO_LARGE:
                check_code(code, partition.topic)
            elif count > 1:
                max_bytes = len(batch) // 2
                continue
            else:
                refused += 1
            records = records[count:]
        return refused

    async def _produce(self, partition: Partition, batch: bytes) -> int:
        leader, topics = self.leaders[partition], [(partition.topic, [(partition.number, batch)])]
        assert leader is not None
        request = ProduceRequest(None, _ALL_REPLICAS, TIMEOUT_SECONDS * 1000 // 2, topics)
        match (await self._connections.ask(leader, request)).topics:
            case [(_, [(_, int(code), *_)])]:
                return code
        raise KafkaFailed("Kafka has not confirmed the records.")


def _build_batch(records: list[OutgoingRecord], max_bytes: int) -> tuple[bytes, int]:
    """Return a batch of the first records, at least one, and their number."""
    builder = DefaultRecordBatchBuilder(
        magic=2,
        compression_type=0,
        is_transactional=0,
        producer_id=-1,
        producer_epoch=-1,
        base_sequence=-1,
        batch_size=max_bytes,
    )
    count = 0
    for key, value, headers in records:
        if builder.append(count, None, key, value, list(headers)) is None:
            break
        count += 1
    return bytes(builder.build()), count
