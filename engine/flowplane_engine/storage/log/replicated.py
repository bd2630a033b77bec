"""A log with a replica on each of a cluster's log servers. One node writes it, and all nodes read it as it grows.

JetStream has known defects that can lose acknowledged records, and another node might then append different
ones at their positions. So each message ends with the checksum of the record before it, and a node notices both.

Design: docs/design/log.md#replicas
"""

from __future__ import annotations

import asyncio
import struct
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.storage.log import frames
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.errors import LogUnavailable, RecordsLost
from flowplane_engine.storage.log.followers import FollowerWatch
from flowplane_engine.storage.log.stream import READ_RECORDS, STREAM_NOT_FOUND, Log

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.storage.log.last_record import LastRecord
    from flowplane_engine.storage.log.stream import Connection

_PREVIOUS_CHECKSUM: Final = struct.Struct("<I")
# Any replica may answer a read, including one that lags.
_READ_ATTEMPTS: Final = 20
_READ_PAUSE_SECONDS: Final = 0.05
# A server answers no ping while it reads. After long reads on a busy machine, nodes would reconnect and ask again.
_READ_BYTES: Final = 256 * 1024


class ReplicatedLog(Log):
    """A partition's log in a cluster. `last_position` is how far this node has read or written it.

    Attributes:
        committed_subject: where the log servers publish each message once a majority has it on disk.
        end: the last position that the servers have reported; None if they have no such log, or were not asked yet.
        current_servers: the names of the servers whose replicas were up to date then.
        missing_servers: those that were silent or far behind. Under load a server is often in neither set.
        is_appending: other nodes may see the next record before this one learns that it was written.
        on_use: called before each append, and when a read has to wait for a record.
    """

    def __init__(self, connection: Connection, partition: int, last_record: LastRecord, replicas: int) -> None:
        super().__init__(connection, partition, 0)
        self.committed_subject = f"committed.{partition}"
        self.end: int | None = None
        self.current_servers: set[str] = set()
        self.missing_servers: set[str] = set()
        self.is_appending = False
        self.on_use: Callable[[], None] = lambda: None
        self._last_record = last_record
        self._replicas = replicas
        self._leader = ""
        self._followers = FollowerWatch()
        self._confirmed_end = 0
        self._read_bytes = _READ_BYTES

    @property
    def known_position(self) -> int:
        """The last position at which this node has ever seen a record."""
        return max(self.last_position, self._last_record.position)

    @property
    def was_read(self) -> bool:
        """Whether this node has ever seen a record of this log. A restored snapshot does not count."""
        return bool(self._last_record.position)

    def continue_after(self, position: int) -> None:
        """Read on from a snapshot's position."""
        known = self._last_record
        self.last_position, self.last_checksum = position, known.checksum if position == known.position else 0

    async def refresh(self) -> None:
        """Ask the servers where the log begins and ends. Raises `LogUnavailable`."""
        try:
            stream = await self.describe(await self._connection.connect())
        except RequestFailed as error:
            raise LogUnavailable(f"the log servers do not serve the log: {error}") from error
        if stream is None:
            self.end, self.current_servers = None, set()
            return
        group = stream.get("cluster", {})
        # Without a leader, any server may answer, from a replica that lags.
        if not group.get("leader"):
            raise LogUnavailable("the log servers have no leader")
        self.end = stream["state"]["last_seq"]
        self._leader = group["leader"]
        self.current_servers = list_current_servers(stream)
        self.missing_servers = self._followers.find_missing(group.get("replicas", ()), time.monotonic())

    async def confirm_end(self, leader: str) -> None:
        """Take the end from the server that a majority have just named as their leader. Raises `LogUnavailable`."""
        await self.refresh()
        if self.end is None or self._leader != leader:
            raise LogUnavailable("the log servers are changing their leader")
        self._confirmed_end = self.end

    async def find_end(self) -> int:
        """Return a position that covers every acknowledged record. Raises `LogUnavailable`."""
        await self.refresh()
        return max(self.end or 0, self.last_position, self._confirmed_end)

    async def wait_for_acknowledged(self) -> None:
        """See `Log`. This writes nothing, and waits for as long as the log servers cannot tell."""
        end = None
        while end is None:
            try:
                end = await self.find_end()
            except LogUnavailable:
                await asyncio.sleep(_READ_PAUSE_SECONDS)
        while self.last_position < end:
            self.on_use()
            await asyncio.sleep(_READ_PAUSE_SECONDS / 10)

    async def append(self, record: bytes) -> None:
        """See `Log`."""
        self.on_use()
        # A record that waits for the end of a pause is not on its way yet.
        await self.may_append.wait()
        self.is_appending = True
        try:
            await super().append(record)
        finally:
            self.is_appending = False

    async def start(self, *, replaces: bool = False) -> None:
        """Create the log, for records that follow `last_position`. Raises `LogUnavailable`."""
        try:
            client = await self._connection.connect()
            if replaces:
                try:
                    await client.request(f"$JS.API.STREAM.DELETE.{self._name}", b"")
                except RequestFailed as error:
                    if error.code != STREAM_NOT_FOUND:
                        raise
            await self.create(client)
        except RequestFailed as error:
            raise LogUnavailable(f"the log cannot be created: {error}") from error

    async def read_next(self) -> list[bytes]:
        """Return the messages after `last_position` that one replica has. Raises `LogUnavailable`."""
        return await super()._read_messages(self.last_position + 1)

    def accept(self, message: bytes) -> bytes | None:
        """Return the record in a message if it is the next one, and move on to its position.

        Raises:
            RecordsLost: the log has other records than those that this node has seen.
        """
        found = frames.unwrap(message)
        if found is None or found[0] != self.last_position + 1:
            return None
        (position, record), checksum, known = found, frames.checksum_of(message), self._last_record
        (previous,) = _PREVIOUS_CHECKSUM.unpack_from(message, len(message) - _PREVIOUS_CHECKSUM.size)
        if _differ(previous, self.last_checksum) or (position == known.position and _differ(checksum, known.checksum)):
            raise RecordsLost(f"record {self.known_position} was replaced")
        self.last_position, self.last_checksum = position, checksum
        return record

    async def reaches_last_record(self) -> bool:
        """Return whether the log is as long as this node has seen it. Raises `LogUnavailable`."""
        # Before asking: records that arrive meanwhile are not in the answer.
        known_position = self.known_position
        await self.refresh()
        return self.end is not None and self.end >= known_position

    async def has_last_record(self) -> bool:
        """Return whether the log still has this node's last record, or was truncated after it.

        Raises:
            LogUnavailable: the servers cannot tell now.
        """
        position, checksum = self._last_record.position, self._last_record.checksum
        if not await self.reaches_last_record():
            return False
        if position < self.first_position or not checksum:
            return True
        messages = await self._read_messages(position, 1)
        if not messages or (found := frames.unwrap(messages[0])) is None or found[0] != position:
            raise LogUnavailable(f"record {position} cannot be read")
        return frames.checksum_of(messages[0]) == checksum

    def _configuration(self) -> dict[str, Any]:
        republish = {"src": self._name, "dest": self.committed_subject}
        return {**super()._configuration(), "num_replicas": self._replicas, "republish": republish}

    def _wrap(self, position: int, record: bytes) -> bytes:
        return frames.wrap(position, record) + _PREVIOUS_CHECKSUM.pack(self.last_checksum)

    async def _read_messages(self, position: int, limit: int = READ_RECORDS) -> list[bytes]:
        for _ in range(_READ_ATTEMPTS):
            with suppress(LogUnavailable):
                if messages := await super()._read_messages(position, limit):
                    return messages
            await asyncio.sleep(_READ_PAUSE_SECONDS)
        raise LogUnavailable(f"no log server returns record {position}")


def list_current_servers(stream: dict[str, Any]) -> set[str]:
    """Return the servers that are up to date according to a stream's description. Without a leader, none is."""
    group = stream.get("cluster", {})
    if not group.get("leader"):
        return set()
    return {group["leader"], *(it["name"] for it in group.get("replicas", ()) if it["current"])}


def _differ(checksum: int, other: int) -> bool:
    """Compare two checksums, where 0 is one that is not known."""
    return bool(checksum and other) and checksum != other
