"""Requests from one node to another. Each is sent once, and ends when either node gives up on it."""

from __future__ import annotations

import asyncio
import logging
from contextlib import asynccontextmanager
from itertools import count
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.support.tasks import BackgroundTasks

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
        self._answering: dict[tuple[str, int], asyncio.Task[None]] = {}
        self._background = BackgroundTasks()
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
        except (RequestFailed, TimeoutError):
            raise Unavailable("The partition's leader did not respond. The call may have taken effect.") from None
        except asyncio.CancelledError:
            self._background.start(self._connection.publish(_subject_of(peer), _encode(_Envelope(self._token, number))))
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
        async with self._connection.subscription(_subject_of(self._token), self._receive):
            yield

    async def finish(self, seconds: float) -> None:
        """Wait for the responses that are being prepared."""
        await self._background.wait(seconds)

    def _receive(self, message: bytes, reply: str) -> None:
        request = _decode(message)
        call = request.caller, request.number
        if request.topic:
            task = self._background.start(self._answer(request, reply))
            self._answering[call] = task
            task.add_done_callback(lambda _: self._answering.pop(call))
        elif abandoned := self._answering.get(call):
            abandoned.cancel()

    async def _answer(self, request: _Envelope, reply: str) -> None:
        try:
            response = await self._handlers[request.topic](request.content)
        except Exception as error:  # noqa: BLE001 - the caller's request times out, and this node goes on
            logger.error("peer_request_failed topic=%s reason=%s", request.topic, describe_failure(error))
        else:
            await self._connection.publish(reply, response)


def _subject_of(token: str) -> str:
    return f"nodes.{token}"
