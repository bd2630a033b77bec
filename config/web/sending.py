"""Sends a response so that a client that reads slowly, or not at all, cannot keep a slot for long."""

from __future__ import annotations

import asyncio

from hypercorn.typing import ASGIReceiveCallable, ASGIReceiveEvent, ASGISendCallable, ASGISendEvent

from common.pools.request import PooledRequest
from common.pools.sizes import MAX_BUFFERED_BYTES

# A client gets this long for each chunk, or for each MiB of a larger one.
STALLED_SECONDS = 60


class ResponseSender:
    """Passes one response from its thread to the client."""

    def __init__(self, request: PooledRequest, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        self._request = request
        self._receive = receive
        self._send = send
        self._loop = asyncio.get_running_loop()
        self._buffered: list[ASGISendEvent] = []
        self._total_bytes = 0
        self._disconnect: asyncio.Future[ASGIReceiveEvent] | None = None

    def send_from_thread(self, event: ASGISendEvent) -> None:
        """Buffer or send a part of the response. Raises `EOFError` if the client has left or stopped reading."""
        size_bytes = len(event["body"]) if event["type"] == "http.response.body" else 0
        self._total_bytes += size_bytes
        if self._request.is_download or self._total_bytes > MAX_BUFFERED_BYTES:
            seconds = STALLED_SECONDS * max(1, size_bytes / 2**20)
            asyncio.run_coroutine_threadsafe(self._send_while_connected(event, seconds), self._loop).result()
        else:
            self._buffered.append(event)

    async def send(self, event: ASGISendEvent) -> None:
        """Send what is buffered, and then this event."""
        buffered, self._buffered = self._buffered, []
        for each in (*buffered, event):
            await self._send(each)

    def close(self) -> None:
        """Stop watching the connection."""
        if self._disconnect:
            self._disconnect.cancel()

    async def _send_while_connected(self, event: ASGISendEvent, seconds: float) -> None:
        # The request has been read, so the only event left is its end.
        self._disconnect = self._disconnect or asyncio.ensure_future(self._receive())
        if self._disconnect.done():
            raise EOFError
        try:
            await asyncio.wait_for(self.send(event), seconds)
        except TimeoutError:
            raise EOFError from None
