"""A producer that numbers its records, so that Kafka drops a batch that it has stored without confirming it."""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import TYPE_CHECKING, Final

from aiokafka.partitioner import DefaultPartitioner
from aiokafka.protocol.transaction import InitProducerIdRequest
from aiokafka.record.default_records import DefaultRecordBatchBuilder

from flowplane_engine.view.exports.events.sender import TooLarge
from flowplane_engine.view.kafka.errors import check_code
from flowplane_engine.view.kafka.producer import Producer

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.kafka.client import Partition
    from flowplane_engine.view.kafka.producer import OutgoingRecord
    from flowplane_engine.view.kafka.settings import KafkaSettings

_TOO_LARGE: Final = (10, 18)
# The broker has other numbers for this producer, or has forgotten it.
_OUT_OF_STEP: Final = (45, 46, 47, 59)
# A broker that has just started fetches its first ids for producers.
_LOADING: Final = 14
_LOADING_PAUSES: Final = (0, 0.2, 1, 3, 10)
# Half of what the protocol's field can hold.
_MAX_SEQUENCE: Final = 2**30


class IdempotentProducer(Producer):
    """`send` writes one batch to each partition, and raises `TooLarge` instead of leaving a record out."""

    def __init__(self, settings: KafkaSettings, networks: Sequence[str], topic: str) -> None:
        super().__init__(settings, networks, topic)
        self._identity: tuple[int, int] | None = None
        self._sequences: Counter[Partition] = Counter()
        self._unconfirmed: tuple[Partition, list[OutgoingRecord]] | None = None

    def find_partition(self, key: bytes) -> Partition:
        """Return where a key goes, as of the last `send`."""
        partitions = sorted(self.leaders)
        partition: Partition = DefaultPartitioner()(key, partitions, partitions)
        return partition

    async def _send_to(self, partition: Partition, records: list[OutgoingRecord]) -> int:
        # Kafka would take other records with the numbers of an unconfirmed batch for a repetition.
        is_usable = self._unconfirmed in (None, (partition, records)) and self._sequences[partition] < _MAX_SEQUENCE
        if self._identity is None or not is_usable:
            self._identity, self._sequences = await self._register(partition.topic), Counter()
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
        return 0

    async def _register(self, topic: str) -> tuple[int, int]:
        for seconds in _LOADING_PAUSES:
            await asyncio.sleep(seconds)
            response = await self._ask_any(InitProducerIdRequest(None, 0))
            if response.error_code != _LOADING:
                break
        check_code(response.error_code, topic)
        return response.producer_id, response.producer_epoch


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
