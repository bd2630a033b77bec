"""Whatever bytes a connection gets, in HTTP/1.1 or HTTP/2, it fails nothing and keeps no memory after its end."""

import asyncio
import gzip
import logging
from contextlib import suppress
from http import HTTPStatus

from flowplane_engine.node.server import Limits, Method, frames
from flowplane_engine.node.server.admission import Place
from flowplane_engine.node.server.connection import Connection
from flowplane_engine.node.server.frames import encode_frame
from flowplane_engine.node.server.http import HttpResponse, serve_nothing
from flowplane_engine.node.server.http1 import Http1Connection
from flowplane_engine.node.server.limits import ByteBudget
from flowplane_engine.protocol.events.http_binding import read_request
from flowplane_engine.protocol.messages import ClientRequest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.form_data import read_parts
from google.protobuf.wrappers_pb2 import BytesValue
from hpack import Encoder
from tests.node.server.wire import pack_message

LIMITS = Limits()
NOW_MS = 1_800_000_000_000
# An input arrives in pieces, which this separates.
PAUSE = b"<pause>"
WORDS = [PAUSE.decode(), "\r\n", "Expect: 100-continue\r\n", "Connection: close\r\n", "HEAD", "OPTIONS", "; charset="]
FORM = b'--b\r\nContent-Disposition: form-data; name="a"; filename="a.bpmn"\r\n\r\n<a/>\r\n--b--\r\n'
ATTRIBUTES = {"ce-specversion": "1.0", "ce-id": "1", "ce-source": "%41", "ce-type": '"paid"'}
EVENT = b'[{"specversion":"1.0","id":"1","source":"s","type":"t","time":"2027-01-15T08:00:00Z","data":{"a":1}}]'
GRPC = {"content-type": "application/grpc", "te": "trailers", "grpc-timeout": "9S"}
REQUESTS = [
    ("/form", {"content-type": "multipart/form-data; boundary=b"}, FORM),
    ("/events", {"content-type": "application/json", **ATTRIBUTES}, b'{"a": 1}'),
    ("/events", {"content-type": "application/cloudevents-batch+json"}, EVENT),
    ("/inbound/hook?a=1", {"authorization": "Bearer a", "if-match": "*", "content-length": "2"}, b"{}"),
    ("/engine-rest/missing", {"expect": "100-continue"}, b"{}"),
    ("/test/Echo", GRPC, pack_message(b"\n\1a")),
    ("/test/Echo", GRPC | {"grpc-encoding": "gzip"}, pack_message(gzip.compress(b"\n\1a", mtime=0), is_compressed=1)),
]


def _write_http1(path, headers, body):
    fields = {"host": "a", "content-length": len(body), **headers}
    lines = [f"POST {path} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items()), "", ""]
    return ("\r\n".join(lines).encode() + body + PAUSE) * 2


def _write_http2(path, headers, body):
    block = Encoder().encode({":method": "POST", ":scheme": "http", ":path": path, **headers}, huffman=False)
    parts = [
        frames.CLIENT_PREFACE,
        frames.encode_settings({4: 100}),
        encode_frame(frames.HEADERS, 0, 1, block[:2]),
        encode_frame(frames.CONTINUATION, frames.END_HEADERS, 1, block[2:]),
        encode_frame(frames.DATA, frames.END_STREAM, 1, body),
        PAUSE,
        frames.encode_window_update(1, 100),
        encode_frame(frames.PING, 0, 0, bytes(8)),
        frames.encode_reset(1, frames.ErrorCode.CANCEL),
    ]
    return b"".join(parts)


def list_seeds():
    chunked = b"PUT /form HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1;a=b\r\nx\r\n0\r\nA: b\r\n\r\n"
    return [chunked, *(write(*request) for request in REQUESTS for write in (_write_http1, _write_http2))]


def mutate(data, mutator):
    random = mutator.random
    if random.random() < 0.7:
        return mutator.change_bytes(data)
    if random.random() < 0.5 and data.isascii():
        return mutator.change_text(data.decode(), WORDS).encode()
    # A new request has the right lengths around its changed part.
    path, headers, body = random.choice(REQUESTS)
    name = random.choice(list(headers))
    if random.random() < 0.5:
        headers = headers | {name: mutator.change_text(headers[name], WORDS)}
    else:
        body = mutator.change_text(body.decode("latin-1"), WORDS).encode()
    return random.choice([_write_http1, _write_http2])(path, headers, body)


class _Transport(asyncio.Transport):
    """Discards what the server writes."""

    def _ignore(self, *_, **__):
        pass

    def get_write_buffer_size(self):
        return 0

    write = close = abort = can_write_eof = pause_reading = resume_reading = _ignore
    set_write_buffer_limits = _ignore


async def _echo(request):
    return request


def _read_body(head, body):
    with suppress(Refused):
        if head.target == "/form":
            read_parts(head.content_type, body, "Send a form.", Refused)
        elif head.target == "/events":
            headers = {"content_type": head.content_type, "event_headers": head.event_headers}
            read_request(ClientRequest(head.method, head.target, body, None, **headers), NOW_MS)


def _route(head):
    async def respond(body):
        try:
            _read_body(head, body)
        except Exception:
            logging.getLogger(__name__).exception("A body's reader has failed.")
        return HttpResponse(HTTPStatus.OK, body)

    return serve_nothing(head) if "missing" in head.target else respond


async def _serve(data):
    def switch(_, transport, received):
        nonlocal connection
        connection = Http1Connection(_route, LIMITS, budget, ended.append, lambda: None, Place())
        connection.connection_made(transport)
        connection.data_received(received)

    ended = []
    budget = ByteBudget(LIMITS.buffered_bytes)
    methods = {"/test/Echo": Method(BytesValue, _echo)}
    connection = Connection(
        methods, _route, LIMITS, budget, on_lost=ended.append, on_http1=switch, find_wait=lambda: None, place=Place()
    )
    connection.connection_made(_Transport())
    for piece in filter(None, data.split(PAUSE)):
        connection.data_received(piece)
        await asyncio.sleep(0)
    connection.connection_lost(None)
    while not ended:
        await asyncio.sleep(0)
    assert budget.used == 0


def read(data):
    asyncio.run(_serve(data))
