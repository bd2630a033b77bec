"""Carries out the requests that other cells ship to a partition, and confirms them once they are on disk."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.records.requests import DeliverMessage, PartitionRequest
from flowplane_engine.core.waits.backlogs import is_stopped
from flowplane_engine.node.errors import CommandFailed, NotLeader, Overloaded, Unavailable
from flowplane_engine.node.exchange.shipments import Shipment, ShipmentReceipt

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.replica import Replica

# A sender that does not ship for this long is not waited for. It is down, or cannot write.
_CATCH_UP_SECONDS: Final = 3.0
_POLL_SECONDS: Final = 0.01

_decode_request = msgspec.msgpack.Decoder(PartitionRequest).decode


class ShipmentReceiver:
    """Receives for one partition, while this node leads it."""

    def __init__(self, node: Node, replica: Replica) -> None:
        self._cells = node.cells
        self._own_partitions = node.layout.partition_ids
        self._replica = replica
        self._is_leading = False
        self._leaders: dict[int, int] = {}
        # The senders that may have requests from the time without a link, and until when each is waited for.
        self._awaited: dict[int, float] = {}
        self._stopped: frozenset[int] = frozenset()
        replica.listeners.append(self._notice_change)
        node.cells.listeners.append(self._follow_leaders)

    def list_stopped_subscriptions(self) -> frozenset[int]:
        """Return the subscriptions of stopped trees that have got messages from other cells."""
        if self._stopped:
            self._stopped = frozenset(key for key in self._stopped if is_stopped(self._replica.state, key))
        return self._stopped

    async def wait_until_current(self) -> None:
        """Wait for the requests that have piled up during an outage, or a message could miss its subscription."""
        self._notice_change(self._replica)
        while self._awaited:
            if max(self._awaited.values()) < time.monotonic():
                self._awaited.clear()
            else:
                await asyncio.sleep(_POLL_SECONDS)

    async def receive(self, shipment: Shipment) -> ShipmentReceipt:
        """Carry out all of a shipment, or nothing if earlier requests are missing.

        Raises:
            NotLeader, Unavailable: the sender must ship it again.
        """
        partition = self._replica.partition
        sender = shipment.sender
        # While a partition is added, the receiver may not know the sender yet.
        if not partition.accepts_commands or partition.is_frozen or sender not in partition.engine.state.received:
            raise NotLeader
        try:
            received = await self._carry_out(shipment)
        except (Overloaded, CommandFailed) as error:
            raise Unavailable(str(error)) from None
        if sender in self._awaited:
            self._awaited[sender] = time.monotonic() + _CATCH_UP_SECONDS
            if shipment.is_last and received >= shipment.after:
                del self._awaited[sender]
        return ShipmentReceipt(received, partition.engine.state.format)

    async def _carry_out(self, shipment: Shipment) -> int:
        """Return the number of the sender's last request that is on disk."""
        partition = self._replica.partition
        engine = partition.engine
        state = engine.state
        sender = shipment.sender
        requests = [_decode_request(request) for request in shipment.requests]
        unfinished = range(shipment.after, shipment.after + len(requests))
        if shipment.repeated is not None and state.received[sender] < shipment.after:
            partition.check_capacity()
            partition.execute(engine.recover, sender, shipment.after, list(map(_decode_request, shipment.repeated)))
        # One batch does a limited amount of work.
        while partition.engine is engine and partition.accepts_commands:
            if state.received[sender] in unfinished:
                partition.check_capacity()
                partition.execute(engine.receive, sender, enumerate(requests, shipment.after + 1))
            if state.stopped:
                self._stopped |= {it.subscription_key for it in requests if isinstance(it, DeliverMessage)}
            received = state.received[sender]
            await partition.wait_for_disk()
            if received not in unfinished:
                return received
        raise NotLeader

    def _notice_change(self, replica: Replica) -> None:
        is_leading = replica.partition.accepts_commands
        if is_leading and not self._is_leading:
            senders = replica.received.keys() - set(self._own_partitions)
            self._awaited = dict.fromkeys(senders, time.monotonic() + _CATCH_UP_SECONDS)
        self._is_leading = is_leading

    def _follow_leaders(self) -> None:
        for sender, leader in self._cells.leaders.items():
            if leader != self._leaders.get(sender) and sender in self._replica.received:
                self._awaited[sender] = time.monotonic() + _CATCH_UP_SECONDS
        self._leaders = self._cells.leaders
