"""A light HTTP/1.1 client that posts JSON. With aiohttp, the client would take a third of an order's CPU time."""

from __future__ import annotations

import asyncio
import re
from ssl import SSLContext
from typing import Any
from urllib.parse import urlsplit

import msgspec

_LENGTH = re.compile(rb"\r\ncontent-length: *([0-9]+)")


class JsonClient:
    """Keeps a connection for each concurrent request."""

    def __init__(self, address: str, trust: SSLContext | None, headers: dict[str, str]) -> None:
        self._url = urlsplit(address)
        self._trust = trust
        headers = {"host": self._url.netloc, "content-type": "application/json", **headers}
        self._headers = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        self._idle: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []

    async def post(self, path: str, content: Any) -> Any:
        """Return the response's JSON, or None if it has no content. Raises `RuntimeError` for a refusal."""
        reader, writer = await self._take_connection()
        body = msgspec.json.encode(content)
        request = f"POST {self._url.path}/{path} HTTP/1.1\r\n{self._headers}content-length: {len(body)}\r\n\r\n"
        writer.write(request.encode() + body)
        head = (await reader.readuntil(b"\r\n\r\n")).lower()
        response = await _read_body(reader, head)
        if b"\r\nconnection: close" in head:
            writer.close()
        else:
            self._idle.append((reader, writer))
        if not head.startswith((b"http/1.1 200", b"http/1.1 204")):
            raise RuntimeError(f"{path} was refused: {head + response!r}")
        return msgspec.json.decode(response) if response else None

    def close(self) -> None:
        """Close all connections."""
        for _, writer in self._idle:
            writer.close()

    async def _take_connection(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        while self._idle:
            reader, writer = self._idle.pop()
            # A server may have closed it during another engine's round.
            if not reader.at_eof():
                return reader, writer
            writer.close()
        return await asyncio.open_connection(self._url.hostname, self._url.port, ssl=self._trust)


async def _read_body(reader: asyncio.StreamReader, head: bytes) -> bytes:
    if length := _LENGTH.search(head):
        return await reader.readexactly(int(length[1]))
    body = b""
    if b"\r\ntransfer-encoding: chunked" in head:
        while size := int(await reader.readline(), 16):
            body += await reader.readexactly(size)
            await reader.readline()
        await reader.readline()
    return body
