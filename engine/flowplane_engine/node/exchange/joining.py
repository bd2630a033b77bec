"""Makes a node a member of a cluster with several cells."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from flowplane_engine.node.cells.links import ask_for_reports, keep_links
from flowplane_engine.node.cells.other_cells import LOST_LINK_TOPIC
from flowplane_engine.node.cluster.identity import make_link_identity
from flowplane_engine.node.errors import NotLeader
from flowplane_engine.node.exchange.job_offers import JobOffers
from flowplane_engine.node.exchange.loss_watch import LossWatch
from flowplane_engine.node.exchange.outages import watch_outages
from flowplane_engine.node.exchange.receiving import ShipmentReceiver
from flowplane_engine.node.exchange.reporting import CellReporter
from flowplane_engine.node.exchange.sending import OutboxSender
from flowplane_engine.node.exchange.shipments import FLUSH_TOPIC, SHIPMENT_TOPIC, decode_flush, decode_shipment, encode
from flowplane_engine.node.partitions.defects import DEFERRED_FACT, list_own_deferred
from flowplane_engine.support.tasks import cancel_all

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.settings import CellSettings
    from flowplane_engine.storage.known_states import KnownStates
    from flowplane_engine.storage.versions import Origin


class CellExchange:
    """Connects a node's partitions with those of the other cells."""

    def __init__(self, node: Node, settings: CellSettings, origin: Origin, known: KnownStates) -> None:
        self._node = node
        self._losses = LossWatch(node, known)
        self._links = settings.links
        self._identity_file = make_link_identity(settings.secret, node.layout, origin)
        self._receivers = {replica.id: ShipmentReceiver(node, replica) for replica in node.replicas.values()}
        # The reporter listens before the others, so that a new leader is known before its shipments and offers.
        CellReporter(node, self._receivers)
        JobOffers(node)
        watch_outages(node)
        assert node.relay is not None
        self._senders = {replica.id: OutboxSender(node, replica, self._losses) for replica in node.replicas.values()}
        node.relay.senders = self._senders
        node.relay.receivers = self._receivers
        node.cells.share(DEFERRED_FACT, lambda: encode(sorted(list_own_deferred(node))))
        node.cells.serve(SHIPMENT_TOPIC, self._receive)
        node.cells.serve(FLUSH_TOPIC, self._flush)
        node.cells.serve(LOST_LINK_TOPIC, self._wake)

    async def run(self) -> None:
        """Keep the links until this is cancelled. Raises `CannotRun`."""
        layout = self._node.layout
        own = self._links[self._node.cells.own_id]
        earlier = self._links[: layout.first_node]
        others = (*earlier, *self._links[layout.first_node + layout.replicas :])
        tasks = [
            asyncio.create_task(keep_links(self._node.cells, own.for_listening, earlier, self._identity_file)),
            asyncio.create_task(self._losses.run(partial(ask_for_reports, others, self._identity_file))),
        ]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            done.pop().result()
        finally:
            linking, watching = tasks
            # The links are cancelled only once, because they still send their last responses.
            linking.cancel()
            await cancel_all([watching])
            await asyncio.wait([linking])

    async def _receive(self, content: bytes) -> bytes:
        shipment = decode_shipment(content)
        receiver = self._receivers[shipment.receiver]
        # A node of release 1.8.0 remembers no states, so only its shipments can reveal a loss.
        if receiver.reveals_loss(shipment):
            await self._losses.report_loss(shipment.receiver)
        if not self._losses.is_trusted:
            raise NotLeader
        state = self._node.replicas[shipment.receiver].state
        had_failures = bool(state.deferred_requests or state.skipped_requests)
        receipt = await receiver.receive(shipment)
        if had_failures or state.deferred_requests or state.skipped_requests:
            # The sender must know what has failed before it answers its client.
            self._node.cells.announce()
        return encode(receipt)

    async def _flush(self, content: bytes) -> bytes:
        sender, receiver = decode_flush(content)
        await self._senders[sender].flush(receiver)
        return b""

    async def _wake(self, _: bytes) -> bytes:
        """An idle node would take seconds longer to find that a node of its own cell has died."""
        self._node.idling.note_work()
        return b""
