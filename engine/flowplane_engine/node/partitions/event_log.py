"""The event log: a stream that any node appends outside events to, and that each view reads.

Appends are unconditional, because the order of the records does not matter and a view stores each event once. The log
is only a buffer: the views' files and the backups keep the events.
"""

from __future__ import annotations

import asyncio
import secrets
import time
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.event_log import EVENT_STREAM, SPARE_BYTES_FOR_EVENTS, Appended
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.heads import Head, create_stream, read_head
from flowplane_engine.storage.log.holes import read_consecutive
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.refused_clients import REFUSED_CLIENTS
from flowplane_engine.support.times import DAY
from flowplane_shared.client_limits import ClientLimit

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Sequence

    from flowplane_engine.node.partitions.node import Node

# The newest records stay, so that the next backup can continue its chain, and a node that was down needs no copy.
KEPT_BYTES: Final = 16 * 1024 * 1024
_KEPT_MS: Final = 7 * DAY
MAX_BYTES: Final = 512 * 1024 * 1024
# Beyond this share of the limit, the log is truncated without waiting for the archive or a slow standby view.
_HELD_SHARE: Final = 0.75
# This outlasts most elections of the log servers.
_APPEND_SECONDS: Final = 8.0
_PAUSE_SECONDS: Final = 0.1
_HEARING_SECONDS: Final = 1.0
_READ_ATTEMPTS: Final = 20
_READ_RECORDS: Final = 1000
_READ_BYTES: Final = 256 * 1024
# Within this time the server takes a repeated append for the first one, which keeps the counts exact.
_DUPLICATE_NANOSECONDS: Final = 15 * 10**9


class EventLog:
    """Appends to the event log, reads it and truncates it. The stream is created for the first event.

    Attributes:
        head: the extent of the stream as this node last saw it; None until the node has seen it.
        archived_position: the last record that is known to be in the backup store.
        purged_position: the records up to this one may have erased data, and are deleted as soon as nothing needs them.
        on_change: is called when the log has grown.
    """

    def __init__(self, node: Node, *, waits_for_archive: bool) -> None:
        self.head: Head | None = None
        self.archived_position = 0
        self.purged_position = 0
        self.on_change: Callable[[], None] = lambda: None
        self._node = node
        self._waits_for_archive = waits_for_archive

    @property
    def last_position(self) -> int:
        """The last record that this node knows of."""
        if self.head:
            return self.head.last
        return 0

    async def refresh(self) -> Head:
        """Read `head` from the log servers. Raises `RequestFailed`."""
        before = self.head
        head = await read_head(await self._node.connect_for_view(), EVENT_STREAM)
        # An append may have overtaken the answer.
        if self.head and self.head is not before and self.head.last > head.last:
            head = head._replace(id=self.head.id, last=self.head.last)
        self.head = head
        if head != before:
            self.on_change()
        return head

    async def append(self, record: bytes) -> Appended:
        """Return once a majority has a record on disk. Raises `Refused`."""
        self._node.idling.note_work()
        self._check_disk_space()
        headers = {"Nats-Msg-Id": secrets.token_hex(8)}
        deadline = time.monotonic() + _APPEND_SECONDS
        known = self.head
        while time.monotonic() < deadline:
            self._check_freeze()
            try:
                client = await self._node.connect_for_view(writes=True)
                if known and known.id:
                    head = known
                else:
                    head = await self._open()
                position = (await client.request(EVENT_STREAM, record, headers))["seq"]
            except RequestFailed:
                known = None
                await asyncio.sleep(_PAUSE_SECONDS)
                continue
            if self.head and self.head.id == head.id:
                head = self.head
            self.head = head._replace(last=max(head.last, position), size=head.size + len(record))
            self.on_change()
            # The other nodes do not wait for a node that was cut off, so the move's backup may lack this record.
            heard_by = time.monotonic() + _HEARING_SECONDS
            while self._node.may_lack_news and time.monotonic() < heard_by:
                await asyncio.sleep(_PAUSE_SECONDS)
            self._check_freeze()
            return Appended(head.id, position, record)
        raise Refused("The log servers cannot store events now.", HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE")

    async def read(self, after: int, through: int) -> AsyncIterator[tuple[int, bytes]]:
        """Yield the records that are still there of this range, with their positions. Raises `RequestFailed`."""
        while after < through:
            read = partial(self._read_some, after + 1, min(through - after, _READ_RECORDS))
            records = await read_consecutive(read, after + 1)
            for position, record in records:
                if position <= through:
                    yield position, record
            after = records[-1][0]

    async def truncate(self, stored_positions: Sequence[int]) -> None:
        """Delete old records, given how far each running view has stored the log. Raises `RequestFailed`."""
        head = self.head or Head()
        majority = self._node.layout.majority
        if not head.size or len(stored_positions) < majority:
            return
        archived = self.archived_position if self._waits_for_archive else head.last
        unneeded = min(*stored_positions, archived)
        if head.size > _HELD_SHARE * self._max_bytes:
            unneeded = sorted(stored_positions)[-majority]
        elif read_wall_ms() - head.first_at < _KEPT_MS:
            surplus = head.last - (head.last - head.first + 1) * KEPT_BYTES // head.size
            unneeded = min(unneeded, max(surplus, self.purged_position))
        if unneeded >= head.first:
            client = await self._node.connect_for_view()
            await client.request(f"$JS.API.STREAM.PURGE.{EVENT_STREAM}", {"seq": unneeded + 1})
            await self.refresh()

    @property
    def _max_bytes(self) -> int:
        # Archiving needs disk space for two copies.
        available_bytes = self._node.capacity.disk.spare_bytes
        if self.head:
            available_bytes += self.head.size
        return min(MAX_BYTES, available_bytes // 4)

    def _check_freeze(self) -> None:
        if self._node.is_held:
            raise Refused("The cluster is moving.", HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE")

    def _check_disk_space(self) -> None:
        if self._node.capacity.disk.spare_bytes < SPARE_BYTES_FOR_EVENTS:
            detail = (
                "The cluster's disk is too full for events, "
                "and the remaining space is kept for instances. Wait, or enlarge the disk."
            )
            raise Refused(detail, HTTPStatus.INSUFFICIENT_STORAGE, "NO_SPACE")
        if self.head and self.head.size > self._max_bytes:
            raise refuse_flood()

    async def _open(self) -> Head:
        if (head := await self.refresh()).id:
            return head
        settings = {"subjects": [EVENT_STREAM], "allow_direct": True, "duplicate_window": _DUPLICATE_NANOSECONDS}
        client = await self._node.connect_for_view(writes=True)
        return await create_stream(client, EVENT_STREAM, self._node.layout.replicas, **settings)

    async def _read_some(self, position: int, limit: int) -> list[tuple[int, bytes]]:
        """Read records from a position on. This retries, because the replica that answers may lag."""
        for _ in range(_READ_ATTEMPTS):
            with suppress(RequestFailed):
                client = await self._node.connect_for_view()
                if records := await client.read_numbered(EVENT_STREAM, position, limit, _READ_BYTES):
                    return records
            await asyncio.sleep(_PAUSE_SECONDS)
        raise RequestFailed(f"no log server returns record {position} of the events")


def refuse_flood() -> Refused:
    """Report the limit, and return the refusal for a sender who should wait a second."""
    REFUSED_CLIENTS.note(ClientLimit.QUEUES)
    detail = "Events arrive faster than the cluster stores them."
    return Refused(detail, HTTPStatus.TOO_MANY_REQUESTS, "RESOURCE_EXHAUSTED")
