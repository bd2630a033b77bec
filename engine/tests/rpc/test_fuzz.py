"""Clients that send anything: the server must neither fail, nor keep anything of them, nor forget the others."""

import contextlib
import random
import socket
import struct

import pytest
from flowplane_engine.rpc import frames
from flowplane_engine.rpc.frames import (
    CLIENT_PREFACE,
    encode_frame,
    encode_reset,
    encode_settings,
    encode_window_update,
)
from google.protobuf.wrappers_pb2 import BytesValue
from hpack import Encoder
from tests.rpc.service import Client, Service
from tests.rpc.wire import pack_message

CLIENTS = 150
METHODS = ["Echo", "Wait", "Count", "Flood", "Refuse", "Missing"]
ODD_NUMBERS = [0, 1, 4, 5, 9, 255, 16_383, 16_384, 65_535, 2**24 - 1, 2**31 - 1, 2**31, 2**32 - 1]
ODD_HEADERS = [
    ("grpc-timeout", "1m"),
    ("grpc-timeout", "99999999H"),
    ("grpc-encoding", "gzip"),
    ("content-length", "7"),
    ("connection", "close"),
    ("te", "gzip"),
    ("Upper", "case"),
    (":path", "/again"),
    ("long", "x" * 5_000),
]


class Babble:
    """Makes up what a client sends: mostly frames in order, some odd, some broken."""

    def __init__(self, seed):
        self._random = random.Random(seed)
        self._encoder = Encoder()
        self._next_stream = 1

    def speak(self):
        """The bytes of one connection, in the pieces in which they are sent."""
        chance = self._random
        said = [CLIENT_PREFACE, encode_settings({})]
        said += [self._frame() for _ in range(chance.randrange(1, 30))]
        if chance.random() < 0.2:
            chance.shuffle(said)
        data = bytearray(b"".join(said))
        if chance.random() < 0.5:
            for _ in range(chance.randrange(1, 8)):
                data[chance.randrange(len(data))] = chance.randrange(256)
        if chance.random() < 0.2:
            del data[chance.randrange(len(data)) :]
        while data:
            size = chance.choice([1, 9, 100, 10_000, 100_000])
            yield bytes(data[:size])
            del data[:size]

    def _stream(self):
        return self._random.choice([1, self._next_stream, max(self._next_stream - 2, 0), 0, 2, 2**31 - 1])

    def _frame(self):
        chance = self._random
        number = chance.choice(ODD_NUMBERS)
        make = chance.choice(
            [
                self._call,
                self._call,
                self._call,
                lambda: encode_reset(self._stream(), chance.randrange(20)),
                lambda: encode_window_update(self._stream(), number),
                lambda: encode_frame(frames.SETTINGS, 0, 0, struct.pack(">HI", chance.randrange(9), number)),
                lambda: encode_frame(frames.PING, chance.randrange(2), 0, chance.choice([b"goodbye!", bytes(8), b""])),
                lambda: encode_frame(chance.randrange(12), chance.randrange(256), self._stream(), self._noise()),
            ]
        )
        return make()

    def _call(self):
        chance = self._random
        stream_id = self._next_stream
        self._next_stream += 2
        fields = [(":method", "POST"), (":scheme", "http"), (":path", f"/test.Service/{chance.choice(METHODS)}")]
        fields += [("content-type", "application/grpc"), *chance.choices(ODD_HEADERS, k=chance.choice([0, 0, 0, 1, 2]))]
        block = self._encoder.encode(fields)
        cut = chance.choice([len(block), len(block), chance.randrange(len(block))])
        parts = [encode_frame(frames.HEADERS, 0 if cut < len(block) else frames.END_HEADERS, stream_id, block[:cut])]
        if cut < len(block):
            parts.append(encode_frame(frames.CONTINUATION, frames.END_HEADERS, stream_id, block[cut:]))
        body = pack_message(chance.choice([b"", b"\x08\x05", self._noise()]), is_compressed=chance.random() < 0.1)
        cut = chance.choice([0, chance.randrange(len(body))])
        parts.append(encode_frame(frames.DATA, 0, stream_id, body[:cut]))
        parts.append(encode_frame(frames.DATA, frames.END_STREAM, stream_id, body[cut:]))
        return b"".join(parts[: chance.choice([1, 2, 9, 9, 9, 9])])

    def _noise(self):
        return self._random.randbytes(self._random.choice([0, 1, 4, 5, 8, 100, 10_000]))


def talk(port, number):
    """Say something, then either read to the end or leave at once."""
    with socket.create_connection(("127.0.0.1", port), timeout=20) as client:
        for piece in Babble(number).speak():
            client.sendall(piece)
        if number % 2:
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_WR)
            while client.recv(100_000):
                pass


@pytest.mark.parametrize("seed", range(12))
def test_whatever_clients_send_the_server_continues(seed, caplog):
    with Service() as service, Client(service.port) as client:
        for number in range(seed * CLIENTS, (seed + 1) * CLIENTS):
            # The server ends the connections of many of them early.
            with contextlib.suppress(ConnectionError):
                talk(service.port, number)
            assert client.echo(BytesValue(value=b"well?")).value == b"well?"

        # Nothing is left but the one client that behaves.
        service.wait_for_connections(1)
        assert service.held_bytes == 0
    assert [record.getMessage() for record in caplog.records if record.levelname in ("ERROR", "CRITICAL")] == []
