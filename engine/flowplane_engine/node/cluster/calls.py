"""Requests from one node to another. Each is sent once, and ends when either node gives up on it."""

from __future__ import annotations

import asyncio
import logging
from contextlib import asynccontextmanager, suppress
from functools import partial
from itertools import count
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.support.answers import Answers
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.support.tasks import cancel_all

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Mapping

    from flowplane_engine.node.cluster.connection import ClusterConnection

logger = logging.getLogger(__name__)


class _Envelope(msgspec.Struct, array_like=True):
    """A request, or without a `topic` the notice that its caller no longer waits."""

    caller: str
    number: int
    topic: str = ""
    content: bytes = b""


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(_Envelope).decode


class PeerCalls:
    """Asks and answers other nodes, which are named by their tokens."""

    def __init__(self, connection: ClusterConnection, token: str) -> None:
        self._connection = connection
        self._token = token
        self._numbers = count(1)
        self._waiting: dict[asyncio.Timeout, str] = {}
        self._answers = Answers()
        # The subjects and contents of messages that may get lost. One task sends them all.
        self._outbox: asyncio.Queue[tuple[str, bytes]] = asyncio.Queue()
        self._handlers: Mapping[str, Callable[[bytes], Awaitable[bytes]]] = {}

    async def request(self, peer: str, topic: str, content: bytes, seconds: float) -> bytes:
        """Return another node's response.

        Raises:
            NotLeader: the node has not received the request.
            Unavailable: there is no response, and the outcome is not known.
        """
        if (client := self._connection.client) is None:
            raise NotLeader
        number = next(self._numbers)
        timeout = asyncio.timeout(None)
        self._waiting[timeout] = peer
        try:
            async with timeout:
                request = _encode(_Envelope(self._token, number, topic, content))
                response = await client.exchange(_subject_of(peer), request, seconds)
        except RequestFailed, TimeoutError:
            raise Unavailable("The partition's leader did not respond. The call may have taken effect.") from None
        except asyncio.CancelledError:
            self._outbox.put_nowait((_subject_of(peer), _encode(_Envelope(self._token, number))))
            raise
        finally:
            self._waiting.pop(timeout, None)
        if response is None:
            raise NotLeader
        return response

    def give_up_on(self, peer: str) -> None:
        """End the requests to a node that has died."""
        for timeout in [timeout for timeout, asked in self._waiting.items() if asked == peer]:
            del self._waiting[timeout]
            timeout.reschedule(0)

    @asynccontextmanager
    async def serving(self, handlers: Mapping[str, Callable[[bytes], Awaitable[bytes]]]) -> AsyncIterator[None]:
        """Answer the requests on these topics."""
        self._handlers = handlers
        sending = asyncio.create_task(self._send_outbox())
        try:
            async with self._connection.subscription(_subject_of(self._token), self._receive):
                yield
        finally:
            await cancel_all([sending])

    async def finish(self, seconds: float) -> None:
        """Wait for the responses that are being prepared."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._answers.wait(seconds)
                await self._outbox.join()

    def _receive(self, message: bytes, reply: str) -> None:
        request = _decode(message)
        call = request.caller, request.number
        if request.topic:
            self._answers.start(call, partial(self._handle, request), partial(self._deliver, request.topic, reply))
        else:
            self._answers.withdraw(call)

    def _handle(self, request: _Envelope) -> Awaitable[bytes]:
        return self._handlers[request.topic](request.content)

    def _deliver(self, topic: str, subject: str, read: Callable[[], bytes]) -> None:
        try:
            self._outbox.put_nowait((subject, read()))
        except Exception as error:  # noqa: BLE001 - the caller's request times out, and this node goes on
            logger.error("peer_request_failed topic=%s reason=%s", topic, describe_failure(error))

    async def _send_outbox(self) -> None:
        while True:
            subject, content = await self._outbox.get()
            try:
                await self._connection.publish(subject, content)
            except Exception as error:  # noqa: BLE001 - the later messages must still be sent
                logger.error("peer_message_failed reason=%s", describe_failure(error))
            self._outbox.task_done()


def _subject_of(token: str) -> str:
    return f"nodes.{token}"
