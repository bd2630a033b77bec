"""Ships a partition's outboxes to the leaders in other cells, while this node leads that partition."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.commands.recovery import repeat_requests
from flowplane_engine.core.paging.page_rows import PagesFailed
from flowplane_engine.core.records.requests import Renumber
from flowplane_engine.node.errors import CommandFailed, NotLeader, Overloaded, Unavailable
from flowplane_engine.node.exchange.shipments import SHIPMENT_TOPIC, Shipment, ShipmentReceipt, decode_receipt, encode
from flowplane_engine.node.partitions.relay import DELIVERY_SECONDS
from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    from flowplane_engine.node.exchange.loss_watch import LossWatch
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.replica import Replica

logger = logging.getLogger(__name__)

# Outboxes are never paged. With this many requests for other cells, a partition takes no new work.
MAX_PENDING = 100_000
_MAX_REQUESTS: Final = 1000
_MAX_BYTES: Final = 1024 * 1024
_RECEIPT_SECONDS: Final = 60.0
_FIRST_PAUSE_SECONDS: Final = 0.02
_MAX_PAUSE_SECONDS: Final = 0.5
_FAILURE_PAUSE_SECONDS: Final = 5.0


@dataclass(slots=True)
class _Shipping:
    """The shipments to one receiver, for as long as the same node leads it in the same term."""

    leader: tuple[int, int]
    has_news: asyncio.Event = field(default_factory=asyncio.Event)
    task: asyncio.Task[None] = field(init=False)


class OutboxSender:
    """Keeps one shipment to each receiver in flight, so the requests of a busy partition share a shipment."""

    def __init__(self, node: Node, replica: Replica, losses: LossWatch) -> None:
        self._losses = losses
        self._cells = node.cells
        self._layout = node.layout
        self._replica = replica
        self._shipping: dict[int, _Shipping] = {}
        self._is_sending = False
        self._sent: dict[int, int] = {}
        self._confirmed = asyncio.Event()
        replica.listeners.append(self._notice_change)
        node.cells.listeners.append(self._follow_leaders)

    async def wait_for_delivery(self, receiver: int, number: int, *, waits_for_link: bool) -> bool:
        """Wait until a request has taken effect. Return false if its cell is not reached, unless `waits_for_link`."""
        while True:
            outbox = self._replica.state.outboxes.get(receiver)
            if outbox is not None and outbox.delivered >= number:
                return True
            is_reached = receiver in self._cells.leaders or self._cells.reaches(self._layout.find_cell(receiver))
            if not is_reached and not waits_for_link:
                return False
            await self._confirmed.wait()

    async def flush(self, receiver: int) -> None:
        """Return once a receiver has all requests that are on disk now. Raises `NotLeader` otherwise."""
        if not self._replica.partition.accepts_commands:
            raise NotLeader
        with suppress(TimeoutError):
            async with asyncio.timeout(DELIVERY_SECONDS):
                if await self.wait_for_delivery(receiver, self._replica.sent.get(receiver, 0), waits_for_link=False):
                    return
        raise NotLeader

    def count_pending(self) -> int:
        """Count the requests to other cells that are not known to have taken effect, if this node leads."""
        if not self._replica.partition.is_leading:
            return 0
        own = self._layout.partition_ids
        return sum(len(outbox.pending) for other, outbox in self._replica.state.outboxes.items() if other not in own)

    def _notice_change(self, replica: Replica) -> None:
        partition = replica.partition
        is_sending = partition.accepts_commands and not partition.is_frozen and replica.id <= replica.known_partitions
        earlier = self._sent
        self._sent = replica.sent
        if is_sending != self._is_sending or len(earlier) != len(replica.sent):
            self._is_sending = is_sending
            self._follow_leaders()
        if not is_sending:
            # The next leader's confirmations come through the log.
            self._wake_callers()
        elif earlier != replica.sent:
            for receiver, shipping in self._shipping.items():
                if replica.sent[receiver] != earlier.get(receiver):
                    shipping.has_news.set()
            self._limit_pending()

    def _follow_leaders(self) -> None:
        """Begin again with each new leader, because a shipment to one that hangs may never be answered."""
        leaders = {}
        if self._is_sending:
            for receiver in self._sent.keys() & self._cells.leaders.keys():
                leaders[receiver] = (self._cells.leaders[receiver], self._cells.partitions[receiver].term)
        for receiver, shipping in list(self._shipping.items()):
            if shipping.leader != leaders.get(receiver):
                self._shipping.pop(receiver).task.cancel()
        for receiver in leaders.keys() - self._shipping.keys():
            shipping = _Shipping(leaders[receiver])
            shipping.task = asyncio.create_task(self._keep_shipping(receiver, shipping))
            self._shipping[receiver] = shipping
        self._limit_pending()
        self._wake_callers()

    def _wake_callers(self) -> None:
        self._confirmed.set()
        self._confirmed.clear()

    def _limit_pending(self) -> None:
        receivers: frozenset[int] = frozenset()
        if self.count_pending() >= MAX_PENDING:
            outboxes = self._replica.state.outboxes
            others = outboxes.keys() - set(self._layout.partition_ids)
            receivers = frozenset(receiver for receiver in others if outboxes[receiver].pending)
        self._replica.partition.cells.full_outboxes = receivers

    async def _keep_shipping(self, receiver: int, shipping: _Shipping) -> None:
        """The first shipment goes out even if it is empty, so that a salvaged receiver is noticed."""
        pause = _FIRST_PAUSE_SECONDS
        while True:
            shipping.has_news.clear()
            try:
                is_last = await self._ship(receiver)
            except NotLeader, Unavailable, Overloaded, CommandFailed, PagesFailed:
                await asyncio.sleep(pause)
                pause = min(2 * pause, _MAX_PAUSE_SECONDS)
                continue
            except Exception as error:  # noqa: BLE001 - nothing else would ship this outbox
                logger.error("shipment_failed receiver=%d reason=%s", receiver, describe_failure(error))
                await asyncio.sleep(_FAILURE_PAUSE_SECONDS)
                continue
            pause = _FIRST_PAUSE_SECONDS
            if is_last:
                await shipping.has_news.wait()

    async def _ship(self, receiver: int) -> bool:
        """Ship the next requests, and return whether they were the last ones."""
        partition = self._replica.partition
        partition.check_leading()
        if not self._losses.is_trusted:
            raise NotLeader
        shipment = self._pack(receiver)
        receipt = await self._send(shipment)
        if receipt.received < shipment.after:
            # This block ends only once the state that implies these requests is on disk.
            async with partition.reading() as state:
                requests = repeat_requests(state, receiver, is_other_cell=True)
                shipment.repeated = [msgspec.Raw(encode(request)) for request in requests]
            logger.warning("requests_repeated sender=%d receiver=%d", shipment.sender, receiver)
            receipt = await self._send(shipment)
        await self._confirm(shipment, receipt)
        return shipment.is_last

    def _pack(self, receiver: int) -> Shipment:
        replica = self._replica
        outbox = replica.state.outboxes[receiver]
        shipment = Shipment(replica.id, receiver, outbox.delivered, [], is_last=True)
        size = 0
        for _, request in outbox.read(outbox.delivered, replica.sent[receiver]):
            if isinstance(request, Renumber) or size >= _MAX_BYTES or len(shipment.requests) >= _MAX_REQUESTS:
                shipment.is_last = False
                break
            content = encode(request)
            size += len(content)
            shipment.requests.append(msgspec.Raw(content))
        return shipment

    async def _send(self, shipment: Shipment) -> ShipmentReceipt:
        content = await self._cells.ask_leader(shipment.receiver, SHIPMENT_TOPIC, encode(shipment), _RECEIPT_SECONDS)
        return decode_receipt(content)

    async def _confirm(self, shipment: Shipment, receipt: ShipmentReceipt) -> None:
        partition = self._replica.partition
        partition.check_leading()
        partition.check_capacity()
        engine = partition.engine
        receiver = shipment.receiver
        outbox = engine.state.outboxes[receiver]
        if receipt.received > outbox.sent and Renumber() not in outbox.pending:
            await self._losses.report_loss(shipment.sender)
            raise NotLeader
        # Higher numbers in the receipt may be those of requests that a salvage has discarded.
        partition.execute(engine.confirm_delivery, receiver, shipment.after + len(shipment.requests))
        if outbox.pending and isinstance(outbox.pending[0], Renumber):
            logger.warning("requests_renumbered sender=%d receiver=%d", shipment.sender, receiver)
            partition.execute(engine.renumber_requests, receiver, receipt.received, receipt.format)
            await partition.wait_for_disk()
            return
        # A confirmation only frees memory, so it waits for the next batch, unless further requests follow from it.
        if engine.state.backlogs:
            partition.request_commit()
        if partition.cells.full_outboxes:
            self._limit_pending()
        self._wake_callers()
