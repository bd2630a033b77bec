"""Keeps the connection between small requests, each of which would otherwise wait for a lookup and two handshakes."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import h11

from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.http_client import HttpClient, Response

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_shared.addresses import Target

# This is shorter than the time for which common servers keep an idle connection.
_IDLE_SECONDS: Final = 1.5
# The status has decided, so the rest of a response is worth no more time than a new connection.
_REST_SECONDS: Final = 0.01
_READ_BYTES: Final = 16 * 1024


class KeepAliveClient(HttpClient):
    """An HTTP client for one target, which sends one request at a time. Call `close` at the end."""

    _kept: tuple[asyncio.StreamReader, asyncio.StreamWriter, asyncio.TimerHandle] | None = None
    _is_reusable = False

    async def post(self, target: Target, headers: Mapping[str, str], body: bytes) -> Response:
        """As `send`, for a request that may arrive twice: the server may have just closed the kept connection."""
        headers = {**headers, "connection": "keep-alive"}
        if self._kept:
            with suppress(RemoteFailed):
                return await self.send(target, headers, body)
        return await self.send(target, headers, body)

    def close(self) -> None:
        """End the kept connection."""
        if streams := self._take():
            super()._release(*streams)

    def _take(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        if self._kept is None:
            return None
        reader, writer, timer = self._kept
        self._kept = None
        timer.cancel()
        return reader, writer

    async def _connect(self, target: Target, seconds: float) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        self._is_reusable = False
        if self._kept and self._kept[1].is_closing():
            self.close()
        return self._take() or await super()._connect(target, seconds)

    async def _read_response(self, connection: h11.Connection, reader: asyncio.StreamReader) -> Response:
        response = await super()._read_response(connection, reader)
        with suppress(OSError, h11.ProtocolError):
            async with asyncio.timeout(_REST_SECONDS):
                while connection.their_state is h11.SEND_BODY:
                    if connection.next_event() is h11.NEED_DATA:
                        connection.receive_data(await reader.read(_READ_BYTES))
        self._is_reusable = connection.their_state is h11.DONE and not any(connection.trailing_data)
        return response

    def _release(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self._is_reusable:
            self._kept = reader, writer, asyncio.get_running_loop().call_later(_IDLE_SECONDS, self.close)
        else:
            super()._release(reader, writer)
