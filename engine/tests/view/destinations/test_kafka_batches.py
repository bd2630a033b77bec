"""Batches of Kafka records that are too large, damaged or empty."""

import pytest
from aiokafka.codec import snappy_encode
from aiokafka.record.default_records import DefaultRecordBatchBuilder
from aiokafka.record.legacy_records import LegacyRecordBatchBuilder
from aiokafka.record.util import calc_crc32c
from flowplane_engine.view.destinations.kafka import batches
from flowplane_engine.view.destinations.kafka.client import Partition
from flowplane_engine.view.destinations.kafka.consumer import Fetched

LIMIT = 100_000
GZIP, SNAPPY, LZ4, ZSTD = 1, 2, 3, 4


@pytest.fixture(autouse=True)
def small_limit(monkeypatch):
    monkeypatch.setattr(batches, "MAX_UNPACKED_BYTES", LIMIT)


def pack(codec, values, step=1, producer=-1, headers=()):
    builder = DefaultRecordBatchBuilder(2, codec, producer >= 0, producer, -1, -1, 2**30)
    for number, value in enumerate(values):
        builder.append(number * step, 1, None, value, list(headers))
    return bytes(builder.build())


def repack(batch, attributes, records, count):
    checked = attributes.to_bytes(2) + batch[23:57] + count.to_bytes(4) + records
    return batch[:8] + (9 + len(checked)).to_bytes(4) + batch[12:17] + calc_crc32c(checked).to_bytes(4) + checked


def read(content, aborted=None):
    fetched = Fetched(Partition("topic", 0), 0, 0, 2000, aborted, content)
    return fetched, list(fetched)


def pack_in_one_snappy_block(codec, values):
    """As librdkafka does."""
    plain = pack(0, values)
    return repack(plain, codec, bytes(snappy_encode(plain[61:], xerial_compatible=False)), len(values))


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
    fetched, records = read(content)
    assert [(it.offset, it.value[:1]) for it in records] == [(0, b"a"), (1, b"a")]
    assert (fetched.next_offset, fetched.unreadable.end) == (2, 4)


@pytest.mark.parametrize("codec", [0, GZIP, SNAPPY, LZ4, ZSTD])
def test_a_batch_ends_at_a_record_with_too_many_headers(codec):
    builder = DefaultRecordBatchBuilder(2, codec, False, -1, -1, -1, 2**30)
    for offset, count in enumerate((10_000, 0, 10_001, 0)):
        builder.append(offset, 1, b"key", None, [("", b"")] * count)
    fetched, records = read(bytes(builder.build()))
    assert (len(records), fetched.unreadable) == (2, ("The record has more than 10,000 headers.", 2, 4))


def test_a_record_cannot_hide_its_headers_behind_a_wrong_size():
    batch = pack(0, [b"a"], headers=[("", b"")] * 10_001)
    fetched, _ = read(repack(batch, 0, b"\x14" + batch[64:], 1))
    assert "headers" in fetched.unreadable.reason


def test_a_compacted_batch_counts_its_records_and_not_its_offsets():
    fetched, _ = read(pack(ZSTD, [b"b" * LIMIT] * 2, step=1000))
    assert fetched.unreadable[1:] == (2, 1001)


def test_a_large_batch_of_an_aborted_transaction_is_no_loss():
    fetched, records = read(pack(ZSTD, [b"b" * LIMIT] * 2, producer=7), aborted=[(7, 0)])
    assert (records, fetched.next_offset, fetched.unreadable) == ([], 2, None)


def test_a_transactions_marker_that_was_compacted_away_is_no_loss():
    fetched, _ = read(repack(pack(0, [b""], producer=7), 0b110000, b"", 0))
    assert fetched.unreadable[1:] == (0, 1)


def test_the_offsets_of_a_batch_with_a_wrong_checksum_are_not_trusted():
    batch = pack(0, [b"a"] * 2)
    fetched, records = read(batch[:23] + b"\x7f" + batch[24:])
    assert (records, fetched.unreadable[1:]) == ([], (1, 1))


def test_a_records_size_includes_the_names_of_its_headers():
    _, (record,) = read(pack(ZSTD, [b"a"], headers=[("n" * 1000, b"v")]))
    assert record.size == 1002
