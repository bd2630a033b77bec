"""A client for the log server that fails immediately when the connection is lost."""

from __future__ import annotations

import asyncio
import json
import logging
import ssl
import sys
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Self

from flowplane_engine.support.timeouts import expire_unless_stalled

# nats-py works without these modules. It needs aiohttp for websockets, and importlib.metadata to tell the log server
# its own version. Not loading them saves about 11 MB in every node.
_spared = {"aiohttp", "importlib.metadata"} - sys.modules.keys()
for _name in _spared:
    sys.modules[_name] = None  # type: ignore[assignment] # the import fails as if it were not installed
try:
    from nats.aio.client import Client
    from nats.errors import Error as NatsError
finally:
    for _name in _spared:
        del sys.modules[_name]

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from nats.aio.msg import Msg

# nats-py adds TLS to an open stream in a way that makes asyncio warn whenever that connection closes.
logging.getLogger("asyncio").addFilter(lambda record: "returning true from eof_received" not in str(record.msg))

REQUEST_TIMEOUT_SECONDS: Final = 5.0
_PING_SECONDS: Final = 1
_IDLE_PING_SECONDS: Final = 5
# The name in the certificate of a cluster's log servers.
TLS_NAME: Final = "log"


class RequestFailed(Exception):
    """The server did not respond, or refused. `code` is JetStream's, 0 without a response."""

    def __init__(self, reason: str, code: int = 0) -> None:
        super().__init__(f"{reason} (code {code})" if code else reason)
        self.code = code


@dataclass(frozen=True, slots=True)
class LogAccess:
    """What another process of this node needs to connect. In a cluster, `identity_file` has the certificate."""

    address: str
    password: str = field(repr=False)
    identity_file: str = ""


def make_tls_context(identity_file: str) -> ssl.SSLContext:
    """Return a context that presents the certificate in this file, and trusts no other."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(identity_file)
    context.load_cert_chain(identity_file)
    return context


class LogClient:
    """A connection that never reconnects, because the caller must first check the outcome of its request."""

    def __init__(
        self, timeout_seconds: float = REQUEST_TIMEOUT_SECONDS, on_closed: Callable[[], None] = lambda: None
    ) -> None:
        self._on_closed = on_closed
        self._timeout_seconds = timeout_seconds
        self._client = Client()
        # Unique per connection, so that a late response to another connection is never accepted.
        self._inbox = self._client.new_inbox()
        self._requests = 0
        self._waiting: dict[str, tuple[Callable[[Msg], bool], asyncio.Future[None]]] = {}

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def connect(self, address: str, user: str, password: str, tls: ssl.SSLContext | None = None) -> None:
        """Connect to the server. With `tls` it may be on another machine, so pings detect that it has gone silent.

        Raises:
            RequestFailed: the connection failed.
        """
        remote: dict[str, Any] = {
            "tls": tls,
            "tls_hostname": TLS_NAME,
            "tls_handshake_first": True,
            "ping_interval": _PING_SECONDS,
        }
        try:
            async with asyncio.timeout(self._timeout_seconds):
                await self._client.connect(
                    address,
                    user=user,
                    password=password,
                    allow_reconnect=False,
                    # These two count for the first connection as well.
                    max_reconnect_attempts=1,
                    reconnect_time_wait=0,
                    # With a limit, a publish to a stalled server waits forever and ignores its cancellation.
                    pending_size=0,
                    error_cb=_ignore,
                    closed_cb=self._fail_all,
                    **(remote if tls else {}),
                )
                await self._client.subscribe(f"{self._inbox}.*", cb=self._receive)
        except (OSError, TimeoutError, NatsError) as error:
            raise RequestFailed(f"cannot connect: {type(error).__name__}") from error

    @property
    def is_connected(self) -> bool:
        """Return whether requests can be made."""
        return self._client.is_connected

    def adapt_pings(self, *, is_idle: bool) -> None:
        """Choose how often a remote server is pinged, from the next ping on."""
        if self._client.options.get("tls"):
            self._client.options["ping_interval"] = _IDLE_PING_SECONDS if is_idle else _PING_SECONDS

    async def close(self) -> None:
        """Close the connection."""
        # First, because closing waits for a stalled server.
        await self._fail_all()
        # The library cannot close a connection that it has never opened.
        with suppress(OSError, TimeoutError, NatsError, AssertionError):
            async with asyncio.timeout(self._timeout_seconds):
                await self._client.close()

    async def subscribe(self, subject: str, receive: Callable[[bytes, str], None]) -> Callable[[], Awaitable[None]]:
        """Pass on each message's content and reply subject, and return a function that ends this.

        Raises:
            RequestFailed: the connection is lost.
        """

        async def pass_on(message: Msg) -> None:
            receive(message.data, message.reply)

        async def unsubscribe() -> None:
            with suppress(OSError, NatsError):
                await subscription.unsubscribe()

        try:
            subscription = await self._client.subscribe(subject, cb=pass_on)
        except (OSError, NatsError) as error:
            raise RequestFailed(f"cannot subscribe: {type(error).__name__}") from error
        return unsubscribe

    async def publish(self, subject: str, content: bytes) -> None:
        """Send a message that may get lost."""
        with suppress(OSError, TimeoutError, NatsError):
            await self._client.publish(subject, content)

    async def exchange(self, subject: str, content: bytes, seconds: float) -> bytes | None:
        """Send a message and return its response, or None if nobody has received it.

        Raises:
            RequestFailed: there is no response, and the outcome is unknown.
        """
        response = await self._exchange(subject, content, None, seconds)
        return None if (response.headers or {}).get("Status") == "503" else response.data

    async def request(
        self, subject: str, body: bytes | dict[str, Any], headers: dict[str, str] | None = None
    ) -> dict[str, Any]:
        """Send a request and return the response.

        Raises:
            RequestFailed: the server returned an error or did not respond. In the latter case, the outcome is unknown.
        """
        message = await self._exchange(subject, body, headers, self._timeout_seconds)
        # Empty when the subject has no responder: the server has closed the log.
        response: dict[str, Any] = json.loads(message.data or b'{"error": {"description": "not served"}}')
        if error := response.get("error"):
            raise RequestFailed(error.get("description", "refused"), error.get("err_code", 0))
        return response

    async def read(self, stream: str, position: int, limit: int, max_bytes: int) -> list[bytes]:
        """Return the next records of a stream from a position on. Raises as `read_numbered`."""
        return [record for _, record in await self.read_numbered(stream, position, limit, max_bytes)]

    async def read_numbered(self, stream: str, position: int, limit: int, max_bytes: int) -> list[tuple[int, bytes]]:
        """Return the next records that a stream has from a position on, each with its position.

        Raises:
            RequestFailed: the server does not respond, or cannot read.
        """
        records: list[tuple[int, bytes]] = []
        status = ""

        def receive(message: Msg) -> bool:
            nonlocal status
            headers = message.headers or {}
            if "Status" in headers:
                status = headers["Status"]
                return True
            records.append((int(headers["Nats-Sequence"]), message.data))
            return False

        request = {"seq": position, "batch": limit, "max_bytes": max_bytes}
        try:
            await self._send_request(f"$JS.API.DIRECT.GET.{stream}", request, None, receive, REQUEST_TIMEOUT_SECONDS)
        except RequestFailed:
            if not records:
                raise
            # Asking a slow server for the same records again would never get further.
            return records
        # 204: these are all that fit; 404: there is nothing from that position on.
        if status not in {"204", "404"}:
            raise RequestFailed(f"cannot read, status {status}")
        return records

    async def _exchange(
        self, subject: str, body: bytes | dict[str, Any], headers: dict[str, str] | None, seconds: float
    ) -> Msg:
        responses: list[Msg] = []

        def receive(message: Msg) -> bool:
            responses.append(message)
            return True

        await self._send_request(subject, body, headers, receive, seconds)
        return responses[0]

    async def _send_request(
        self,
        subject: str,
        body: bytes | dict[str, Any],
        headers: dict[str, str] | None,
        receive: Callable[[Msg], bool],
        seconds: float,
    ) -> None:
        """Publish a request, and return when `receive` says that its response is complete."""
        self._requests += 1
        reply = f"{self._inbox}.{self._requests}"
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting[reply] = receive, done
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        try:
            async with asyncio.timeout(None) as timeout:
                timer = expire_unless_stalled(timeout, seconds)
                try:
                    await self._client.publish(subject, content, reply=reply, headers=headers)
                    await done
                finally:
                    timer.cancel()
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
        self._on_closed()
        for _, done in self._waiting.values():
            if not done.done():
                done.set_exception(ConnectionResetError())


async def _ignore(_: Exception) -> None:
    """Ignore the error. The waiting caller receives it, and nats-py would otherwise print it too."""
