"""Sends a request to an address that it has checked. It follows no redirect."""

from __future__ import annotations

import asyncio
import ssl
from typing import TYPE_CHECKING, Final, NamedTuple

import h11

from flowplane_engine import __version__
from flowplane_engine.support.racing import connect_first
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.probes import note_response
from flowplane_engine.view.outbound.resolver import Resolver
from flowplane_engine.view.outbound.tunnel import open_tunnel
from flowplane_shared.proxy import ProxyFailed
from flowplane_shared.retry_after import read_retry_after

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.view.outbound.rules import HttpRules
    from flowplane_shared.addresses import Target

_CONNECT_SECONDS: Final = 4.0
_READ_BYTES: Final = 16 * 1024
# This limit applies to all responses that one client is reading, taken together.
_MAX_BUFFERED_BYTES: Final = 64 * 1024 * 1024


class Response(NamedTuple):
    """The names of the `headers` are in lower case. `fields` has them as they were sent, with repeats."""

    status: int
    headers: dict[bytes, bytes]
    body: bytes
    fields: Sequence[tuple[bytes, bytes]] = ()

    @property
    def retry_after_seconds(self) -> float:
        """How long the server wants no other attempt."""
        return read_retry_after(self.headers.get(b"retry-after", b"").decode("latin-1"))


class Timeouts(NamedTuple):
    """The timeouts of one request. They replace the timeout in the client's rules."""

    connect_seconds: float
    response_seconds: float


class HttpClient:
    """An HTTP client that gives each request a connection of its own."""

    def __init__(self, rules: HttpRules, networks: Sequence[str], authority: str = "", lookups: int = 1) -> None:
        """The arguments after the rules are those of `Resolver`."""
        self._rules = rules
        self._resolver = Resolver(networks, authority, lookups)
        self._buffered_bytes = 0

    async def send(
        self,
        target: Target,
        headers: Mapping[str, str],
        body: bytes,
        method: str | None = "POST",
        timeouts: Timeouts | None = None,
    ) -> Response:
        """Return the response, whatever its status. Raises `RemoteFailed` without one.

        Without a `method`, this only connects and checks the certificate, and the status is 0.
        """
        noun = self._rules.noun
        seconds = timeouts.connect_seconds if timeouts else self._rules.timeout_seconds
        try:
            async with asyncio.timeout(seconds) as limit:
                tls = await self._resolver.load_tls()
                reader, writer = await self._connect(target, timeouts.connect_seconds if timeouts else 0)
                try:
                    if target.is_encrypted and not writer.get_extra_info("sslcontext"):
                        await writer.start_tls(tls, server_hostname=target.host.rstrip("."))
                    if method is None:
                        return Response(0, {}, b"")
                    if timeouts:
                        limit.reschedule(asyncio.get_running_loop().time() + (seconds := timeouts.response_seconds))
                    connection = h11.Connection(h11.CLIENT)
                    writer.write(connection.send(_make_head(method, target, headers, len(body))))
                    writer.write(connection.send(h11.Data(data=body)))
                    response = await self._read_response(connection, reader)
                    note_response()
                    return response
                finally:
                    self._release(reader, writer)
        except TimeoutError:
            raise RemoteFailed(f"The {noun} did not respond within {seconds:.0f} s.") from None
        except ssl.SSLCertVerificationError:
            raise RemoteFailed(f"The {noun}'s certificate is not trusted, expired, or for another host.") from None
        except OSError, h11.ProtocolError:
            raise RemoteFailed(
                f"The {noun} closed the connection, or does not speak {target.scheme.upper()}."
            ) from None

    async def _connect(self, target: Target, seconds: float) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connecting may take the `seconds` that a request has chosen, if that is longer than usual."""
        proxy = self._resolver.proxy
        failure = f"The {self._rules.noun} accepts no connection, or a firewall is in the way."

        async def connect(address: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
            nonlocal failure
            if not proxy.carries(target.host, address, is_encrypted=target.is_encrypted):
                async with asyncio.timeout(max(_CONNECT_SECONDS, seconds)):
                    return await asyncio.open_connection(address, target.port)
            try:
                return await asyncio.open_connection(sock=await open_tunnel(proxy, address, target.port))
            except ProxyFailed as error:
                failure = str(error)
                raise

        addresses = await self._resolver.resolve(target.host, target.port, is_encrypted=target.is_encrypted)
        try:
            return await connect_first(addresses, connect, lambda streams: streams[1].transport.abort())
        except OSError:
            raise RemoteFailed(failure) from None

    def _release(self, _reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.transport.abort()

    async def _read_response(self, connection: h11.Connection, reader: asyncio.StreamReader) -> Response:
        head = Response(0, {}, b"")
        body = bytearray()
        try:
            while not head.status or len(body) < self._rules.max_response_bytes:
                event = connection.next_event()
                if event is h11.NEED_DATA:
                    connection.receive_data(await reader.read(_READ_BYTES))
                elif isinstance(event, h11.Response):
                    head = Response(event.status_code, dict(event.headers), b"", event.headers.raw_items())
                elif isinstance(event, h11.Data):
                    body += event.data
                    self._buffered_bytes += len(event.data)
                    if self._buffered_bytes > _MAX_BUFFERED_BYTES and len(body) > _READ_BYTES:
                        raise RemoteFailed("Too many large responses are arriving at once.")
                elif isinstance(event, h11.EndOfMessage):
                    break
                # A server may send any number of informational responses.
                await asyncio.sleep(0)
        finally:
            self._buffered_bytes -= len(body)
        return head._replace(body=bytes(body))


def _make_head(method: str, target: Target, headers: Mapping[str, str], length: int) -> h11.Request:
    fields = {
        "host": target.authority,
        "user-agent": f"flowplane-engine/{__version__}",
        "content-length": str(length),
        "connection": "close",
        **headers,
    }
    return h11.Request(method=method, target=target.path, headers=list(fields.items()))
