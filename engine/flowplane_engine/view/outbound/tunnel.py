"""Opens a connection through the operator's proxy."""

from __future__ import annotations

import asyncio
import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.racing import open_stream
from flowplane_shared.proxy import UNREACHABLE, ProxyFailed, check_tunnel

if TYPE_CHECKING:
    import socket

    from flowplane_shared.proxy import Proxy

_STEP_SECONDS: Final = 4.0


async def open_tunnel(proxy: Proxy, address: str, port: int) -> socket.socket:
    """Return a socket on which the caller begins TLS with the server. Raises `ProxyFailed`."""
    try:
        async with asyncio.timeout(_STEP_SECONDS):
            reader, writer = await open_stream(proxy.host, proxy.port)
    except OSError:
        raise ProxyFailed(UNREACHABLE) from None
    try:
        writer.write(proxy.make_request(address, port))
        check_tunnel(await _read_status(reader))
        # The caller opens a new stream, so that nothing that arrived before TLS can pass for the server's response.
        tunnel: socket.socket = writer.get_extra_info("socket").dup()
        return tunnel
    finally:
        writer.transport.abort()


async def _read_status(reader: asyncio.StreamReader) -> int:
    try:
        async with asyncio.timeout(_STEP_SECONDS):
            head = await reader.readuntil(b"\r\n\r\n")
    except TimeoutError:
        raise ProxyFailed("The outbound proxy did not reach the server in time. Check its host and port.") from None
    except OSError, EOFError, asyncio.LimitOverrunError:
        head = b""
    if found := re.match(rb"HTTP/1\.[01] ([0-9]{3})", head):
        return int(found[1])
    raise ProxyFailed(UNREACHABLE)
