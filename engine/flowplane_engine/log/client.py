"""A client for the log server that fails immediately when the connection is lost."""

from __future__ import annotations

import asyncio
import json
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

# nats-py needs aiohttp for websockets only. Not loading it saves 10 MB in every node.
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

REQUEST_TIMEOUT_SECONDS: Final = 5.0


class RequestFailed(Exception):
    """The server did not respond, or refused. `code` is JetStream's, 0 without a response."""

    def __init__(self, reason: str, code: int = 0) -> None:
        super().__init__(f"{reason} (code {code})" if code else reason)
        self.code = code


class LogClient:
    """A connection that never reconnects, because the caller must first check the outcome of its request."""

    def __init__(self) -> None:
        self._client = Client()
        # Unique per connection, so that a late response to another connection is never accepted.
        self._inbox = self._client.new_inbox()
        self._requests = 0
        self._waiting: dict[str, tuple[Callable[[Msg], bool], asyncio.Future[None]]] = {}

    async def connect(self, address: str, user: str, password: str) -> None:
        """Connect to the server.

        Raises:
            RequestFailed: the connection failed.
        """
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_SECONDS):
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
        """Return whether requests can be made."""
        return self._client.is_connected

    async def close(self) -> None:
        """Close the connection."""
        with suppress(OSError, TimeoutError, NatsError):
            await self._client.close()

    async def request(
        self, subject: str, body: bytes | dict[str, Any], headers: dict[str, str] | None = None
    ) -> dict[str, Any]:
        """Send a request and return the response.

        Raises:
            RequestFailed: the server returned an error or did not respond. In the latter case, the outcome is unknown.
        """
        responses: list[bytes] = []

        def receive(message: Msg) -> bool:
            responses.append(message.data)
            return True

        await self._send_request(subject, body, headers, receive)
        # Empty when the subject has no responder: the server has closed the log.
        response: dict[str, Any] = json.loads(
            responses[0] or b'{"error": {"description": "not served", "err_code": 0}}'
        )
        if error := response.get("error"):
            raise RequestFailed(error.get("description", "refused"), error.get("err_code", 0))
        return response

    async def read(self, stream: str, position: int, limit: int, max_bytes: int) -> list[bytes]:
        """Return the next records of a stream from a position on.

        Raises:
            RequestFailed: the server does not respond, or cannot read.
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
        await self._send_request(f"$JS.API.DIRECT.GET.{stream}", request, None, receive)
        # 204: these are all that fit; 404: there is nothing from that position on.
        if status not in {"204", "404"}:
            raise RequestFailed(f"cannot read, status {status}")
        return records

    async def _send_request(
        self,
        subject: str,
        body: bytes | dict[str, Any],
        headers: dict[str, str] | None,
        receive: Callable[[Msg], bool],
    ) -> None:
        """Publish a request, and return when `receive` says that its response is complete."""
        self._requests += 1
        reply = f"{self._inbox}.{self._requests}"
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting[reply] = receive, done
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_SECONDS):
                await self._client.publish(subject, content, reply=reply, headers=headers)
                await done
        except (OSError, TimeoutError, NatsError) as error:
            raise RequestFailed(f"no response: {type(error).__name__}") from error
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
    """Ignore the error. The waiting caller receives it, and nats-py would otherwise print it too."""
