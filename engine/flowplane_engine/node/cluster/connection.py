"""A node's connection to one of the log servers. It carries the logs, and everything that the nodes tell each other."""

from __future__ import annotations

import asyncio
import logging
import os
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.storage.log.client import LogAccess, LogClient, RequestFailed
from flowplane_engine.storage.log.server import USER

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Sequence

    from flowplane_engine.node.cluster.identity import ClusterIdentity
    from flowplane_engine.node.option_values import Address
    from flowplane_engine.support.idling import Idling

logger = logging.getLogger(__name__)

# A request to a log server that has died gets no answer at all, and repeating one is safe.
_REQUEST_SECONDS: Final = 2.0
_POLL_SECONDS: Final = 0.1


class ClusterConnection:
    """Connects to the first server that responds, and to another one when that is lost."""

    def __init__(self, addresses: Sequence[Address], identity: ClusterIdentity, idling: Idling) -> None:
        """Try the servers in this order."""
        self.access: LogAccess | None = None
        self._addresses = addresses
        self._identity = identity
        self._idling = idling
        self._client: LogClient | None = None
        self._receivers: dict[str, Callable[[bytes, str], None]] = {}
        self._unsubscribers: dict[str, Callable[[], Awaitable[None]]] = {}

    @property
    def client(self) -> LogClient | None:
        """The client, while it is connected."""
        if self._client is not None and self._client.is_connected:
            return self._client
        return None

    async def connect(self) -> LogClient:
        """See `log.stream.Connection`. This only returns the client that `stay_connected` has connected."""
        if (client := self.client) is None:
            raise RequestFailed("not connected")
        return client

    async def reset(self, *, is_hopeless: bool = False) -> None:
        """See `log.stream.Connection`. A failed request says nothing about the connection, which has its own pings."""

    async def stay_connected(self, first_attempts: int) -> None:
        """Keep a connection. At the start the first server gets several attempts, because it may be starting."""
        for _ in range(first_attempts):
            if not await self.connect_to_any(self._addresses[:1]):
                break
            await asyncio.sleep(_POLL_SECONDS)
        reported = ""
        while True:
            if client := self.client:
                client.adapt_pings(is_idle=self._idling.is_on)
            else:
                reason = await self.connect_to_any(self._addresses)
                if reason and reason != reported:
                    logger.warning("log_servers_unreachable reason=%s", reason)
                reported = reason
            await self._idling.pause(_POLL_SECONDS)

    @asynccontextmanager
    async def subscription(self, subject: str, receive: Callable[[bytes, str], None]) -> AsyncIterator[None]:
        """Receive the messages on a subject, except those that are sent while there is no connection."""
        self._receivers[subject] = receive
        try:
            if client := self.client:
                with suppress(RequestFailed):
                    self._unsubscribers[subject] = await client.subscribe(subject, receive)
            yield
        finally:
            del self._receivers[subject]
            if unsubscribe := self._unsubscribers.pop(subject, None):
                await unsubscribe()

    async def publish(self, subject: str, content: bytes) -> None:
        """Send a message that may get lost."""
        if client := self.client:
            await client.publish(subject, content)

    async def close(self) -> None:
        """Send what is pending, and disconnect."""
        if self._client is not None:
            await self._client.close()

    async def connect_to_any(self, addresses: Sequence[Address]) -> str:
        """Return why no server could be reached, or ""."""
        await self.close()
        reasons = []
        for address in addresses:
            client = LogClient(_REQUEST_SECONDS, on_closed=self._idling.note_work)
            try:
                await client.connect(f"tls://{address}", USER, self._identity.password, self._identity.tls)
                self._client = client
                self._unsubscribers = {}
                for subject, receive in list(self._receivers.items()):
                    self._unsubscribers[subject] = await client.subscribe(subject, receive)
            except RequestFailed as error:
                await client.close()
                reasons.append(f"{address} {error}")
            else:
                # A child has other descriptors, so it reads the file through this process.
                file = self._identity.file.replace("self", str(os.getpid()))
                self.access = LogAccess(f"tls://{address}", self._identity.password, file)
                logger.info("log_server_connected address=%s", address)
                return ""
        return "; ".join(reasons)
