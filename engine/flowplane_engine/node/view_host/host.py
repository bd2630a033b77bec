"""Passes requests on to the active view, on this node or another, and outside events to the event log."""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.node.view_host.event_intake import SEND_AGAIN, EventIntake
from flowplane_engine.node.view_host.growth_hold import GrowthHold
from flowplane_engine.node.view_host.view_child import RESPONSE_SECONDS
from flowplane_engine.node.view_host.view_keeper import TICK_SECONDS, ViewKeeper
from flowplane_engine.node.view_host.worker_presence import WorkerPresence
from flowplane_engine.protocol import messages
from flowplane_engine.protocol.connectors import NO_WEBHOOK, InboundResponse, is_run_by_cluster
from flowplane_engine.protocol.earlier_releases import read_any_response
from flowplane_engine.protocol.event_log import Appended, Counted
from flowplane_engine.protocol.history import ReadCheckpoint
from flowplane_engine.protocol.messages import MAX_READ_SECONDS, ClientRequest, InboundRequest, Presence, Response
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.roles import Fitness
from flowplane_engine.protocol.sender_keys import KeyDigests, ReadSenderKeys
from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.support.channel import ChannelClosed
from flowplane_engine.support.tasks import BackgroundTasks
from flowplane_engine.support.timeouts import timeout_unless

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.gateway.access.audiences import Audiences
    from flowplane_engine.node.partitions.event_log import EventLog
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.view_host.cell_relay import CellRelay
    from flowplane_engine.node.view_host.view_election import Election

_MAX_CHANGES: Final = 32
# The view shares its time fairly among the searches that it has, whereas those beyond this wait in one line.
_MAX_SEARCHES: Final = 512
# The first cell has the webhooks and the sender keys.
_SENDERS_TOPIC: Final = "senders"
# A timeout is an OSError.
_NO_RESPONSE: Final = (NotLeader, Unavailable, ChannelClosed, OSError)
_VIEW_START_SECONDS: Final = 45.0
_VIEW_START_POLL_SECONDS: Final = 0.02
_read_counted = msgspec.msgpack.Decoder(Counted).decode


class ViewHost:
    """The cluster's view, as this node's clients see it.

    Attributes:
        intercept: sees each client's request first, and may answer it.
        on_workers: is told regularly which workers have asked for jobs.
        open_calls: how many requests wait for this node's own view.
    """

    def __init__(
        self, node: Node, keeper: ViewKeeper, events: EventLog, *, has_view: bool, audiences: Audiences
    ) -> None:
        self.presence = WorkerPresence()
        self.intercept: Callable[[ClientRequest], Response | None] = lambda _: None
        self.on_workers: Callable[[list[tuple[str, str]]], None] = lambda _: None
        self.open_calls = 0
        self._starts_until = 0.0
        self._node = node
        self._keeper = keeper
        self._has_view = has_view
        self.audiences = audiences
        self._changes = 0
        self._searches = asyncio.Semaphore(_MAX_SEARCHES)
        self._page_reads = asyncio.Semaphore(_MAX_SEARCHES)
        self._intake = EventIntake(events.append, self._count_events)
        self._growth = GrowthHold(node, keeper, has_view=has_view)
        node.cells.serve(_SENDERS_TOPIC, self._serve_sender)
        if not has_view:
            node.tracing.follow(None)
        if keeper.is_here:
            node.serve_view = self._serve_peer
        self._relay: CellRelay | None = None
        if has_view and node.layout.cells > 1:
            # Import lazily to save memory in a cluster of one cell.
            from flowplane_engine.node.view_host import cell_relay  # noqa: PLC0415

            self._relay = cell_relay.CellRelay(node, keeper.child.map_cells, self._answer, self._read_attention)
        keeper.child.ask_cell = self._ask_for_view

    def describe(self) -> dict[str, Any]:
        """Return the view's part of the node's status."""
        election = self._keeper.look_around()
        child = self._keeper.child
        active = election.active if self._has_view else None
        losses = None
        # Only the active view counts, because clients read its history.
        if child.is_active:
            losses = msgspec.to_builtins(child.stored.losses)
        return {
            "view": self._keeper.state,
            "view_node": None if active is None else self._node.layout.first_node + active,
            "unviewed_records": child.unviewed_records if child.is_running else 0,
            "attention": self._read_attention(),
            "history_losses": losses,
            **self._growth.describe(),
        }

    async def request(self, call: ClientRequest) -> Response:
        """Return the view's answer. Raises `Refused`."""
        if not self._has_view:
            raise Refused(messages.NO_VIEW, HTTPStatus.NOT_IMPLEMENTED)
        call.token_version = self.audiences.current_version
        call.revoked_below_version = self.audiences.revoked_below_version
        if response := self.intercept(call):
            return response
        if self._relay is not None:
            return await self._relay.ask(call, _choose_patience(call, 2 * RESPONSE_SECONDS) + 1)
        try:
            return await self._answer(call)
        except _NO_RESPONSE:
            if call.brings_events:
                advice = SEND_AGAIN
            elif call.method == "GET":
                advice = "Try again soon."
            else:
                advice = "Check later whether the history received this request."
            detail = f"The history is starting or temporarily unavailable. The engine is not affected. {advice}"
            raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, title="UNAVAILABLE") from None

    def runs_connector(self, connector_type: str) -> bool:
        """Return whether the cluster runs the connector of this type, as far as this node has heard."""
        election = self._keeper.look_around()
        if not self._has_view or election.has_earlier_view:
            return False
        active = None if election.active is None else election.views[election.active]
        if active is not None and active.runs_connectors is not None:
            return is_run_by_cluster(connector_type, is_enabled=active.runs_connectors, runs_agents=active.runs_agents)
        default = self._keeper.child.connector_default
        return is_run_by_cluster(connector_type, is_enabled=default.is_on, runs_agents=default.runs_agents)

    async def ask_webhook(self, request: InboundRequest) -> InboundResponse:
        """Return the answer for a webhook's caller, who must not start the view of an unused cluster."""
        first = self._node.first_replica
        try:
            if self._node.layout.cell != FIRST_CELL:
                return msgspec.msgpack.decode(await self._ask_first_cell(request), type=InboundResponse)
            if not first.state.processes:
                await asyncio.wait_for(first.log.wait_for_acknowledged(), RESPONSE_SECONDS)
            is_unused = self._node.is_ready and not any(state.processes for state in self._node.list_states())
            # A deleted version may still have instances in another cell.
            is_unused &= self._node.layout.cells == 1 or not first.state.catalogue.deleted
            if is_unused or not self._has_view or self._keeper.look_around().has_earlier_view:
                return InboundResponse(HTTPStatus.NOT_FOUND, detail=NO_WEBHOOK)
            await self._wait_for_own_view()
            return msgspec.msgpack.decode(await self._ask_active(request), type=InboundResponse)
        except _NO_RESPONSE:
            detail = "The cluster has not confirmed this request, which may have taken effect."
            return InboundResponse(HTTPStatus.SERVICE_UNAVAILABLE, detail=detail)

    def expect_start(self) -> None:
        """Give the view extra time after a doze or a sleep, because the sender that has ended it may never retry."""
        self._starts_until = time.monotonic() + _VIEW_START_SECONDS

    async def _wait_for_own_view(self) -> None:
        child = self._keeper.child
        self._node.idling.note_work()
        while time.monotonic() < self._starts_until and not (child.is_running and child.stored != messages.Stored()):
            self._keeper.wake()
            await asyncio.sleep(_VIEW_START_POLL_SECONDS)

    async def read_sender_keys(self) -> KeyDigests | None:
        """Return the digests of the sender keys, or None if no view can tell.

        An unauthenticated caller must not start the view of an unused cluster.
        """
        request = ReadSenderKeys(self.audiences.revoked_below_version)
        if self._node.layout.cell != FIRST_CELL:
            with suppress(*_NO_RESPONSE):
                return msgspec.msgpack.decode(await self._ask_first_cell(request), type=KeyDigests)
            return None
        election = self._keeper.look_around()
        is_idle = [not view.is_needed and view.fitness == Fitness.CURRENT for view in election.views.values()]
        if not self._has_view or (election.active in election.views and all(is_idle)):
            return KeyDigests()
        await self._wait_for_own_view()
        with suppress(*_NO_RESPONSE):
            if not election.has_earlier_view and any(view.is_needed for view in election.views.values()):
                return msgspec.msgpack.decode(await self._ask_active(request), type=KeyDigests)
        return None

    async def run(self) -> None:
        """Keep the view running and informed, until this is cancelled."""
        if self._has_view:
            await asyncio.gather(self._report_presence(), self._keeper.run(), self._growth.run())

    def _read_attention(self) -> int | None:
        if self._relay is not None and self._node.layout.cell != FIRST_CELL:
            return self._relay.first_cells_attention
        election = self._keeper.look_around()
        if self._has_view and election.active in election.views:
            return election.views[election.active].attention
        return None

    async def _ask_for_view(self, asked: messages.AskCell) -> Response:
        try:
            if self._relay is not None:
                return await self._relay.ask(asked.request, asked.seconds)
            return await self.request(asked.request)
        except Refused as refusal:
            return Response.of_refusal(refusal)

    async def _answer(self, call: ClientRequest) -> Response:
        if call.cell:
            # The request behind this one has a place already. Two full cells would otherwise wait for each other.
            return messages.read_response(await self._ask_active(call))
        if call.rest_route or _is_read(call):
            # An application's bursts wait in a queue of their own, so that they do not block the console.
            places = self._searches if call.rest_route else self._page_reads
            async with asyncio.timeout(_choose_patience(call, 2 * RESPONSE_SECONDS)), places:
                return read_any_response(call, await self._ask_active(call))
        if call.brings_events:
            if self._node.layout.is_cluster:
                election = await self._wait_for_generation()
            else:
                election = None
            # Without a generation, the view is that of an earlier release, which does not read the event log.
            if election is None or election.generation:
                # A rollback would lose what only the event log has.
                needs_view = election is not None and election.is_mixed
                return await self._intake.receive(call, self._node.clock.read_ms(), needs_view=needs_view)
        if self._changes >= _MAX_CHANGES and not call.brings_events:
            raise Unavailable("The history is busy.")
        self._changes += 1
        try:
            return read_any_response(call, await self._ask_active(call))
        finally:
            self._changes -= 1

    async def _ask_first_cell(self, request: InboundRequest | ReadSenderKeys) -> bytes:
        return await self._node.cells.ask_cell(
            FIRST_CELL, _SENDERS_TOPIC, messages.encode(request), RESPONSE_SECONDS + 2
        )

    async def _serve_sender(self, content: bytes) -> bytes:
        if isinstance(request := messages.read_request(content), InboundRequest):
            return messages.encode(await self.ask_webhook(request))
        if (keys := await self.read_sender_keys()) is None:
            raise Unavailable("No history can tell the sender keys.")
        return messages.encode(keys)

    async def _wait_for_generation(self) -> Election:
        async with asyncio.timeout(RESPONSE_SECONDS):
            while True:
                election = self._keeper.look_around()
                if election.generation or election.has_earlier_view:
                    return election
                await asyncio.sleep(TICK_SECONDS)

    async def _count_events(self, appended: Appended) -> Counted | None:
        with suppress(*_NO_RESPONSE):
            return _read_counted(await self._ask_active(appended))
        return None

    async def _ask_active(self, request: ClientRequest | InboundRequest | Appended | ReadSenderKeys) -> bytes:
        """Ask the active view, after waiting for its election if needed. A read is repeated if that view fails."""
        # The views also ask each other regularly without any client, which would keep every cell from idling.
        is_between_views = isinstance(request, ClientRequest) and request.cell and not request.merged_at
        if not is_between_views:
            self._node.idling.note_work()
        deadline = time.monotonic() + RESPONSE_SECONDS
        while time.monotonic() < deadline:
            active: int | None = self._node.layout.node_id
            if not self._keeper.child.is_active:
                active = self._keeper.look_around().active
            if active is not None:
                try:
                    return await self._ask(active, request)
                except NotLeader:
                    pass
                except _NO_RESPONSE:
                    is_read = _is_read(request) or isinstance(request, ReadSenderKeys)
                    if not is_read or self._keeper.look_around().active == active:
                        raise
            await asyncio.sleep(TICK_SECONDS)
        raise Unavailable("No history is active.")

    async def _ask(
        self, node_id: int, request: ClientRequest | InboundRequest | Presence | Appended | ReadSenderKeys
    ) -> bytes:
        seconds = _choose_patience(request, RESPONSE_SECONDS)
        if node_id == self._node.layout.node_id:
            if isinstance(request, Presence):
                self.presence.note_reported(request.workers)
            self._keeper.wake()
            self.open_calls += 1
            try:
                async with asyncio.timeout(seconds), timeout_unless(self._is_view_working, RESPONSE_SECONDS):
                    return await self._keeper.child.call(request, time.monotonic() + RESPONSE_SECONDS - 1)
            finally:
                self.open_calls -= 1
        if content := await self._node.call_view(node_id, messages.encode(request), seconds + 1):
            return content
        raise Unavailable("The history has not answered its own node.")

    def _is_view_working(self) -> bool:
        child = self._keeper.child
        return child.is_answering and child.stored.state in ("current", "behind") and not self._node.problem

    async def _serve_peer(self, content: bytes) -> bytes:
        with suppress(*_NO_RESPONSE):
            match request := messages.read_request(content):
                case ClientRequest():
                    return messages.encode(await self._answer(request))
                case ReadCheckpoint():
                    return await self._keeper.checkpoints.serve(request)
                case Presence() | Appended() | InboundRequest() | ReadSenderKeys():
                    return await self._ask(self._node.layout.node_id, request)
        return b""

    async def _report_presence(self) -> None:
        """Tell every view, so that a standby knows the workers when it takes over."""
        telling = BackgroundTasks()
        while True:
            await self._node.pause_checks(messages.PRESENCE_SECONDS)
            workers = self.presence.take()
            self.on_workers(workers)
            if workers and not self._node.is_dozing:
                for node_id in range(self._node.layout.replicas):
                    telling.start(self._tell(node_id, Presence(workers)))
            # A worker at any node gets the jobs of all cells.
            if self._relay is not None and (elsewhere := self._relay.exchange_workers(workers)):
                telling.start(self._tell(self._node.layout.node_id, Presence(elsewhere)))

    async def _tell(self, node_id: int, presence: Presence) -> None:
        with suppress(*_NO_RESPONSE):
            await self._ask(node_id, presence)


def _is_read(request: object) -> bool:
    return isinstance(request, ClientRequest) and request.method == "GET"


def _choose_patience(request: object, seconds: float) -> float:
    """A read gets longer, because the view's own node ends it as soon as the view stops working."""
    return MAX_READ_SECONDS if _is_read(request) else seconds
