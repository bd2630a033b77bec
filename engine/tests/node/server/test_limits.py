"""Limits stop one client from exhausting resources that others need."""

import asyncio
import resource
import socket
import time

import grpc
import pytest
from flowplane_engine.node.server import Limits, frames
from flowplane_engine.node.server.frames import (
    ErrorCode,
    encode_frame,
    encode_reset,
    encode_settings,
    encode_window_update,
)
from google.protobuf.wrappers_pb2 import BytesValue, StringValue
from tests.node.server.service import Client, Service
from tests.node.server.wire import Wire, pack_message

PING = encode_frame(frames.PING, 0, 0, bytes(8))


def test_connections_past_the_limit_are_closed_at_once():
    with Service(Limits(connections=2)) as service:
        with Wire(service.port) as first, Wire(service.port) as second:
            first.ping()
            second.ping()
            with socket.create_connection(("127.0.0.1", service.port), timeout=20) as third:
                assert third.recv(1) == b""

        service.wait_for_connections(0)
        with Wire(service.port) as later:
            later.ping()


def test_clients_wait_while_the_process_may_open_no_more_files(service, caplog):
    with socket.socket() as client:
        client.settimeout(20)
        allowed = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (3, allowed[1]))
        try:
            client.connect(("127.0.0.1", service.port))
            while "Cannot accept connections" not in caplog.text:
                service.run(asyncio.sleep(0.01))
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, allowed)
        client.sendall(b"GET / HTTP/1.1\r\n\r\n")
        assert client.recv(5) == b"HTTP/"


def test_calls_past_the_limit_are_refused_so_that_clients_may_repeat_them():
    with Service(Limits(streams_per_connection=2)) as service, Wire(service.port) as wire:
        wire.send(*(wire.call(stream_id, "/test.Service/Wait") for stream_id in (1, 3, 5)))

        assert wire.read_response(5) == {"reset": ErrorCode.REFUSED_STREAM}
        service.release_waiters()
        assert wire.read_response(3)["grpc-status"] == "0"


def test_grpcs_client_queues_calls_past_the_limit():
    with Service(Limits(streams_per_connection=2)) as service, Client(service.port) as client:
        calls = [client.wait.future(StringValue(value=str(number))) for number in range(6)]
        service.wait_until(lambda: service.started == 2)
        service.release_waiters()

        assert [call.result().value for call in calls] == list("012345")


def test_long_headers_are_refused_and_the_connection_continues(service):
    with Wire(service.port) as wire:
        wire.send(wire.call(1, extra=[("note", "x" * 10_000)]))
        assert wire.read_response(1)["grpc-status"] == "0"
        block = wire.encoder.encode(
            [
                *[(":method", "POST"), (":scheme", "http"), (":path", "/test.Service/Echo")],
                *[("content-type", "application/grpc"), ("note", "y" * 20_000)],
            ]
        )
        wire.send(encode_frame(frames.HEADERS, 0, 3, block[:16_000]))
        wire.send(encode_frame(frames.CONTINUATION, frames.END_HEADERS, 3, block[16_000:]))

        assert wire.read_response(3)["grpc-status"] == str(grpc.StatusCode.RESOURCE_EXHAUSTED.value[0])
        wire.send(wire.call(5))
        assert wire.read_response(5)["grpc-status"] == "0"


def test_endless_headers_close_the_connection(service):
    with Wire(service.port) as wire:
        wire.send(encode_frame(frames.HEADERS, 0, 1, b""))

        assert wire.repeat_until_refused(encode_frame(frames.CONTINUATION, 0, 1, bytes(10_000)))


def test_a_header_compression_bomb_closes_the_connection(service):
    with Wire(service.port) as wire:
        wire.send(wire.call(1, extra=[("note", "x" * 3_000)]))
        wire.read_response(1)
        # One byte for each repetition of the long header, which is first in the table.
        repeated = wire.encoder.encode([("note", "x" * 3_000)])
        assert len(repeated) == 1
        wire.send(encode_frame(frames.HEADERS, frames.END_HEADERS, 3, repeated * 16_000))

        assert wire.wait_for_end() == ErrorCode.ENHANCE_YOUR_CALM


@pytest.mark.parametrize(
    "frame",
    [
        PING,
        encode_settings({}),
        encode_frame(frames.PRIORITY, 0, 1, bytes([0, 0, 0, 3, 0])),
        encode_frame(frames.DATA, 0, 1),
        encode_window_update(0, 1),
        encode_frame(200, 0, 0, b"unknown"),
        encode_frame(frames.GOAWAY, 0, 0, bytes(8)),
    ],
    ids=["ping", "settings", "priority", "empty data", "small window", "unknown", "goaway"],
)
def test_floods_of_unproductive_frames_close_the_connection(frame):
    with Service(Limits(control_frames_per_second=10, resets_per_second=10)) as service, Wire(service.port) as wire:
        wire.send(wire.headers(1))
        wire.send(frame * 50)
        wire.ping()
        wire.send(frame * 2000)

        assert wire.wait_for_end() == ErrorCode.ENHANCE_YOUR_CALM


def test_frames_that_acknowledge_responses_are_not_a_flood():
    with Service(Limits(control_frames_per_second=10)) as service, Wire(service.port) as wire:
        for stream_id in range(1, 2001, 2):
            wire.send(wire.call(stream_id), encode_window_update(0, 5), encode_window_update(0, 5), PING)
            assert wire.read_response(stream_id)["grpc-status"] == "0"


def test_calls_opened_and_reset_without_pause_end_the_connection():
    with Service(Limits(resets_per_second=10)) as service, Wire(service.port) as wire:
        started_at = time.monotonic()
        wire.send(
            *(
                wire.call(stream_id, "/test.Service/Wait") + encode_reset(stream_id, ErrorCode.CANCEL)
                for stream_id in range(1, 1001, 2)
            )
        )

        assert wire.wait_for_end() == ErrorCode.ENHANCE_YOUR_CALM
        assert service.started <= 101 + 10 * (time.monotonic() - started_at)


def test_calls_that_the_client_makes_the_server_reset_count_as_well():
    with Service(Limits(resets_per_second=10)) as service, Wire(service.port) as wire:
        # A zero window increment is only a stream error.
        wire.send(
            *(
                wire.call(stream_id, "/test.Service/Wait") + encode_window_update(stream_id, 0)
                for stream_id in range(1, 1001, 2)
            )
        )

        assert wire.wait_for_end() == ErrorCode.ENHANCE_YOUR_CALM


def test_a_client_that_reads_nothing_is_dropped():
    limits = Limits(buffered_bytes_per_connection=300_000, control_frames_per_second=10_000_000)
    with Service(limits) as service, Wire(service.port) as wire:
        assert wire.repeat_until_refused(PING * 1000)


def test_unread_responses_are_refused_beyond_the_buffer_limit():
    limits = Limits(buffered_bytes_per_connection=1_001_000)
    with Service(limits) as service, Wire(service.port, {frames.INITIAL_WINDOW_SIZE: 0}) as wire:
        wire.send(*(wire.call(stream_id, "/test.Service/Flood") for stream_id in range(1, 41, 2)))
        service.wait_until(lambda: service.closed == 10)

        assert service.started == 20


def test_a_client_that_sends_nothing_is_disconnected():
    with Service(Limits(handshake_seconds=0.2)) as service, Wire(service.port, sends_preface=False) as wire:
        assert wire.wait_for_end() == ErrorCode.SETTINGS_TIMEOUT


def test_a_request_that_never_ends_is_refused():
    limits = Limits(request_seconds=0.2)
    with Service(limits) as service, Wire(service.port) as wire:
        wire.send(wire.headers(1), encode_frame(frames.DATA, 0, 1, pack_message(b"whole")[:-1]))

        assert wire.read_response(1)["grpc-status"] == str(grpc.StatusCode.DEADLINE_EXCEEDED.value[0])


@pytest.mark.faults
def test_an_idle_client_is_disconnected_and_can_reconnect():
    with Service(Limits(idle_seconds=1)) as service:
        with Wire(service.port) as wire:
            assert wire.wait_for_end() == ErrorCode.NO_ERROR
        with Client(service.port) as client:
            for _ in range(2):
                assert client.echo(BytesValue(value=b"again"), wait_for_ready=True).value == b"again"
                service.run(asyncio.sleep(2.5))


@pytest.mark.faults
def test_an_unresponsive_client_loses_its_calls():
    with Service(Limits(keepalive_seconds=2)) as service, Wire(service.port) as wire:
        wire.send(wire.call(1, "/test.Service/Wait"))
        service.wait_until(lambda: service.cancelled == 1)

        # The server sent a keepalive ping first.
        assert wire.wait_for(frames.PING)


@pytest.mark.faults
def test_a_client_that_waits_for_its_response_stays_connected():
    limits = Limits(request_seconds=2, idle_seconds=2, keepalive_seconds=2)
    with Service(limits) as service, Client(service.port) as client:
        call = client.wait.future(StringValue(value="patient"))
        service.run(asyncio.sleep(6))
        service.release_waiters()

        assert call.result().value == "patient"


def test_the_clients_own_keepalive_is_answered():
    options = [
        ("grpc.keepalive_time_ms", 100),
        ("grpc.keepalive_timeout_ms", 5_000),
        ("grpc.http2.max_pings_without_data", 0),
    ]
    with Service() as service, Client(service.port, options=options) as client:
        call = client.wait.future(StringValue(value="patient"))
        service.run(asyncio.sleep(1.5))
        service.release_waiters()

        assert call.result().value == "patient"
