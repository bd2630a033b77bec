"""Calls made with the standard gRPC client."""

import asyncio
import logging
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from flowplane_engine.node.server import Limits
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from google.protobuf.wrappers_pb2 import BytesValue, Int32Value, StringValue
from tests.node.server.service import REFUSAL, Client, Service
from tests.node.server.wire import Wire

LONGEST = 4 * 1024 * 1024
UNLIMITED_RESPONSES = [("grpc.max_receive_message_length", -1)]


def ends_with(code):
    return pytest.raises(grpc.RpcError, check=lambda error: error.code() is code)


def test_concurrent_callers_get_their_own_responses(client):
    texts = [f"call {number} ".encode() * number for number in range(400)]

    with ThreadPoolExecutor(16) as callers:
        responses = list(callers.map(lambda text: client.echo(BytesValue(value=text)).value, texts))

    assert responses == texts


def test_a_stream_delivers_its_messages_in_order(client):
    assert [response.value for response in client.count(Int32Value(value=3000))] == list(range(3000))


def test_an_empty_stream_succeeds(client):
    assert list(client.count(Int32Value())) == []


def test_the_asynchronous_client_works_as_well(service):
    async def call():
        async with grpc.aio.insecure_channel(f"127.0.0.1:{service.port}") as channel:
            echo = channel.unary_unary("/test.Service/Echo", BytesValue.SerializeToString, BytesValue.FromString)
            return await asyncio.gather(*(echo(BytesValue(value=bytes([number]))) for number in range(100)))

    assert [response.value[0] for response in asyncio.run(call())] == list(range(100))


def test_a_refusal_reaches_the_client_word_for_word(client):
    with pytest.raises(grpc.RpcError) as caught:
        client.refuse(StringValue())

    assert (caught.value.code(), caught.value.details()) == (grpc.StatusCode.FAILED_PRECONDITION, REFUSAL)


def test_an_unexpected_failure_leaks_no_request_data(client, caplog):
    with ends_with(grpc.StatusCode.INTERNAL) as caught:
        client.fail(StringValue(value="secret"))

    assert "secret" not in caught.value.details()
    [record] = [record for record in caplog.records if record.levelno >= logging.ERROR]
    assert "/test.Service/Break failed with ValueError at" in record.getMessage()
    assert "secret" not in caplog.text


def test_an_unknown_method_is_named(client):
    with ends_with(grpc.StatusCode.UNIMPLEMENTED) as caught:
        client.miss(StringValue())

    assert "/test.Service/Missing" in caught.value.details()


def test_a_message_of_the_wrong_type_is_refused(service, client):
    send = client.channel.unary_unary("/test.Service/Echo")

    with ends_with(grpc.StatusCode.INTERNAL) as caught:
        send(b"\xff\xff")

    assert "google.protobuf.BytesValue" in caught.value.details()


def test_a_handler_ends_with_its_deadline(service):
    with Wire(service.port) as wire:
        wire.send(wire.call(1, "/test.Service/Wait", extra=[("grpc-timeout", "500m")]))

        assert wire.read_response(1)["grpc-status"] == str(grpc.StatusCode.DEADLINE_EXCEEDED.value[0])
        service.wait_until(lambda: service.cancelled == 1)


def test_a_handler_ends_when_its_caller_cancels(service, client):
    call = client.wait.future(StringValue())
    service.wait_until(lambda: service.started == 1)
    call.cancel()

    service.wait_until(lambda: service.cancelled == 1)


def test_a_handler_ends_when_its_client_leaves(service):
    with Client(service.port) as client:
        call = client.wait.future(StringValue())
        service.wait_until(lambda: service.started == 1)
        assert not call.done()

    service.wait_until(lambda: service.cancelled == 1)


def test_an_endless_stream_stops_when_its_reader_cancels(service, client):
    call = client.flood(StringValue())
    assert [len(next(call).value) for _ in range(200)] == [100_000] * 200
    call.cancel()

    service.wait_until(lambda: service.closed == 1)


def test_a_slow_reader_delays_no_other_call(service, client):
    call = client.flood(StringValue())
    next(call)
    service.run(asyncio.sleep(0.2))

    assert client.echo(BytesValue(value=b"quick")).value == b"quick"
    call.cancel()


@pytest.mark.parametrize("compression", [grpc.Compression.Gzip, grpc.Compression.Deflate])
def test_compressed_requests_are_read(client, compression):
    text = b"over and over " * 10_000

    assert client.echo(BytesValue(value=text), compression=compression).value == text


def test_the_longest_message_passes_in_both_directions(service):
    text = b"x" * (LONGEST - 5)

    with Client(service.port, options=UNLIMITED_RESPONSES) as client:
        assert client.echo(BytesValue(value=text)).value == text


@pytest.mark.parametrize("compression", [grpc.Compression.NoCompression, grpc.Compression.Gzip])
def test_a_longer_message_is_refused(client, compression):
    with ends_with(grpc.StatusCode.RESOURCE_EXHAUSTED) as caught:
        client.echo(BytesValue(value=b"x" * LONGEST), compression=compression)

    assert str(LONGEST) in caught.value.details()
    assert client.echo(BytesValue(value=b"next")).value == b"next"


def test_a_message_far_too_long_is_refused_before_it_arrives(client):
    with ends_with(grpc.StatusCode.RESOURCE_EXHAUSTED):
        client.echo(BytesValue(value=bytes(20 * LONGEST)))

    assert client.echo(BytesValue(value=b"next")).value == b"next"


def test_a_caller_without_permission_is_refused_by_its_headers():
    def authorize(header):
        if header != "Bearer good":
            raise Refused("The token is missing.", RpcStatus.UNAUTHENTICATED)

    with Service(authorize=authorize) as service, Client(service.port) as client:
        with ends_with(grpc.StatusCode.UNAUTHENTICATED):
            client.echo(BytesValue())
        assert client.echo(BytesValue(value=b"in"), metadata=[("authorization", "Bearer good")]).value == b"in"


def test_long_requests_are_refused_beyond_the_buffer_limit():
    long = StringValue(value="x" * 3_000_000)
    with Service(Limits(buffered_bytes=10_000_000)) as service, Client(service.port) as client:
        calls = [client.wait.future(long) for _ in range(3)]
        service.wait_until(lambda: service.started == 3)
        with ends_with(grpc.StatusCode.RESOURCE_EXHAUSTED):
            client.wait(long)
        assert client.echo(BytesValue(value=b"short")).value == b"short"
        calls[0].cancel()
        service.wait_until(lambda: service.cancelled == 1)

        later = client.wait.future(long)
        service.wait_until(lambda: service.started == 4)
        assert not later.done()
