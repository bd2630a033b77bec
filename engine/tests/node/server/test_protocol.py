"""Frame-level HTTP/2 and gRPC behaviour that the standard client does not expose."""

import socket

import grpc
import pytest
from flowplane_engine.node.server import frames
from flowplane_engine.node.server.frames import (
    CLIENT_PREFACE,
    ErrorCode,
    encode_frame,
    encode_settings,
    encode_window_update,
)
from tests.node.server.wire import END, Wire, pack_message


def status(code):
    return str(code.value[0])


def test_calls_that_arrive_together_are_answered_together(service):
    with Wire(service.port) as wire:
        wire.send(*(wire.call(stream_id, data=b"") for stream_id in range(1, 21, 2)))

        assert [wire.read_response(stream_id)["data"] for stream_id in range(1, 21, 2)] == [pack_message()] * 10


def test_a_call_may_arrive_byte_by_byte(service):
    with Wire(service.port, sends_preface=False) as wire:
        for byte in CLIENT_PREFACE + encode_settings({}) + wire.call(1, data=b"\n\x01a"):
            wire.send(bytes([byte]))

        assert wire.read_response(1)["data"] == pack_message(b"\n\x01a")


def test_the_server_enforces_the_deadline_of_a_call(service):
    with Wire(service.port) as wire:
        wire.send(wire.call(1, "/test.Service/Wait", extra=[("grpc-timeout", "50m")]))

        assert wire.read_response(1)["grpc-status"] == status(grpc.StatusCode.DEADLINE_EXCEEDED)
        service.wait_until(lambda: service.cancelled == service.started)


@pytest.mark.parametrize(
    ("body", "extra", "code"),
    [
        (b"", (), grpc.StatusCode.UNIMPLEMENTED),
        (pack_message() + pack_message(), (), grpc.StatusCode.UNIMPLEMENTED),
        (b"\0\0\0", (), grpc.StatusCode.INTERNAL),
        (pack_message(b"text")[:-1], (), grpc.StatusCode.INTERNAL),
        (pack_message(b"text", is_compressed=1), (), grpc.StatusCode.INTERNAL),
        (pack_message(b"text", is_compressed=1), [("grpc-encoding", "gzip")], grpc.StatusCode.INTERNAL),
        (pack_message(b"text", is_compressed=1), [("grpc-encoding", "snappy")], grpc.StatusCode.UNIMPLEMENTED),
        (pack_message(), [("grpc-timeout", "soon")], grpc.StatusCode.INVALID_ARGUMENT),
    ],
    ids=["nothing", "two", "cut prefix", "cut", "unnamed", "damaged", "unknown compression", "timeout"],
)
def test_a_broken_request_ends_with_a_status(service, body, extra, code):
    with Wire(service.port) as wire:
        wire.send(wire.headers(1, extra=extra), encode_frame(frames.DATA, frames.END_STREAM, 1, body))

        response = wire.read_response(1)
        assert response["grpc-status"] == status(code)
        assert response["grpc-message"]


def test_a_response_follows_the_flow_control_window(service):
    text = b"\n\x64" + b"x" * 100
    with Wire(service.port, {frames.INITIAL_WINDOW_SIZE: 10}) as wire:
        wire.send(wire.call(1, data=text))
        assert wire.wait_for(frames.DATA) == pack_message(text)[:10]
        wire.send(encode_window_update(1, 20))
        assert wire.wait_for(frames.DATA) == pack_message(text)[10:30]
        wire.send(encode_settings({frames.INITIAL_WINDOW_SIZE: 15}))
        assert wire.wait_for(frames.DATA) == pack_message(text)[30:35]
        # Shrinking can make the window negative, and updates must cover that first.
        wire.send(encode_settings({frames.INITIAL_WINDOW_SIZE: 5}), encode_window_update(1, 11))
        assert wire.wait_for(frames.DATA) == pack_message(text)[35:36]
        wire.send(encode_window_update(1, 1000))

        assert wire.read_response(1) == {"data": pack_message(text)[36:], "grpc-status": "0"}


def test_settings_are_acknowledged_before_they_are_used(service):
    with Wire(service.port, {frames.INITIAL_WINDOW_SIZE: 0}) as wire:
        wire.send(wire.call(1, data=b"\n\x01a"))
        wire.ping()
        wire.send(encode_settings({frames.INITIAL_WINDOW_SIZE: 1}))
        while (frame := wire.receive())[0] == frames.HEADERS:
            pass

        assert frame[:2] == (frames.SETTINGS, frames.ACK)
        assert wire.wait_for(frames.DATA) == b"\0"


def test_a_slow_reader_applies_backpressure_to_a_stream(service):
    size = 100_000 + len(b"\x0a\xa0\x8d\x06") + len(pack_message())
    with Wire(service.port, {frames.INITIAL_WINDOW_SIZE: 100 * size}) as wire:
        wire.send(wire.call(1, "/test.Service/Flood"))
        service.wait_until(lambda: service.started == 1)
        wire.ping()
        assert service.sent == 0

        wire.send(encode_window_update(0, 3 * size - frames.DEFAULT_WINDOW))
        service.wait_until(lambda: service.sent == 3)
        wire.ping()
        assert service.sent == 3


def test_a_client_may_disable_the_header_table(service):
    with Wire(service.port, {frames.HEADER_TABLE_SIZE: 0}) as wire:
        # From here on the decoder insists that the server confirms it.
        wire.decoder.max_allowed_table_size = 0
        wire.send(wire.call(1), wire.call(3))

        assert wire.read_response(1)["grpc-status"] == wire.read_response(3)["grpc-status"] == "0"


def test_the_same_header_block_can_mean_another_method_later(service):
    """The server decodes repeated blocks once, until the table changes that they refer to."""
    content_type = b"\x0f\x10" + bytes([len("application/grpc")]) + b"application/grpc"

    def name(path):
        """A block that enters its path into the table."""
        return b"\x83\x86\x44" + bytes([len(path)]) + path + content_type

    latest = b"\x83\x86\xbe" + content_type
    blocks = [name(b"/test.Service/Echo"), latest, latest, name(b"/test.Service/Refuse"), latest, latest]
    with Wire(service.port) as wire:
        codes = []
        for stream_id, block in zip(range(1, 13, 2), blocks, strict=True):
            body = encode_frame(frames.DATA, frames.END_STREAM, stream_id, pack_message())
            wire.send(encode_frame(frames.HEADERS, frames.END_HEADERS, stream_id, block), body)
            codes.append(wire.read_response(stream_id)["grpc-status"])

    assert codes == ["0"] * 3 + [status(grpc.StatusCode.FAILED_PRECONDITION)] * 3


def test_a_browser_learns_what_the_address_is_for(service):
    with socket.create_connection(("127.0.0.1", service.port), timeout=20) as browser:
        browser.sendall(b"GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        response = b""
        while piece := browser.recv(1000):
            response += piece

    assert response.startswith(b"HTTP/1.1 404 ")
    assert b"gRPC" in response


@pytest.mark.parametrize(("method", "content_type"), [("GET", None), ("POST", "text/html")])
def test_non_grpc_requests_over_http_2_get_an_http_response(service, method, content_type):
    with Wire(service.port) as wire:
        fields = [(":method", method), (":scheme", "http"), (":path", "/"), (":authority", "localhost")]
        fields += [("content-type", content_type)] if content_type else []
        wire.send(encode_frame(frames.HEADERS, END, 1, wire.encoder.encode(fields)))
        response = wire.read_response(1)

        assert response[":status"] == "404"
        assert b"gRPC" in response["data"]


def test_a_stopping_server_finishes_calls_in_progress_and_refuses_new_ones(service):
    with Wire(service.port) as wire:
        wire.send(wire.call(1, "/test.Service/Wait"))
        service.wait_until(lambda: service.started == 1)
        stopping = service.begin_stop(20)
        # Calls that were in flight when the client learned of it are still taken.
        assert wire.wait_for(frames.GOAWAY)[:4] == b"\x7f\xff\xff\xff"
        ping = wire.wait_for(frames.PING)
        wire.send(wire.call(3), encode_frame(frames.PING, frames.ACK, 0, ping))
        assert wire.wait_for(frames.GOAWAY)[:4] == b"\0\0\0\3"
        wire.send(wire.call(5))
        assert wire.read_response(5) == {"reset": ErrorCode.REFUSED_STREAM}
        service.release_waiters()

        assert wire.read_response(1)["grpc-status"] == "0"
        assert wire.wait_for_end() is None
        stopping.result(20)


def test_calls_are_cancelled_with_a_status_after_the_grace_period(service):
    with Wire(service.port) as wire:
        wire.send(wire.call(1, "/test.Service/Wait"))
        service.wait_until(lambda: service.started == 1)
        service.stop(0)

        assert wire.read_response(1)["grpc-status"] == status(grpc.StatusCode.UNAVAILABLE)
        assert service.cancelled == 1
