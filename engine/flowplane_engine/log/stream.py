"""An append-only list of records, numbered from 1, in a JetStream stream.

Each append is conditional on the last position that this node knows. Neither a second writer nor a lost response can
therefore duplicate or interleave records.
"""

from __future__ import annotations

import asyncio
import logging
import time
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.log import frames
from flowplane_engine.log.client import LogClient, RequestFailed
from flowplane_engine.log.errors import AnotherWriter, LogDamaged, LogUnavailable
from flowplane_engine.log.server import SYSTEM_USER, USER

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from flowplane_engine.log.server import LogServer

logger = logging.getLogger(__name__)

WRONG_LAST_SEQUENCE: Final = 10071
STREAM_NOT_FOUND: Final = 10059

# How long an append is retried before it fails with an unknown outcome.
TIMEOUT_SECONDS: Final = 15.0
_PAUSE_SECONDS: Final = 0.05
# Limits of one read request.
_READ_RECORDS: Final = 10_000
_READ_BYTES: Final = 4 * 1024 * 1024


class Log:
    """The log of one partition. Appends are sequential, because a concurrent one would bypass the position check.

    Attributes:
        first_position: of the oldest record that is still there, or one more than the last.
        last_position: of the newest record; 0 when there was never one.
        bytes: the total size of the records.
    """

    def __init__(self, server: LogServer, last_position: int, partition: int = 1) -> None:
        """Use the stream of a partition. It has had a record at `last_position`, as far as is known."""
        self.first_position = 1
        self.last_position = last_position
        self.bytes = 0
        self._server = server
        self._name = f"partition-{partition}"
        self._is_new = last_position == 0
        self._is_intact = False
        self._client: LogClient | None = None
        self._connecting = asyncio.Lock()

    async def open(self) -> None:
        """Start the server and create the stream if needed, then read the first and last positions.

        Raises:
            LogDamaged: records are missing.
            LogUnavailable: the server does not serve it.
        """
        self._is_intact = False
        try:
            state = await self._find_state(await self._connect())
        except RequestFailed as error:
            await self._disconnect()
            self._server.kill()
            raise LogUnavailable(f"the log server does not serve the log: {error}") from error
        self.first_position, self.last_position, self.bytes = state["first_seq"], state["last_seq"], state["bytes"]

    async def create(self) -> None:
        """Open a new log whose records follow `last_position`, for a state that a snapshot holds. Raises as `open`."""
        self._is_new = True
        await self.open()

    def confirm_intact(self) -> None:
        """Confirm that the state could be read. Until then, `close` restores the safety copy."""
        self._is_intact = True
        self._server.safety_copy.discard()

    async def read(self, after: int) -> AsyncIterator[bytes]:
        """Yield the records after this position, up to the current last one.

        Raises:
            LogDamaged: one of them is missing.
            LogUnavailable: the server went away.
        """
        position, last_position = after, self.last_position
        while position < last_position:
            try:
                records = await (await self._connect()).read(self._name, position + 1, _READ_RECORDS, _READ_BYTES)
            except RequestFailed as error:
                await self._disconnect()
                raise LogUnavailable(f"the log cannot be read: {error}") from error
            if not records:
                raise LogDamaged(f"record {position + 1} is missing")
            for frame in records[: last_position - position]:
                position += 1
                found = frames.unwrap(frame)
                if found is None or found[0] != position:
                    raise LogDamaged(f"record {position} is missing")
                yield found[1]

    async def append(self, record: bytes) -> None:
        """Append a record and return once it is on disk.

        Raises:
            AnotherWriter: another record has its position. The record was not written.
            LogDamaged: the server had to be started again, and has lost records.
            LogUnavailable: the outcome is not known.
        """
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                await self._append_once(await self._connect(), record)
            except (RequestFailed, LogUnavailable) as error:
                logger.warning("log_append_failed reason=%s", error)
                await self._disconnect()
                if time.monotonic() > deadline:
                    self._server.kill()
                    raise LogUnavailable(f"the log server does not write: {error}") from error
                await asyncio.sleep(_PAUSE_SECONDS)
            else:
                self.last_position += 1
                self.bytes += len(record)
                return

    async def delete_before(self, position: int) -> None:
        """Delete the records before this position.

        Raises:
            LogUnavailable: the server does not respond. They may be deleted.
        """
        try:
            client = await self._connect()
            await client.request(f"$JS.API.STREAM.PURGE.{self._name}", {"seq": position})
            state = await self._find_state(client)
        except RequestFailed as error:
            raise LogUnavailable(f"the log cannot be truncated: {error}") from error
        self.first_position, self.bytes = state["first_seq"], state["bytes"]

    async def close(self) -> None:
        """Disconnect and stop the server. Restore the safety copy unless the log was confirmed intact."""
        await self._disconnect()
        await self._server.stop()
        self._server.safety_copy.restore()

    # Internals --------------------------------------------------------------------------------------------------------

    def _configuration(self) -> dict[str, Any]:
        return {
            "name": self._name,
            "subjects": [self._name],
            "storage": "file",
            "retention": "limits",
            "discard": "new",
            "num_replicas": 1,
            "deny_delete": True,
            "first_seq": self.last_position + 1,
            # Records are read without a consumer, which the server would have to keep.
            "allow_direct": True,
        }

    async def _connect(self) -> LogClient:
        """Return a connection to the server, which is started if it does not run."""
        async with self._connecting:
            if self._client is None or not self._client.is_connected:
                if not self._server.is_running:
                    self._server.start()
                address = await self._server.find_address()
                await self._check_durability(address)
                client = LogClient()
                await client.connect(address, USER, self._server.password)
                try:
                    await self._find_state(client)
                except BaseException:
                    await client.close()
                    raise
                self._client = client
                if self._is_intact:
                    self.confirm_intact()
            return self._client

    async def _find_state(self, client: LogClient) -> dict[str, int]:
        """Return the stream's state from the server. A new log has no stream yet.

        Raises:
            LogDamaged: records are missing.
        """
        try:
            stream = await client.request(f"$JS.API.STREAM.INFO.{self._name}", b"")
        except RequestFailed as error:
            if error.code != STREAM_NOT_FOUND:
                raise
            if not self._is_new:
                raise LogDamaged(f"the log is gone, and had record {self.last_position}") from None
            stream = await client.request(f"$JS.API.STREAM.CREATE.{self._name}", self._configuration())
        self._is_new = False
        state: dict[str, int] = stream["state"]
        state["first_seq"] = max(state["first_seq"], 1)
        if state["last_seq"] < self.last_position:
            raise LogDamaged(f"the log ends at record {state['last_seq']}, and had record {self.last_position}")
        if missing := state["last_seq"] - state["first_seq"] + 1 - state["messages"]:
            raise LogDamaged(f"{missing} records between {state['first_seq']} and {state['last_seq']} are missing")
        return state

    async def _check_durability(self, address: str) -> None:
        """Verify that the server syncs to disk before it acknowledges. All durability depends on that."""
        client = LogClient()
        try:
            await client.connect(address, SYSTEM_USER, self._server.password)
            response = await client.request("$SYS.REQ.SERVER.PING.JSZ", {})
        finally:
            await client.close()
        if response["data"]["config"].get("sync_always") is not True:
            raise LogUnavailable("the log server would acknowledge records before they are on disk")

    async def _disconnect(self) -> None:
        client, self._client = self._client, None
        if client is not None:
            await client.close()

    async def _append_once(self, client: LogClient, record: bytes) -> None:
        position = self.last_position + 1
        frame = frames.wrap(position, record)
        try:
            await client.request(self._name, frame, {"Nats-Expected-Last-Sequence": str(self.last_position)})
        except RequestFailed as error:
            if error.code != WRONG_LAST_SEQUENCE:
                raise
            # Either an earlier attempt succeeded and its response was lost, or there is another writer.
            if await client.read(self._name, position, 1, _READ_BYTES) != [frame]:
                raise AnotherWriter(f"record {position} is another writer's") from None
