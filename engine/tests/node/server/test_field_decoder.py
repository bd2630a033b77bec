"""Compares `FieldDecoder` with the slower reference decoder of the hpack library."""

import random

import pytest
from flowplane_engine.node.server.field_decoder import FieldDecoder
from flowplane_engine.node.server.frames import ConnectionFault
from hpack import Decoder, Encoder, HPACKError

LIMIT = 20_000
NAMES = [b":path", b":method", b"authorization", b"grpc-timeout", b"te", b"a", b"x" * 200]


def decode_with_library(decoder, block):
    try:
        return [tuple(map(bytes, field)) for field in decoder.decode(block, raw=True)]
    except HPACKError:
        return None


def decode_with_engine(decoder, block):
    try:
        return decoder.decode(block)
    except ConnectionFault:
        return None


def make_block(rng, encoder):
    if rng.random() < 0.1:
        encoder.header_table_size = rng.choice([0, 50, 1_000, 4_096])
    fields = [
        (rng.choice(NAMES), rng.choice([b"", b"POST", b"10S", rng.randbytes(rng.choice([3, 130, 600]))]))
        for _ in range(rng.randrange(8))
    ]
    return encoder.encode([(*field, rng.random() < 0.1) for field in fields], huffman=rng.random() < 0.5)


@pytest.mark.parametrize("seed", range(6))
def test_valid_blocks_decode_identically(seed):
    rng = random.Random(seed)
    encoder, library, decoder = Encoder(), Decoder(LIMIT), FieldDecoder(LIMIT)

    for _ in range(100):
        block = make_block(rng, encoder)
        expected = decode_with_library(library, block)
        assert expected is not None
        assert decode_with_engine(decoder, block) == expected


@pytest.mark.parametrize("seed", range(6))
def test_broken_blocks_are_refused_alike(seed):
    rng = random.Random(seed)
    refused = 0
    for _ in range(100):
        encoder, library, decoder = Encoder(), Decoder(LIMIT), FieldDecoder(LIMIT)
        for _ in range(3):
            block = bytearray(make_block(rng, encoder) or b"\x82")
            for _ in range(rng.randrange(4)):
                block[rng.randrange(len(block))] = rng.choice([0, 0x1F, 0x3F, 0x7F, 0xFF, rng.randrange(256)])
            expected = decode_with_library(library, bytes(block))
            assert decode_with_engine(decoder, bytes(block)) == expected
            if expected is None:
                refused += 1
                break
    assert refused > 10


def test_a_table_change_is_reported():
    encoder, decoder = Encoder(), FieldDecoder(LIMIT)

    changes = []
    for text in ("first", "first", "second"):
        decoder.decode(encoder.encode([("note", text)]))
        changes.append(decoder.has_changed_table)
    encoder.header_table_size = 0
    decoder.decode(encoder.encode([(":method", "POST")]))

    assert [*changes, decoder.has_changed_table] == [True, False, True, True]
