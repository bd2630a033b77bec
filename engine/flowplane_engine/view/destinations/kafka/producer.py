"""Writes records to a topic. It numbers them, so that Kafka drops a batch that it has stored without confirming it."""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Final, NamedTuple

from aiokafka.partitioner import DefaultPartitioner
from aiokafka.protocol.produce import ProduceRequest
from aiokafka.protocol.transaction import InitProducerIdRequest
from aiokafka.record.default_records import DefaultRecordBatchBuilder

from flowplane_engine.view.destinations.kafka.client import KafkaClient
from flowplane_engine.view.destinations.kafka.connections import TIMEOUT_SECONDS
from flowplane_engine.view.destinations.kafka.errors import check_code
from flowplane_engine.view.outbound.errors import RemoteFailed, TooLarge

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.destinations.kafka.client import Partition
    from flowplane_engine.view.destinations.kafka.settings import KafkaConnection

_ALL_REPLICAS: Final = -1
_TOO_LARGE: Final = (10, 18)
# The broker has other numbers for this producer, or has forgotten it.
_OUT_OF_STEP: Final = (45, 46, 47, 59)
# A broker that has just started fetches its first ids for producers.
_LOADING: Final = 14
_LOADING_PAUSES: Final = (0, 0.2, 1, 3, 10)
# Half of what the protocol's field can hold.
_MAX_SEQUENCE: Final = 2**30


class OutgoingRecord(NamedTuple):
    """Its key chooses its partition, as in Kafka's Java client."""

    key: bytes
    value: bytes
    headers: Sequence[tuple[str, bytes]] = ()


class Producer(KafkaClient):
    """Records with the same key stay in order. Call `close` at the end."""

    def __init__(self, settings: KafkaConnection, networks: Sequence[str], topic: str) -> None:
        super().__init__(settings, networks, [topic])
        self._identity: tuple[int, int] | None = None
        self._sequences: Counter[Partition] = Counter()
        self._unconfirmed: tuple[Partition, list[OutgoingRecord]] | None = None

    async def send(self, records: Sequence[OutgoingRecord]) -> None:
        """Write one batch to each partition, and wait for all replicas. Raises `RemoteFailed` and `TooLarge`.

        Without records, this checks that the topic can be reached. After a failure, some may have been stored. Those
        of a single partition can then be sent again, and are stored once.
        """
        try:
            await self.refresh(may_create=True)
            self.check_topics()
            groups = defaultdict(list)
            for record in records:
                groups[self.find_partition(record.key)].append(record)
            for partition, group in groups.items():
                await self._send_to(partition, group)
        except RemoteFailed:
            self.close()
            raise

    def find_partition(self, key: bytes) -> Partition:
        """Return where a key goes, as of the last `send`."""
        partitions = sorted(self.leaders)
        partition: Partition = DefaultPartitioner()(key, partitions, partitions)
        return partition

    async def _send_to(self, partition: Partition, records: list[OutgoingRecord]) -> None:
        # Kafka would take other records with the numbers of an unconfirmed batch for a repetition.
        is_usable = self._unconfirmed in (None, (partition, records)) and self._sequences[partition] < _MAX_SEQUENCE
        if self._identity is None or not is_usable:
            self._identity = await self._register(partition.topic)
            self._sequences = Counter()
        self._unconfirmed = partition, records
        code = await self._produce(partition, _build_batch(records, *self._identity, self._sequences[partition]))
        if code in _TOO_LARGE:
            self._unconfirmed = None
            raise TooLarge
        if code in _OUT_OF_STEP:
            self._identity = None
        check_code(code, partition.topic)
        self._unconfirmed = None
        self._sequences[partition] += len(records)

    async def _register(self, topic: str) -> tuple[int, int]:
        for seconds in _LOADING_PAUSES:
            await asyncio.sleep(seconds)
            response = await self._request_any(InitProducerIdRequest(None, 0))
            if response.error_code != _LOADING:
                break
        check_code(response.error_code, topic)
        return response.producer_id, response.producer_epoch

    async def _produce(self, partition: Partition, batch: bytes) -> int:
        leader = self.leaders[partition]
        topics = [(partition.topic, [(partition.number, batch)])]
        assert leader is not None
        request = ProduceRequest(None, _ALL_REPLICAS, TIMEOUT_SECONDS * 1000 // 2, topics)
        match (await self._connections.request(leader, request)).topics:
            case [(_, [(_, int(code), *_)])]:
                return code
        raise RemoteFailed("Kafka has not confirmed the records.")


def _build_batch(records: list[OutgoingRecord], producer: int, epoch: int, sequence: int) -> bytes:
    builder = DefaultRecordBatchBuilder(
        magic=2,
        compression_type=0,
        is_transactional=0,
        producer_id=producer,
        producer_epoch=epoch,
        base_sequence=sequence,
        batch_size=2**30,
    )
    for offset, (key, value, headers) in enumerate(records):
        builder.append(offset, None, key, value, list(headers))
    return bytes(builder.build())
