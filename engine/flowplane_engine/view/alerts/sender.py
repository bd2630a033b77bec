"""Posts one message over HTTPS, to an address that it has checked. It follows no redirect and uses no proxy."""

from __future__ import annotations

import asyncio
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

import h11

from flowplane_engine import __version__
from flowplane_engine.view.alerts.addresses import is_allowed
from flowplane_engine.view.alerts.webhooks import MAX_WEBHOOKS

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.view.alerts.addresses import Target

_TIMEOUT_SECONDS: Final = 15.0
_CONNECT_SECONDS: Final = 4.0
_READ_BYTES: Final = 4096
# One sentence for both cases, so that nobody learns which names a private network has.
_NOT_PUBLIC: Final = "The host is unknown, or has an address that is not public."


class NoResponse(Exception):
    """The message says why, and has nothing that the receiver has sent."""


class Sender:
    """Sends the requests of all webhooks."""

    def __init__(self, networks: Sequence[str]) -> None:
        """`networks` are allowed although they are not public."""
        self._networks = networks
        # A lookup cannot be cancelled. In the loop's own threads, slow ones would keep the view from its log server.
        self._threads = ThreadPoolExecutor(MAX_WEBHOOKS, "webhook")
        self._tls = asyncio.get_running_loop().run_in_executor(self._threads, ssl.create_default_context)

    async def post(self, target: Target, headers: Mapping[str, str], body: bytes) -> int:
        """Return the response's status. Raises `NoResponse`."""
        try:
            async with asyncio.timeout(_TIMEOUT_SECONDS):
                reader, writer = await self._connect(target, await self._resolve(target))
                try:
                    await writer.start_tls(await asyncio.shield(self._tls), server_hostname=target.host.rstrip("."))
                    return await _exchange(reader, writer, target, headers, body)
                finally:
                    writer.transport.abort()
        except TimeoutError:
            raise NoResponse(f"The receiver did not respond within {_TIMEOUT_SECONDS:.0f} s.") from None
        except ssl.SSLCertVerificationError:
            raise NoResponse("The receiver's certificate is not trusted, expired, or for another host.") from None
        except (OSError, h11.ProtocolError):
            raise NoResponse("The receiver closed the connection, or does not speak HTTPS.") from None

    async def _resolve(self, target: Target) -> list[str]:
        look_up = partial(socket.getaddrinfo, target.host, target.port, socket.AF_UNSPEC, socket.SOCK_STREAM)
        try:
            found = await asyncio.get_running_loop().run_in_executor(self._threads, look_up)
        except (OSError, UnicodeError):
            raise NoResponse(_NOT_PUBLIC) from None
        addresses = list(dict.fromkeys(str(entry[4][0]) for entry in found))
        if not all(is_allowed(address, self._networks) for address in addresses):
            raise NoResponse(_NOT_PUBLIC)
        return addresses

    async def _connect(self, target: Target, addresses: list[str]) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        # By address, because a second lookup of the name may give another one.
        for address in addresses:
            with suppress(OSError):
                async with asyncio.timeout(_CONNECT_SECONDS):
                    return await asyncio.open_connection(address, target.port)
        raise NoResponse("The receiver accepts no connection, or a firewall is in the way.")


async def _exchange(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, target: Target, headers: Mapping[str, str], body: bytes
) -> int:
    connection = h11.Connection(h11.CLIENT)
    fields = {
        "host": target.authority,
        "user-agent": f"flowplane-engine/{__version__}",
        "content-type": "application/json",
        "content-length": str(len(body)),
        "connection": "close",
        **headers,
    }
    request = h11.Request(method="POST", target=target.path, headers=list(fields.items()))
    writer.write(connection.send(request) + connection.send(h11.Data(data=body)))
    # The response's body is never read.
    while not isinstance(event := connection.next_event(), h11.Response):
        if event is h11.NEED_DATA:
            connection.receive_data(await reader.read(_READ_BYTES))
        # A receiver may send any number of informational responses.
        await asyncio.sleep(0)
    return event.status_code
