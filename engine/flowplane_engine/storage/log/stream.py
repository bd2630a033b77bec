"""An append-only list of records, numbered from 1, in a JetStream stream.

Each append is conditional on the last position that this node knows. Neither a second writer nor a lost response can
therefore duplicate or interleave records.
"""

from __future__ import annotations

import asyncio
import logging
import time
from typing import TYPE_CHECKING, Any, Final, Protocol

from flowplane_engine.storage.log import frames
from flowplane_engine.storage.log.client import LogClient, RequestFailed
from flowplane_engine.storage.log.errors import AnotherWriter, LogDamaged, LogUnavailable

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

logger = logging.getLogger(__name__)

# The second code: another append is in flight.
WRONG_LAST_SEQUENCE: Final = frozenset({10071, 10164})
STREAM_NOT_FOUND: Final = 10059

# How long an append is retried before it fails with an unknown outcome.
TIMEOUT_SECONDS: Final = 15.0
_PAUSE_SECONDS: Final = 0.05
# Limits of one read request.
READ_RECORDS: Final = 10_000
READ_BYTES: Final = 4 * 1024 * 1024
# The server keeps deleted records in a file until that whole file is unused. A file has at most 8 MiB,
# so this much padding pushes all earlier records off the disk.
PADDING_RECORDS: Final = 36
PADDING_BYTES: Final = 256 * 1024


class Connection(Protocol):
    """How a log reaches its server."""

    async def connect(self) -> LogClient:
        """Return a connected client, or raise `RequestFailed`."""

    async def reset(self, *, is_hopeless: bool = False) -> None:
        """Prepare for the next request after a failed one. `is_hopeless`: retrying has not helped."""


def stream_name(partition: int) -> str:
    """Return the name of a partition's stream, which is also its subject."""
    return f"partition-{partition}"


async def describe_stream(client: LogClient, name: str) -> dict[str, Any] | None:
    """Return the server's description of a stream, or None if there is no stream. Raises `RequestFailed`."""
    try:
        return await client.request(f"$JS.API.STREAM.INFO.{name}", b"")
    except RequestFailed as error:
        if error.code == STREAM_NOT_FOUND:
            return None
        raise


class Log:
    """The log of one partition. Appends are sequential, because a concurrent one would bypass the position check.

    Attributes:
        first_position: of the oldest record that is still there, or one more than the last.
        last_position: of the newest record that this node has; 0 when there was never one.
        last_checksum: of that record; 0 when it is not known.
        size: the bytes of all records.
        may_append: cleared while a backup looks for the ends of all logs.
    """

    def __init__(self, connection: Connection, partition: int, last_position: int) -> None:
        """Use the stream of a partition. It has had a record at `last_position`, as far as is known."""
        self.partition = partition
        self.first_position = 1
        self.last_position = last_position
        self.last_checksum = 0
        self.size = 0
        self.may_append = asyncio.Event()
        self.may_append.set()
        self._connection = connection
        self._read_bytes = READ_BYTES
        self._name = stream_name(partition)

    async def read(self, after: int, through: int) -> AsyncIterator[bytes]:
        """Yield the records in this range.

        Raises:
            LogDamaged: one of them is missing.
            LogUnavailable: the server went away.
        """
        position = after
        while position < through:
            messages = await self._read_messages(position + 1)
            if not messages:
                raise LogDamaged(f"record {position + 1} is missing")
            for message in messages[: through - position]:
                position += 1
                found = frames.unwrap(message)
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
        await self.may_append.wait()
        started_at, reason = time.monotonic(), ""
        while True:
            try:
                await self.append_once(record)
            except (RequestFailed, LogUnavailable) as error:
                # The time may have passed because this node has stood still, so the server gets a second attempt.
                is_hopeless = bool(reason) and time.monotonic() - started_at > TIMEOUT_SECONDS
                if reason != str(error):
                    reason = str(error)
                    logger.warning("log_append_failed partition=%d reason=%s", self.partition, reason)
                await self._connection.reset(is_hopeless=is_hopeless)
                if is_hopeless:
                    raise LogUnavailable(f"the log server does not write: {error}") from error
                await asyncio.sleep(_PAUSE_SECONDS)
            else:
                return

    async def append_once(self, record: bytes) -> None:
        """Like `append`, but raise `RequestFailed` instead of retrying. The outcome is not known then."""
        client = await self._connection.connect()
        position = self.last_position + 1
        message = self._wrap(position, record)
        try:
            await client.request(self._name, message, {"Nats-Expected-Last-Sequence": str(self.last_position)})
        except RequestFailed as error:
            if error.code not in WRONG_LAST_SEQUENCE:
                raise
            # Either an earlier attempt succeeded and its response was lost, or there is another writer.
            found = await client.read(self._name, position, 1, READ_BYTES)
            if not found:
                # The record is still in flight, or this replica lags.
                raise
            if found != [message]:
                raise AnotherWriter(f"record {position} is another writer's") from None
        self.last_position, self.last_checksum = position, frames.checksum_of(message)
        self.size += len(record)

    async def wait_for_acknowledged(self) -> None:
        """Return when `last_position` covers all that was acknowledged before. The only writer has it already."""

    async def delete_before(self, position: int) -> None:
        """Delete the records before this position.

        Raises:
            LogUnavailable: the server does not respond. They may be deleted.
        """
        try:
            client = await self._connection.connect()
            await client.request(f"$JS.API.STREAM.PURGE.{self._name}", {"seq": position})
            await self.describe(client)
        except RequestFailed as error:
            raise LogUnavailable(f"the log cannot be truncated: {error}") from error

    # The stream -------------------------------------------------------------------------------------------------------

    async def describe(self, client: LogClient) -> dict[str, Any] | None:
        """Like `describe_stream`, and note where the log begins and its size."""
        if stream := await describe_stream(client, self._name):
            self.first_position, self.size = max(stream["state"]["first_seq"], 1), stream["state"]["bytes"]
        return stream

    async def create(self, client: LogClient) -> None:
        """Create the stream, for records that follow `last_position`. Raises `RequestFailed`."""
        await client.request(f"$JS.API.STREAM.CREATE.{self._name}", self._configuration())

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

    def _wrap(self, position: int, record: bytes) -> bytes:
        return frames.wrap(position, record)

    async def _read_messages(self, position: int, limit: int = READ_RECORDS) -> list[bytes]:
        try:
            return await (await self._connection.connect()).read(self._name, position, limit, self._read_bytes)
        except RequestFailed as error:
            await self._connection.reset()
            raise LogUnavailable(f"the log cannot be read: {error}") from error
