"""Carries out the requests that other cells ship to a partition, and confirms them once they are on disk."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.partitioning import FIRST_PARTITION, PARTITION_SHIFT, partition_of_key
from flowplane_engine.core.records.requests import DeliverMessage, PartitionRequest
from flowplane_engine.core.waits.backlogs import is_stopped
from flowplane_engine.core.waits.kept_arrivals import has_full_receiver
from flowplane_engine.node.errors import CommandFailed, NotLeader, Overloaded, Unavailable
from flowplane_engine.node.exchange.shipments import FLUSH_TOPIC, Shipment, ShipmentReceipt, encode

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
        # The senders that may have requests from a time without a link, and until when messages wait for each.
        self._behind: set[int] = set()
        self._awaited: dict[int, float] = {}
        self._stopped: frozenset[int] = frozenset()
        self._facts = replica.partition.cells
        self._facts.has_other_cells = True
        self._facts.lacks_subscriptions = True
        replica.listeners.append(self._notice_change)
        node.cells.listeners.append(self._follow_leaders)

    def list_stopped_subscriptions(self) -> frozenset[int]:
        """Return the subscriptions of stopped trees that have got messages from other cells."""
        if self._stopped:
            self._stopped = frozenset(key for key in self._stopped if is_stopped(self._replica.state, key))
        return self._stopped

    def is_current(self) -> bool:
        """Return whether `wait_until_current` would return at once."""
        self._notice_change(self._replica)
        return not self._awaited

    async def wait_until_current(self) -> None:
        """Wait for the requests that have piled up during an outage, or a message could miss its subscription."""
        self._notice_change(self._replica)
        while self._awaited:
            if max(self._awaited.values()) < time.monotonic():
                self._awaited.clear()
            else:
                await asyncio.sleep(_POLL_SECONDS)

    async def fetch_requests(self) -> list[int]:
        """Get all that the other cells have on disk for this partition. Return the partitions that did not deliver."""
        senders = sorted(self._replica.received.keys() - set(self._own_partitions))
        deliveries = await asyncio.gather(*map(self._fetch_from, senders))
        return [sender for sender, has_delivered in zip(senders, deliveries, strict=True) if not has_delivered]

    async def _fetch_from(self, sender: int) -> bool:
        try:
            await self._cells.ask_leader(sender, FLUSH_TOPIC, encode((sender, self._replica.id)), _CATCH_UP_SECONDS)
        except NotLeader, Unavailable:
            return False
        return True

    def reveals_loss(self, shipment: Shipment) -> bool:
        """Return whether this partition is empty, although the first one has had its confirmations.

        A salvage skips keys, so a partition whose loss a person has accepted does not count as empty.
        """
        replica = self._replica
        state = replica.state
        if shipment.sender != FIRST_PARTITION or not shipment.after or not replica.partition.accepts_commands:
            return False
        return not state.received.get(FIRST_PARTITION) and state.last_key == replica.id << PARTITION_SHIFT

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
        # The link may have ended meanwhile.
        if sender in self._behind and sender in self._leaders:
            self._awaited[sender] = time.monotonic() + _CATCH_UP_SECONDS
            if shipment.is_last and received >= shipment.after:
                del self._awaited[sender]
                self._behind.remove(sender)
                self._notice_change(self._replica)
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
        while True:
            await partition.take_turn(("requests", sender, state.partition))
            if partition.engine is not engine or not partition.accepts_commands:
                break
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
            self._behind = replica.received.keys() - set(self._own_partitions)
            self._awaited = dict.fromkeys(self._behind, time.monotonic() + _CATCH_UP_SECONDS)
        self._is_leading = is_leading
        if not is_leading or self._behind:
            # A new leader expires messages before its first batch, so a follower must be prepared.
            self._facts.lacks_subscriptions = True
        elif self._facts.lacks_subscriptions and not self._has_remote_backlogs():
            self._facts.lacks_subscriptions = False
            replica.partition.request_commit()

    def _has_remote_backlogs(self) -> bool:
        """Return whether a subscription of another cell is still getting its messages in portions."""
        state = self._replica.state
        moving = {key for key, backlog in state.backlogs.items() if not has_full_receiver(state, backlog)}
        moving -= self._facts.reported.stopped_subscriptions
        return any(partition_of_key(key) not in self._own_partitions for key in moving)

    def _follow_leaders(self) -> None:
        leaders = self._cells.leaders
        for sender in self._replica.received:
            if leaders.get(sender) != self._leaders.get(sender):
                self._behind.add(sender)
                self._facts.lacks_subscriptions = True
                if sender in leaders:
                    self._awaited[sender] = time.monotonic() + _CATCH_UP_SECONDS
        self._leaders = leaders
