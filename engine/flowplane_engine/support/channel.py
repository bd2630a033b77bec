"""Requests in both directions over one socket, between a node and its view, or a node of another cell."""

from __future__ import annotations

import asyncio
import logging
import struct
from contextlib import suppress
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Final, Self

from flowplane_engine.support.answers import Answers
from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    import socket
    from collections.abc import Awaitable, Callable

logger = logging.getLogger(__name__)

# Whether it is a reply, the request's number, and the content's length.
_HEADER: Final = struct.Struct("<?QI")
# The number of a message that needs no reply.
_UNNUMBERED: Final = 0
# With this bit, a number says that nobody waits for that request any more.
_WITHDRAWN: Final = 1 << 63


class ChannelClosed(Exception):
    """The other process has gone. The outcome of a request is not known."""


async def read_first_message(reader: asyncio.StreamReader) -> bytes:
    """Return what the other end sends first, without opening a channel. Raises `OSError` or `EOFError`."""
    _, _, length = _HEADER.unpack(await reader.readexactly(_HEADER.size))
    return await reader.readexactly(length)


class Channel:
    """One end of the socket.

    Attributes:
        receiving: ends when the other end is closed.
        failure: what `reply` has raised. It closes the channel.
    """

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, reply: Callable[[bytes], Awaitable[bytes]]
    ) -> None:
        self._reader = reader
        self._writer = writer
        self._reply = reply
        self._numbers = count(1)
        self._waiting: dict[int, asyncio.Future[bytes]] = {}
        self._answers = Answers()
        self.failure: Exception | None = None
        self.receiving = asyncio.create_task(self._receive())

    @classmethod
    async def open(cls, connection: socket.socket, reply: Callable[[bytes], Awaitable[bytes]]) -> Self:
        """Use a connected socket, and answer the other end's requests with `reply`."""
        return cls(*await asyncio.open_unix_connection(sock=connection), reply)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.receiving.cancel()

    @property
    def unsent_bytes(self) -> int:
        """What the other end has not taken yet."""
        return 0 if self._writer.is_closing() else self._writer.transport.get_write_buffer_size()

    async def request(self, content: bytes, *, may_withdraw: bool = False) -> bytes:
        """Return the other end's reply. Raises `ChannelClosed`.

        With `may_withdraw`, a cancellation also ends the work at the other end, which must run 1.9.0 or later.
        """
        if self.receiving.done():
            raise ChannelClosed
        number = next(self._numbers)
        self._waiting[number] = asyncio.get_running_loop().create_future()
        try:
            self._send(number, content, is_reply=False)
            return await self._waiting[number]
        except asyncio.CancelledError:
            if may_withdraw:
                self._send(number | _WITHDRAWN, b"", is_reply=False)
            raise
        finally:
            del self._waiting[number]

    def tell(self, content: bytes) -> None:
        """Send a message whose reply is not needed."""
        self._send(_UNNUMBERED, content, is_reply=False)

    async def finish(self, seconds: float) -> None:
        """Wait for the replies that are being prepared."""
        await self._answers.wait(seconds)

    def abandon(self) -> None:
        """Take no further request, and give up the replies that are being prepared."""
        self.receiving.cancel()
        self._answers.cancel()

    def _send(self, number: int, content: bytes, *, is_reply: bool) -> None:
        if not self._writer.is_closing():
            # With TLS, each piece would be a record of its own, which both ends pay for.
            self._writer.write(_HEADER.pack(is_reply, number, len(content)) + content)

    async def _receive(self) -> None:
        try:
            with suppress(OSError, asyncio.IncompleteReadError):
                while True:
                    is_reply, number, length = _HEADER.unpack(await self._reader.readexactly(_HEADER.size))
                    content = await self._reader.readexactly(length)
                    if not is_reply:
                        self._take_request(number, content)
                    elif (future := self._waiting.get(number)) is not None and not future.done():
                        future.set_result(content)
        finally:
            self._writer.transport.abort()
            for future in self._waiting.values():
                if not future.done():
                    future.set_exception(ChannelClosed())

    def _take_request(self, number: int, content: bytes) -> None:
        if number & _WITHDRAWN:
            self._answers.withdraw(number ^ _WITHDRAWN)
        else:
            self._answers.start(number, partial(self._reply, content), partial(self._deliver, number))

    def _deliver(self, number: int, read: Callable[[], bytes]) -> None:
        try:
            reply = read()
            if number != _UNNUMBERED:
                self._send(number, reply, is_reply=True)
        except Exception as error:  # noqa: BLE001 - its message may hold workflow data
            logger.error("view_request_failed reason=%s", describe_failure(error))
            self.failure = error
            self.receiving.cancel()
