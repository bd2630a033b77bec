"""Sends a request to an address that it has checked. It follows no redirect and uses no proxy."""

from __future__ import annotations

import asyncio
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, NamedTuple

import h11

from flowplane_engine import __version__
from flowplane_engine.outbound.addresses import UNENCRYPTED, resolve_allowed
from flowplane_engine.support.trust import make_client_context

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.outbound.addresses import Target

_CONNECT_SECONDS: Final = 4.0
_READ_BYTES: Final = 16 * 1024
_NOT_PUBLIC: Final = "The host is unknown, or has an address that is not public."


class NoResponse(Exception):
    """The message says why, and has nothing that the server has sent."""


class Response(NamedTuple):
    """The names of the headers are in lower case."""

    status: int
    headers: dict[bytes, bytes]
    body: bytes


class HttpsClient:
    """Each request has a connection of its own."""

    def __init__(
        self, networks: Sequence[str], noun: str, timeout_seconds: float, *, authority: str = "", lookups: int = 1
    ) -> None:
        """Prepare a client.

        Args:
            networks: are allowed although they are not public.
            noun: what errors call the server.
            timeout_seconds: for a whole request.
            authority: certificates in PEM that are trusted instead of the system's.
            lookups: how many names may be looked up at once.
        """
        self._networks = networks
        self._noun = noun
        self._timeout_seconds = timeout_seconds
        # A lookup cannot be cancelled. In the loop's own threads, slow ones would keep the view from its log server.
        self._threads = ThreadPoolExecutor(lookups, "https")
        self._tls = self._threads.submit(make_client_context, authority)

    async def request(
        self, method: str, target: Target, headers: Mapping[str, str], body: bytes, max_bytes: int = 0
    ) -> tuple[int, bytes]:
        """Return the response's status, and its body up to about `max_bytes`. Raises `NoResponse`."""
        response = await self.exchange(method, target, headers, body, max_bytes)
        return response.status, response.body

    async def exchange(
        self, method: str, target: Target, headers: Mapping[str, str], body: bytes, max_bytes: int
    ) -> Response:
        """Like `request`, but with the response's headers."""
        try:
            async with asyncio.timeout(self._timeout_seconds):
                tls = await asyncio.shield(asyncio.wrap_future(self._tls))
                reader, writer = await self._connect(target, await self._resolve(target))
                try:
                    if target.is_encrypted:
                        await writer.start_tls(tls, server_hostname=target.host.rstrip("."))
                    connection = h11.Connection(h11.CLIENT)
                    writer.write(connection.send(_make_head(method, target, headers, len(body))))
                    writer.write(connection.send(h11.Data(data=body)))
                    return await _read_response(connection, reader, max_bytes)
                finally:
                    writer.transport.abort()
        except TimeoutError:
            raise NoResponse(f"The {self._noun} did not respond within {self._timeout_seconds:.0f} s.") from None
        except ssl.SSLCertVerificationError:
            raise NoResponse(f"The {self._noun}'s certificate is not trusted, expired, or for another host.") from None
        except (OSError, h11.ProtocolError):
            raise NoResponse(
                f"The {self._noun} closed the connection, or does not speak {target.scheme.upper()}."
            ) from None

    async def _resolve(self, target: Target) -> list[str]:
        look_up = partial(resolve_allowed, target.host, target.port, self._networks, is_encrypted=target.is_encrypted)
        if addresses := await asyncio.get_running_loop().run_in_executor(self._threads, look_up):
            return addresses
        raise NoResponse(_NOT_PUBLIC if target.is_encrypted else f"The host is unknown, or not allowed. {UNENCRYPTED}")

    async def _connect(self, target: Target, addresses: list[str]) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        # By address, because a second lookup of the name may give another one.
        for address in addresses:
            with suppress(OSError):
                async with asyncio.timeout(_CONNECT_SECONDS):
                    return await asyncio.open_connection(address, target.port)
        raise NoResponse(f"The {self._noun} accepts no connection, or a firewall is in the way.")


def describe_refusal(status: int) -> str | None:
    """Return a sentence, unless a webhook's receiver has confirmed a request with this status."""
    if status < HTTPStatus.MULTIPLE_CHOICES:
        return None
    advice = " Redirects are not followed, so use the final URL." if status < HTTPStatus.BAD_REQUEST else ""
    return f"The receiver responded with {status}.{advice}"


def _make_head(method: str, target: Target, headers: Mapping[str, str], length: int) -> h11.Request:
    fields = {
        "host": target.authority,
        "user-agent": f"flowplane-engine/{__version__}",
        "content-length": str(length),
        "connection": "close",
        **headers,
    }
    return h11.Request(method=method, target=target.path, headers=list(fields.items()))


async def _read_response(connection: h11.Connection, reader: asyncio.StreamReader, max_bytes: int) -> Response:
    status, headers, body = 0, {}, bytearray()
    while not status or len(body) < max_bytes:
        event = connection.next_event()
        if event is h11.NEED_DATA:
            connection.receive_data(await reader.read(_READ_BYTES))
        elif isinstance(event, h11.Response):
            status, headers = event.status_code, dict(event.headers)
        elif isinstance(event, h11.Data):
            body += event.data
        elif isinstance(event, h11.EndOfMessage):
            break
        # A server may send any number of informational responses.
        await asyncio.sleep(0)
    return Response(status, headers, bytes(body))
