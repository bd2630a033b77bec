"""The logs of a single node, on a log server that only this node uses."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

from flowplane_engine.storage.log.client import LogAccess, LogClient, RequestFailed
from flowplane_engine.storage.log.errors import LogDamaged, LogUnavailable
from flowplane_engine.storage.log.server import SYSTEM_USER, USER, check_durability
from flowplane_engine.storage.log.stream import Log

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.storage.log.server import PrivateLogServer

# Deleting files blocks the loop, and the client that has ended a doze still waits for its answer.
_ANSWER_FIRST_SECONDS: Final = 0.1


class PrivateLogs:
    """Starts the server whenever it is needed, and then checks that no log has lost a record."""

    def __init__(self, server: PrivateLogServer, last_positions: Mapping[int, int]) -> None:
        """Use the streams of these partitions. Each has had a record at its position, as far as is known."""
        self.logs = {partition: Log(self, partition, position) for partition, position in last_positions.items()}
        self.access: LogAccess | None = None
        self._server = server
        self._new = {partition for partition, position in last_positions.items() if not position}
        self._is_intact = False
        self._client: LogClient | None = None
        self._connecting = asyncio.Lock()
        self._was_used = False

    async def open(self) -> None:
        """Start the server and create the streams if needed, then read their first and last positions.

        Raises:
            LogDamaged: records are missing.
            LogUnavailable: the server does not serve them.
        """
        self._is_intact = False
        try:
            client = await self.connect()
            for log in self.logs.values():
                log.last_position = await self._check(client, log)
        except RequestFailed as error:
            await self.reset(is_hopeless=True)
            raise LogUnavailable(f"the log server does not serve the log: {error}") from error

    async def create(self) -> None:
        """Open new logs whose records follow the last positions, for states that snapshots hold. Raises as `open`."""
        self._new = set(self.logs)
        await self.open()

    def confirm_intact(self) -> None:
        """Confirm that the states could be read. Until then, `close` restores the safety copy."""
        self._is_intact = True
        self._server.safety_copy.discard()
        self._server.safety_copy.delete_discarded()

    async def close(self) -> None:
        """Disconnect and stop the server. Restore the safety copy unless the logs were confirmed intact."""
        await self.reset()
        await self._server.stop()
        self._server.safety_copy.restore()

    async def rest(self) -> None:
        """Stop the server, unless it was used since the last call. The next request starts it again."""
        async with self._connecting:
            if not self._was_used and self._is_intact and self._server.is_running:
                await self.reset()
                await self._server.rest()
            self._was_used = False

    async def connect(self) -> LogClient:
        """Return a connection to the server, which is started if it does not run."""
        async with self._connecting:
            self._was_used = True
            if self._client is None or not self._client.is_connected:
                if not self._server.is_running:
                    self._server.start()
                address = await self._server.find_address()
                async with LogClient() as observer:
                    await observer.connect(address, SYSTEM_USER, self._server.password)
                    await check_durability(observer, self._server.name)
                client = LogClient()
                await client.connect(address, USER, self._server.password)
                try:
                    for log in self.logs.values():
                        await self._check(client, log)
                except BaseException:
                    await client.close()
                    raise
                self._client, self.access = client, LogAccess(address, self._server.password)
                if self._is_intact:
                    copy = self._server.safety_copy
                    copy.discard()
                    asyncio.get_running_loop().call_later(_ANSWER_FIRST_SECONDS, copy.delete_discarded)
            return self._client

    async def reset(self, *, is_hopeless: bool = False) -> None:
        """Disconnect, and kill a server that is hopeless. The next request starts it again."""
        client, self._client = self._client, None
        if client is not None:
            await client.close()
        if is_hopeless:
            self._server.kill()

    async def _check(self, client: LogClient, log: Log) -> int:
        """Return a log's last position on the server. A new log has no stream yet.

        Raises:
            LogDamaged: records are missing.
        """
        known = log.last_position
        stream = await log.describe(client)
        if stream is None and log.partition in self._new:
            await log.create(client)
            stream = await log.describe(client)
        if stream is None:
            raise LogDamaged(f"the log is gone, and had record {known}")
        self._new.discard(log.partition)
        end: int = stream["state"]["last_seq"]
        if end < known:
            raise LogDamaged(f"the log ends at record {end}, and had record {known}")
        if missing := end - log.first_position + 1 - stream["state"]["messages"]:
            raise LogDamaged(f"{missing} records between {log.first_position} and {end} are missing")
        return end
