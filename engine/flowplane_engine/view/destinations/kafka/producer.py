"""Writes records to a topic. It numbers them, so that Kafka drops a batch that it has stored without confirming it."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from aiokafka.partitioner import DefaultPartitioner
from aiokafka.protocol.produce import ProduceRequest
from aiokafka.protocol.transaction import InitProducerIdRequest
from aiokafka.record.default_records import DefaultRecordBatchBuilder

from flowplane_engine.view.destinations.kafka.client import KafkaClient
from flowplane_engine.view.destinations.kafka.connections import TIMEOUT_SECONDS
from flowplane_engine.view.destinations.kafka.errors import check_code, to_failure
from flowplane_engine.view.outbound.errors import RemoteFailed, TooLarge

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.destinations.kafka.client import Partition
    from flowplane_engine.view.destinations.kafka.connections import Broker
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


@dataclass
class _Numbering:
    """How a partition knows this producer. Each has its own, so that a new identity for one leaves the others alone."""

    identity: tuple[int, int]
    sequence: int = 0
    unconfirmed: list[OutgoingRecord] | None = None
    is_out_of_step: bool = False

    def may_send(self, records: list[OutgoingRecord]) -> bool:
        """Kafka would take other records with the numbers of an unconfirmed batch for a repetition."""
        return self.unconfirmed in (None, records) and self.sequence < _MAX_SEQUENCE and not self.is_out_of_step


class Producer(KafkaClient):
    """Records with the same key stay in order. Call `close` at the end."""

    def __init__(self, settings: KafkaConnection, networks: Sequence[str], topic: str) -> None:
        super().__init__(settings, networks, [topic])
        self._identity: tuple[int, int] | None = None
        self._numberings: dict[Partition, _Numbering] = {}

    async def send(self, records: Sequence[OutgoingRecord]) -> None:
        """As `send_each` for one batch, but this raises its failure. Without records, it only reaches the topic."""
        if failure := (await self.send_each([records]))[0]:
            raise failure

    async def send_each(self, batches: Sequence[Sequence[OutgoingRecord]]) -> list[RemoteFailed | TooLarge | None]:
        """Write to all partitions at once, wait for all replicas, and return each batch's failure.

        After a failure, some records may have been stored. A batch for a single partition can then be sent again, and
        is stored once. Raises `RemoteFailed` if nothing was sent.
        """
        try:
            await self.refresh(may_create=True)
            self.check_topics()
            partitions = sorted(self.leaders)
            groups = defaultdict(list)
            targets: list[set[Partition]] = [set() for _ in batches]
            for batch, batch_targets in zip(batches, targets, strict=True):
                for record in batch:
                    partition = _choose_partition(record.key, partitions)
                    groups[partition].append(record)
                    batch_targets.add(partition)
            for partition, group in groups.items():
                await self._number(partition, group)
        except RemoteFailed:
            self.close()
            raise
        failures: dict[Partition, RemoteFailed | TooLarge] = {}
        for found in await self._ask_leaders(groups, self._send_to):
            failures |= found
        if any(isinstance(it, RemoteFailed) for it in failures.values()):
            self.close()
        return [next((failures[it] for it in sorted(each) if it in failures), None) for each in targets]

    def find_partition(self, key: bytes) -> Partition:
        """Return where a key goes, as of the last `send`."""
        return _choose_partition(key, sorted(self.leaders))

    async def _number(self, partition: Partition, records: list[OutgoingRecord]) -> None:
        earlier = self._numberings.get(partition)
        if earlier and earlier.may_send(records):
            return
        if self._identity is None or (earlier and earlier.identity == self._identity):
            self._identity = await self._register(partition.topic)
        self._numberings[partition] = _Numbering(self._identity)

    async def _send_to(
        self, leader: Broker, groups: dict[Partition, list[OutgoingRecord]]
    ) -> dict[Partition, RemoteFailed | TooLarge]:
        """Return the failures."""
        contents = {}
        for partition, records in groups.items():
            numbering = self._numberings[partition]
            numbering.unconfirmed = records
            contents[partition.number] = _build_batch(records, *numbering.identity, numbering.sequence)
        try:
            codes = await self._produce(leader, contents)
        except RemoteFailed as failure:
            return dict.fromkeys(groups, failure)
        failures: dict[Partition, RemoteFailed | TooLarge] = {}
        for partition, records in groups.items():
            numbering = self._numberings[partition]
            code = codes[partition.number]
            if code in _TOO_LARGE:
                numbering.unconfirmed = None
                failures[partition] = TooLarge()
            elif code:
                numbering.is_out_of_step = code in _OUT_OF_STEP
                failures[partition] = to_failure(code, partition.topic)
            else:
                numbering.unconfirmed = None
                numbering.sequence += len(records)
        return failures

    async def _register(self, topic: str) -> tuple[int, int]:
        for seconds in _LOADING_PAUSES:
            await asyncio.sleep(seconds)
            response = await self._request_any(InitProducerIdRequest(None, 0))
            if response.error_code != _LOADING:
                break
        check_code(response.error_code, topic)
        return response.producer_id, response.producer_epoch

    async def _produce(self, leader: Broker, contents: dict[int, bytes]) -> dict[int, int]:
        """Return the error code for each partition's number."""
        topics = [(self._topics[0], list(contents.items()))]
        request = ProduceRequest(None, _ALL_REPLICAS, TIMEOUT_SECONDS * 1000 // 2, topics)
        response = await self._connections.request(leader, request)
        codes = {number: code for _, answers in response.topics for number, code, *_ in answers}
        if codes.keys() != contents.keys():
            raise RemoteFailed("Kafka has not confirmed the records.")
        return codes


def _choose_partition(key: bytes, partitions: list[Partition]) -> Partition:
    partition: Partition = DefaultPartitioner()(key, partitions, partitions)
    return partition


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
