"""The limit on what a batch of Kafka records unpacks to."""

import pytest
from aiokafka.codec import snappy_encode
from aiokafka.record.default_records import DefaultRecordBatchBuilder
from aiokafka.record.legacy_records import LegacyRecordBatchBuilder
from aiokafka.record.util import calc_crc32c
from flowplane_engine.view.kafka import batches
from flowplane_engine.view.kafka.client import Partition
from flowplane_engine.view.kafka.consumer import Fetched

LIMIT = 100_000
GZIP, SNAPPY, LZ4, ZSTD = 1, 2, 3, 4


@pytest.fixture(autouse=True)
def small_limit(monkeypatch):
    monkeypatch.setattr(batches, "MAX_UNPACKED_BYTES", LIMIT)


def pack(codec, values):
    builder = DefaultRecordBatchBuilder(2, codec, 0, -1, -1, -1, 2**30)
    for offset, value in enumerate(values):
        builder.append(offset, 1, None, value, [])
    return bytes(builder.build())


def pack_in_one_snappy_block(codec, values):
    """As librdkafka does."""
    plain = pack(0, values)
    checked = codec.to_bytes(2) + plain[23:61] + bytes(snappy_encode(plain[61:], xerial_compatible=False))
    return plain[:8] + (9 + len(checked)).to_bytes(4) + plain[12:17] + calc_crc32c(checked).to_bytes(4) + checked


def pack_in_format_1(codec, values):
    builder = LegacyRecordBatchBuilder(1, codec, 2**30)
    for offset, value in enumerate(values):
        builder.append(offset, 1, None, value)
    return (len(values) - 1).to_bytes(8) + bytes(builder.build())[8:]


@pytest.mark.parametrize(
    ("build", "codec"),
    [*((pack, it) for it in (GZIP, SNAPPY, LZ4, ZSTD)), (pack_in_one_snappy_block, SNAPPY), (pack_in_format_1, GZIP)],
)
def test_a_batch_is_read_up_to_the_limit_and_passed_over_beyond_it(build, codec):
    small = build(codec, [b"a" * (LIMIT // 2 - 100)] * 2)
    large = build(codec, [b"b" * (LIMIT // 2)] * 2)
    content = small + (int.from_bytes(large[:8]) + 2).to_bytes(8) + large[8:]
    fetched = Fetched(Partition("topic", 0), 0, 0, 4, None, content)
    assert [(it.offset, it.value[:1]) for it in fetched] == [(0, b"a"), (1, b"a")]
    assert (fetched.next_offset, fetched.unreadable.end) == (2, 4)
