"""Compares the other partitions with the first one, and sends again what they have missed."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.commands.missed_changes import Inventory, list_missed, take_inventory
from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.node.errors import CommandFailed, NotLeader, Overloaded, Unavailable
from flowplane_engine.node.partitions.defects import find_changed_key

if TYPE_CHECKING:
    from flowplane_engine.core.records.requests import PartitionRequest
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.replica import Replica

RETRY_SECONDS: Final = 10.0
_RESPONSE_SECONDS: Final = 5.0
_TOPIC: Final = "inventory"


class MissedChanges:
    """Each leader of the first partition compares until all partitions agree, and all nodes read data format 7."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._is_leading = False
        self._task: asyncio.Task[None] | None = None
        node.cells.serve(_TOPIC, self._describe)
        for replica in node.replicas.values():
            replica.listeners.append(self._notice_change)

    async def list_keys(self) -> set[int]:
        """Return the keys of the missed changes, as `node.partitions.defects` names them."""
        found = await asyncio.gather(*map(self._compare, self._node.first_replica.state.outboxes))
        keys = {find_changed_key(request) for missed in found for request in missed or ()}
        if keys:
            self._start()
        return keys

    def _notice_change(self, replica: Replica) -> None:
        if replica.state.skipped_requests and not replica.partition.is_leading:
            # The next leader gets them again.
            replica.state.skipped_requests.clear()
        if replica.id == FIRST_PARTITION and replica.partition.is_leading != self._is_leading:
            self._is_leading = not self._is_leading
            self._start()

    def _start(self) -> None:
        if self._is_leading and (self._task is None or self._task.done()):
            self._task = asyncio.create_task(self._repeat())

    async def _repeat(self) -> None:
        while self._is_leading:
            await asyncio.sleep(RETRY_SECONDS)
            is_upgraded = self._node.find_common_format() >= OUTAGES_FORMAT
            agreements = await asyncio.gather(*map(self._send_missed, self._node.first_replica.state.outboxes))
            if is_upgraded and all(agreements):
                return

    async def _send_missed(self, receiver: int) -> bool:
        """Return whether the receiver is known to lack nothing."""
        partition = self._node.first_replica.partition
        missed = await self._compare(receiver)
        if missed and not partition.is_frozen:
            with suppress(Overloaded, CommandFailed):
                partition.check_capacity()
                partition.execute(partition.engine.send_again, receiver, missed)
                partition.request_commit()
        return missed == []

    async def _compare(self, receiver: int) -> list[PartitionRequest] | None:
        first = self._node.first_replica
        inventory = await self._fetch_inventory(receiver)
        if inventory is None or not first.partition.accepts_commands or receiver not in first.state.outboxes:
            return None
        return list_missed(first.state, receiver, inventory)

    async def _fetch_inventory(self, partition: int) -> Inventory | None:
        if partition in self._node.replicas:
            return take_inventory(self._node.replicas[partition].state)
        cells = self._node.cells
        report = cells.reports.get(cells.leaders.get(partition, -1))
        if report is None or report.max_format < OUTAGES_FORMAT:
            return None
        try:
            content = await cells.ask_leader(partition, _TOPIC, msgspec.msgpack.encode(partition), _RESPONSE_SECONDS)
        except NotLeader, Unavailable:
            return None
        return msgspec.msgpack.decode(content, type=Inventory)

    async def _describe(self, content: bytes) -> bytes:
        replica = self._node.replicas[msgspec.msgpack.decode(content, type=int)]
        return msgspec.msgpack.encode(take_inventory(replica.state))
