"""The node's own HTTP requests, to servers that the operator has named. A library would take too much memory."""

from __future__ import annotations

import asyncio
import io
import socket
from functools import cache
from http.client import HTTPResponse, IncompleteRead
from types import SimpleNamespace
from typing import TYPE_CHECKING, Final, cast

from flowplane_engine.support.racing import open_stream
from flowplane_engine.support.trust import make_client_context

if TYPE_CHECKING:
    import ssl
    from pathlib import Path
    from urllib.parse import SplitResult

_MAX_RESPONSE_BYTES: Final = 64 * 1024


@cache
def _find_context(authorities: Path | None) -> ssl.SSLContext:
    context = make_client_context()
    if authorities is not None:
        context.load_verify_locations(authorities)
    return context


async def send_request(
    method: str,
    url: SplitResult,
    headers: dict[str, str],
    seconds: float,
    body: bytes = b"",
    authorities: Path | None = None,
) -> tuple[int, str, bytes]:
    """Return a response's status, Retry-After and body. A thread could not be stopped while a server answers slowly."""
    if url.scheme == "https":
        tls = _find_context(authorities)
    else:
        tls = None
    target = url.path or "/"
    if url.query:
        target += f"?{url.query}"
    if body:
        headers = headers | {"content-length": str(len(body))}
    lines = [f"{method} {target} HTTP/1.1", *map(": ".join, headers.items()), "connection: close", "", ""]
    content = b""
    async with asyncio.timeout(seconds):
        reader, writer = await open_stream(url.hostname or "", url.port or (443 if tls else 80))
        try:
            if tls:
                await writer.start_tls(tls, server_hostname=url.hostname)
            writer.write("\r\n".join(lines).encode() + body)
            while piece := await reader.read(_MAX_RESPONSE_BYTES - len(content)):
                content += piece
        finally:
            writer.transport.abort()
    with HTTPResponse(cast(socket.socket, SimpleNamespace(makefile=lambda _: io.BytesIO(content)))) as response:
        response.begin()
        answer = response.read(_MAX_RESPONSE_BYTES)
        # With a size, `read` accepts a body that ends early. The start of a number would pass for another number.
        if response.length:
            raise IncompleteRead(answer)
        return response.status, response.headers.get("retry-after", ""), answer
