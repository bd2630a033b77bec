"""Two clients of a node: gRPC's own, which applications use, and a light one, which can saturate a node."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import grpc
import hpack
from flowplane_engine.node.server import frames
from flowplane_engine.node.server.headers import OK_TRAILERS
from flowplane_engine.node.server.messages import PREFIX
from pyzeebe.proto import gateway_pb2 as messages
from pyzeebe.proto.gateway_pb2_grpc import GatewayStub

_STREAMED: dict[str, Any] = {
    "StreamActivatedJobs": messages.ActivatedJob,
    "ActivateJobs": messages.ActivateJobsResponse,
}


class StockClient:
    """A dedicated connection of `grpc.aio`."""

    def __init__(self, address: str, folder: Path) -> None:
        """Connect with the certificate and token of `folder`."""
        certificate = (folder / "tls.crt").read_bytes()
        options = [("grpc.use_local_subchannel_pool", 1)]
        self._channel = grpc.aio.secure_channel(address, grpc.ssl_channel_credentials(certificate), options)
        self._stub: Any = GatewayStub(self._channel)
        self._metadata = (("authorization", f"Bearer {(folder / 'token').read_text()}"),)

    def call(self, method: str, request: Any) -> Any:
        """Make one call of the gateway protocol."""
        return getattr(self._stub, method)(request, metadata=self._metadata)

    async def read(self, method: str, request: Any, receive: Callable[[Any], None]) -> None:
        """Make a call, and pass on each of its responses."""
        async for response in self.call(method, request):
            receive(response)

    async def close(self) -> None:
        """Close the connection."""
        await self._channel.close(None)


class CallFailed(Exception):
    """The node has answered the light client with an error."""

    def __init__(self, trailers: bytes) -> None:
        # The node's header blocks never refer to earlier ones.
        fields: dict[Any, Any] = {field[0]: field[1] for field in hpack.Decoder().decode(trailers)}
        super().__init__(unquote(fields.get("grpc-message", "")))
        self.status = int(fields["grpc-status"])


@dataclass(slots=True)
class _Call:
    done: asyncio.Future[None]
    receive: Callable[[bytes], None] | None
    unread: bytes = b""


class LightClient(asyncio.Protocol):
    """Speaks just enough HTTP/2 for a load, because `grpc.aio` needs more CPU for a call than the node does.

    It has no flow control: a request must fit in a frame, and a connection can receive 2 GiB.
    """

    _transport: asyncio.Transport

    def __init__(self, token: str) -> None:
        self._loop = asyncio.get_running_loop()
        self._token = token
        self._reader = frames.FrameReader()
        self._encoder = hpack.Encoder()
        self._header_blocks: dict[str, bytes] = {}
        self._calls: dict[int, _Call] = {}
        self._stream_id = -1
        self._unsent: list[bytes] = []

    @classmethod
    async def connect(cls, address: str, folder: Path) -> LightClient:
        """Connect with the certificate and token of `folder`."""
        client = cls((folder / "token").read_text())
        trust = ssl.create_default_context(cafile=folder / "tls.crt")
        trust.set_alpn_protocols(["h2"])
        host, port = address.split(":")
        client._transport, _ = await client._loop.create_connection(lambda: client, host, int(port), ssl=trust)
        client._transport.write(
            frames.CLIENT_PREFACE
            + frames.encode_settings({frames.INITIAL_WINDOW_SIZE: frames.LARGEST_WINDOW})
            + frames.encode_window_update(0, frames.LARGEST_WINDOW - frames.DEFAULT_WINDOW)
        )
        return client

    def call(self, method: str, request: Any, receive: Callable[[bytes], None] | None = None) -> Awaitable[None]:
        """Make one call of the gateway protocol. Its result raises `CallFailed` or `ConnectionError`."""
        if self._transport.is_closing():
            raise ConnectionError("The connection is closed.")
        self._stream_id += 2
        call = self._calls[self._stream_id] = _Call(self._loop.create_future(), receive)
        headers = self._header_blocks.get(method) or self._encode_headers(method)
        body = request.SerializeToString()
        self._send(
            frames.encode_frame(frames.HEADERS, frames.END_HEADERS, self._stream_id, headers)
            + frames.encode_frame(frames.DATA, frames.END_STREAM, self._stream_id, PREFIX.pack(0, len(body)) + body)
        )
        return call.done

    async def read(self, method: str, request: Any, receive: Callable[[Any], None]) -> None:
        """Make a call, and pass on each of its responses."""
        await self.call(method, request, lambda data: receive(_STREAMED[method].FromString(data)))

    async def close(self) -> None:
        """Close the connection."""
        self._transport.abort()

    def data_received(self, data: bytes) -> None:
        """Handle the node's frames."""
        for kind, flags, stream_id, payload in self._reader.read(data):
            if kind == frames.DATA:
                self._receive(self._calls[stream_id], payload)
            elif kind == frames.HEADERS and flags & frames.END_STREAM:
                self._end(stream_id, None if payload.endswith(OK_TRAILERS) else _read_failure(payload))
            elif kind == frames.RST_STREAM:
                self._end(stream_id, ConnectionError("The node has reset a call."))
            elif kind in (frames.SETTINGS, frames.PING) and not flags & frames.ACK:
                self._send(frames.encode_frame(kind, frames.ACK, 0, payload if kind == frames.PING else b""))

    def connection_lost(self, exc: Exception | None) -> None:
        """Fail the open calls."""
        for stream_id in list(self._calls):
            self._end(stream_id, ConnectionError("The connection is closed."))

    def _encode_headers(self, method: str) -> bytes:
        headers = {
            ":method": "POST",
            ":scheme": "https",
            ":path": f"/gateway_protocol.Gateway/{method}",
            ":authority": "localhost",
            "content-type": "application/grpc",
            "te": "trailers",
            "authorization": f"Bearer {self._token}",
        }
        block = self._encoder.encode(list(headers.items()))
        # A block of nothing but indexes can be sent again, until a new header shifts the table.
        if len(block) == len(headers):
            self._header_blocks[method] = block
        else:
            self._header_blocks.clear()
        return block

    def _receive(self, call: _Call, data: bytes) -> None:
        if call.receive is not None:
            data = call.unread + data
            while len(data) >= PREFIX.size and len(data) >= (end := PREFIX.size + PREFIX.unpack_from(data)[1]):
                call.receive(data[PREFIX.size : end])
                data = data[end:]
            call.unread = data

    def _end(self, stream_id: int, error: Exception | None) -> None:
        if (call := self._calls.pop(stream_id, None)) is None or call.done.cancelled():
            return
        if error is None:
            call.done.set_result(None)
        else:
            call.done.set_exception(error)

    def _send(self, data: bytes) -> None:
        if not self._unsent:
            self._loop.call_soon(self._flush)
        self._unsent.append(data)

    def _flush(self) -> None:
        if not self._transport.is_closing():
            self._transport.write(b"".join(self._unsent))
        self._unsent.clear()


def _read_failure(trailers: bytes) -> CallFailed | None:
    failure = CallFailed(trailers)
    return failure if failure.status else None


Client = StockClient | LightClient
