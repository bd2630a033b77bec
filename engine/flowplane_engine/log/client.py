"""Asks the log server, and fails at once when that goes away."""

from __future__ import annotations

import asyncio
import json
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

# nats-py needs aiohttp for websockets only. Not to load it saves 10 MB in every node.
_has_aiohttp = "aiohttp" in sys.modules
if not _has_aiohttp:
    sys.modules["aiohttp"] = None  # type: ignore[assignment] # the import fails as if it were not installed
try:
    from nats.aio.client import Client
    from nats.errors import Error as NatsError
finally:
    if not _has_aiohttp:
        del sys.modules["aiohttp"]

if TYPE_CHECKING:
    from collections.abc import Callable

    from nats.aio.msg import Msg

ANSWER_SECONDS: Final = 5.0


class RequestFailed(Exception):
    """The server did not answer, or refused. `code` is JetStream's, 0 without an answer."""

    def __init__(self, reason: str, code: int = 0) -> None:
        super().__init__(f"{reason} (code {code})" if code else reason)
        self.code = code


class LogClient:
    """One connection. It is not made again: whoever uses it must look first what became of a request."""

    def __init__(self) -> None:
        self._client = Client()
        # Unlike every other connection's: a late answer to one of those must not be taken for ours.
        self._inbox = self._client.new_inbox()
        self._requests = 0
        self._waiting: dict[str, tuple[Callable[[Msg], bool], asyncio.Future[None]]] = {}

    async def connect(self, address: str, user: str, password: str) -> None:
        """Connect to the server.

        Raises:
            RequestFailed: it does not let us in.
        """
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                await self._client.connect(
                    address,
                    user=user,
                    password=password,
                    allow_reconnect=False,
                    # These two count for the first connection as well.
                    max_reconnect_attempts=1,
                    reconnect_time_wait=0,
                    error_cb=_ignore,
                    closed_cb=self._fail_all,
                )
                await self._client.subscribe(f"{self._inbox}.*", cb=self._receive)
        except (OSError, TimeoutError, NatsError) as error:
            raise RequestFailed(f"cannot connect: {type(error).__name__}") from error

    @property
    def is_connected(self) -> bool:
        """Tell whether requests can be made."""
        return self._client.is_connected

    async def close(self) -> None:
        """Leave the server."""
        with suppress(OSError, TimeoutError, NatsError):
            await self._client.close()

    async def request(
        self, subject: str, body: bytes | dict[str, Any], headers: dict[str, str] | None = None
    ) -> dict[str, Any]:
        """Ask something, and return the answer.

        Raises:
            RequestFailed: there is none, or it tells of an error. Without an answer it may have been done.
        """
        answers: list[bytes] = []

        def receive(message: Msg) -> bool:
            answers.append(message.data)
            return True

        await self._ask(subject, body, headers, receive)
        # Empty when nobody serves this subject: the server has closed the log.
        answer: dict[str, Any] = json.loads(answers[0] or b'{"error": {"description": "not served", "err_code": 0}}')
        if error := answer.get("error"):
            raise RequestFailed(error.get("description", "refused"), error.get("err_code", 0))
        return answer

    async def read(self, stream: str, position: int, limit: int, max_bytes: int) -> list[bytes]:
        """Return the next records of a stream from a position on.

        Raises:
            RequestFailed: the server does not answer, or cannot read.
        """
        records: list[bytes] = []
        status = ""

        def receive(message: Msg) -> bool:
            nonlocal status
            headers = message.headers or {}
            if "Status" in headers:
                status = headers["Status"]
                return True
            records.append(message.data)
            return False

        request = {"seq": position, "batch": limit, "max_bytes": max_bytes}
        await self._ask(f"$JS.API.DIRECT.GET.{stream}", request, None, receive)
        # 204: these are all that fit; 404: there is nothing from that position on.
        if status not in {"204", "404"}:
            raise RequestFailed(f"cannot read, status {status}")
        return records

    async def _ask(
        self,
        subject: str,
        body: bytes | dict[str, Any],
        headers: dict[str, str] | None,
        receive: Callable[[Msg], bool],
    ) -> None:
        """Publish a request, and return when `receive` says that its answer is complete."""
        self._requests += 1
        reply = f"{self._inbox}.{self._requests}"
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting[reply] = receive, done
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                await self._client.publish(subject, content, reply=reply, headers=headers)
                await done
        except (OSError, TimeoutError, NatsError) as error:
            raise RequestFailed(f"no answer: {type(error).__name__}") from error
        finally:
            del self._waiting[reply]

    async def _receive(self, message: Msg) -> None:
        waiting = self._waiting.get(message.subject)
        if waiting is not None:
            receive, done = waiting
            if receive(message) and not done.done():
                done.set_result(None)

    async def _fail_all(self) -> None:
        for _, done in self._waiting.values():
            if not done.done():
                done.set_exception(ConnectionResetError())


async def _ignore(_: Exception) -> None:
    """Whoever waits for an answer hears of the failure; nats-py would print it as well."""
