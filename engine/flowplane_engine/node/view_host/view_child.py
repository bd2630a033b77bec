"""Runs this node's view as a child process, tells it how far the logs go, and serves what it asks for."""

from __future__ import annotations

import asyncio
import re
import signal
import socket
import subprocess
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

import msgspec

from flowplane_engine.node.backup.erasures import find_key_sources
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.partitions.defects import describe_defects
from flowplane_engine.node.partitions.snapshotting import SnapshotFailed
from flowplane_engine.node.view_host.connector_support import ConnectorDefault, read_models, stamp_models
from flowplane_engine.node.view_host.history_lag import HistoryLag
from flowplane_engine.node.view_host.history_limit import HistoryLimit
from flowplane_engine.node.view_host.reached_limits import ReachedLimits
from flowplane_engine.node.view_host.view_commands import run_view_command
from flowplane_engine.previews.versions import collect_versions
from flowplane_engine.protocol import messages
from flowplane_engine.protocol.cells import CellMap
from flowplane_engine.protocol.connectors import ReadModels
from flowplane_engine.protocol.event_log import Appended, AppendEvents
from flowplane_engine.protocol.messages import (
    ClientRequest,
    InboundRequest,
    LogRange,
    Presence,
    Progress,
    Response,
    Stored,
)
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.roles import Generation
from flowplane_engine.protocol.sender_keys import ReadSenderKeys
from flowplane_engine.protocol.versions import ReadVersions
from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.support.channel import Channel, ChannelClosed
from flowplane_engine.support.children import exit_with_parent, python_command
from flowplane_engine.support.process_use import count_child
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.core.records.requests import ClusterVariable
    from flowplane_engine.node.backup.erasures import ErasureCopy
    from flowplane_engine.node.partitions.entries import EntryStore
    from flowplane_engine.node.partitions.event_log import EventLog
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.server.http import HttpService
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.node.view_host.resource_use import ResourceMeter
    from flowplane_engine.protocol.duties import Visit
    from flowplane_engine.storage.versions import Origin

# Under load the view stores this much of the log in one transaction.
_REPORT_SECONDS: Final = 0.25
# Starts may have to wait for a view that lags, so the node wants to hear of its progress sooner.
_LAGGING_SECONDS: Final = 0.4
_LAGGING_REPORT_SECONDS: Final = 0.1
_IDLE_REPORT_SECONDS: Final = 5.0
RESPONSE_SECONDS: Final = 10.0
_REPORTED_CHANGES: Final = ("exports", "rebuild", "connectors", "monitors")
_SILENCE_SECONDS: Final = 120.0
# An erasure rewrites the view's files, during which the view is silent.
_REWRITTEN_BYTES_PER_SECOND: Final = 16 * 1024 * 1024
_SLOWEST_REWRITTEN_BYTES_PER_SECOND: Final = 1024 * 1024
_MAX_UNSENT_BYTES: Final = 8 * 1024 * 1024


class Services(NamedTuple):
    """What the view gets from its node. `commands` runs the commands of repairs and sources."""

    resources: ResourceMeter
    commands: HttpService
    entries: EntryStore
    events: EventLog
    erasures: ErasureCopy


class ChildProcess(Protocol):
    """What is needed of `subprocess.Popen`."""

    pid: int

    def kill(self) -> None: ...
    def wait(self) -> object: ...


def _start_process(settings: str, connection: socket.socket) -> ChildProcess:
    return subprocess.Popen(
        [*python_command(messages.MODULE), settings],
        stdin=connection.fileno(),
        # Ctrl-C is for the node.
        process_group=0,
        preexec_fn=exit_with_parent(signal.SIGKILL),  # noqa: PLW1509 - it only makes two system calls
    )


class ViewChild:
    """The view's process.

    Of the engine's commands, only those that bring new work ever wait for the view (`node.view_host.start_throttle`).

    Attributes:
        stored: its last report.
        history_bytes: what history and events took when it last ran; None before its first report.
        is_active: it is the active view. It becomes a standby again only when its process ends.
        borrowed_bytes: disk space that a checkpoint takes for a moment. The view must not delete history for it.
        is_dozing: it was stopped for lack of work, so its last report still holds.
        earlier_visits: see `Progress`.
        ask_cell: passes its request on to another cell's view.
    """

    ask_cell: Callable[[messages.AskCell], Awaitable[Response]]

    def __init__(self, node: Node, settings: Settings, origin: Origin, services: Services) -> None:
        self.stored = Stored()
        self._rewrite_rate: float = _REWRITTEN_BYTES_PER_SECOND
        self.lag = HistoryLag(lambda: sum(replica.log.last_position for replica in node.replicas.values()))
        self.is_active = not node.layout.is_cluster
        self.has_current_standby = False
        self.has_peer_with_room = False
        self.keeps_old_data = False
        self.borrowed_bytes = 0
        self.is_dozing = False
        self.earlier_visits: list[Visit] = []
        self.limit = HistoryLimit(settings.data, settings.view_disk_bytes)
        self.history_bytes: int | None = None
        self.connector_default = ConnectorDefault(node, settings)
        self.has_news = asyncio.Event()
        self.start_process: Callable[[str, socket.socket], ChildProcess] = _start_process
        self._node = node
        self._settings = settings
        self._origin = origin
        self._services = services
        self._process: ChildProcess | None = None
        self._channel: Channel | None = None
        self._is_connected = asyncio.Event()
        self._knows_cells = False
        self._asked_at: float | None = None
        self._answered_at = 0.0
        self.reached_limits = ReachedLimits(node)
        self._sent_variables: list[ClusterVariable] | None = None
        self._timeline = node.freeze.timeline
        node.freeze.listeners.append(self._follow_freeze)

    @property
    def is_running(self) -> bool:
        """Whether the process has answered once."""
        return self._channel is not None

    @property
    def is_silent(self) -> bool:
        """Whether it has stopped answering."""
        return self.is_running and self._asked_at is not None and time.monotonic() - self._asked_at > RESPONSE_SECONDS

    @property
    def is_answering(self) -> bool:
        """Whether it has reported lately, so that a slow read is worth waiting for."""
        return self.is_running and time.monotonic() - self._answered_at < RESPONSE_SECONDS

    @property
    def unviewed_records(self) -> int:
        """How many records of the partitions it has not stored yet."""
        positions = self.stored.positions
        return sum(
            max(replica.log.last_position - positions.get(replica.id, 0), 0) for replica in self._node.replicas.values()
        )

    def map_cells(self) -> CellMap:
        """Return the cluster's cells. Until the node has read its logs, each one of its settings may have data."""
        layout = self._node.layout
        self._knows_cells |= self._node.is_ready
        cells = self._node.list_cells() if self._knows_cells else range(FIRST_CELL, layout.cells + 1)
        return CellMap(layout.cell, tuple(cells), layout.cell_size, layout.first_node)

    async def call(
        self,
        request: ClientRequest | InboundRequest | Presence | Appended | ReadSenderKeys | messages.ReadDuty,
        deadline: float,
    ) -> bytes:
        """Return the view's reply, once it runs. Raises `Unavailable` and `ChannelClosed`."""
        if isinstance(request, InboundRequest) or (isinstance(request, ClientRequest) and request.needs_latest):
            await self._wait_for_acknowledged()
        while (channel := self._channel) is None:
            await self._is_connected.wait()
        if channel.unsent_bytes > _MAX_UNSENT_BYTES:
            raise Unavailable("The view takes nothing.")
        if not isinstance(request, Appended | ReadSenderKeys):
            request.progress = self._describe_progress()
        if not isinstance(request, ClientRequest | InboundRequest):
            return await channel.request(messages.encode(request))
        if not self.is_active:
            raise Unavailable("The view has restarted as a standby.")
        request.deadline = deadline
        is_read = isinstance(request, ClientRequest) and request.method == "GET"
        reply = await channel.request(messages.encode(request), may_withdraw=is_read)
        is_copy = isinstance(request, ClientRequest) and request.rest_route == messages.COPY_SETTINGS_ROUTE
        if is_copy or (request.method != "GET" and request.target.startswith(_REPORTED_CHANGES)):
            # The client's next instance must find tracing on or off, and the standbys must hear of a rebuild.
            await self._report_once(channel)
            self.has_news.set()
        return reply

    async def renew_report(self) -> None:
        """Bring `stored` up to date. Raises `ChannelClosed`."""
        if self._channel is not None:
            await self._report_once(self._channel)

    def stop(self) -> None:
        """Make `run` return. The view's transactions are safe against this."""
        self.is_active = not self._node.layout.is_cluster
        process = self._process
        self._process = None
        if process is not None:
            process.kill()

    def doze(self) -> None:
        """Like `stop`, but calls wait for the next process from now on."""
        if self._channel is not None:
            self.is_dozing = True
            # The connectors' open poll would take a job that nobody works on.
            self._channel.abandon()
            self._channel = None
            self._is_connected.clear()
            self.stop()

    async def run(self, generation: int) -> None:
        """Run the process until `stop`. Raises `ChannelClosed` if it dies, and `TimeoutError` if it hangs."""
        self.is_dozing = False
        self.stored = Stored()
        self._sent_variables = None
        ours, theirs = socket.socketpair()
        with ours, theirs:
            process = self._launch(theirs, generation)
            self._process = process
            theirs.close()
            try:
                async with await Channel.open(ours, self._serve) as channel:
                    channel.receiving.add_done_callback(lambda _: self.has_news.set())
                    await self._report_progress(channel)
            except ChannelClosed:
                if self._process is not None:
                    raise
            finally:
                self._channel = None
                if not self.is_dozing:
                    self.stored = Stored()
                self.lag.follow(Stored())
                self._is_connected.clear()
                self.stop()
                await asyncio.to_thread(process.wait)

    def _follow_freeze(self) -> None:
        self.has_news.set()
        # A node without its copy of the freeze learns only from the log that the cluster has moved.
        if self._timeline != self._node.freeze.timeline:
            self._timeline = self._node.freeze.timeline
            self.stop()

    def _launch(self, connection: socket.socket, generation: int) -> ChildProcess:
        settings = self._settings
        key_sources, own_sources = find_key_sources(settings, self._origin)
        own = messages.ViewSettings(
            data=str(settings.data),
            max_bytes=settings.view_disk_bytes,
            alert_delay_seconds=settings.alert_delay_seconds,
            console_url=settings.console_url,
            networks=settings.webhook_networks,
            timeline=self._node.freeze.timeline,
            origin=self._origin.name,
            # An audience may end with /VERSION, which changes when its tokens are revoked.
            cluster=re.sub("/[0-9]+$", "", settings.audience)
            or self._node.freeze.current.folder
            or Generation.read(settings.data).folder
            or str(settings.data.resolve()),
            generation=generation if self._node.layout.is_cluster else 0,
            key_sources=key_sources,
            own_sources=own_sources,
            is_test=settings.is_test,
            cells=self._node.layout.cells,
            oldest_token_version=min(settings.token_versions),
        )
        process = self.start_process(msgspec.json.encode(own).decode(), connection)
        count_child("view", process.pid)
        return process

    def _serve(self, content: bytes) -> Awaitable[bytes]:
        request = messages.read_view_request(content)
        if isinstance(request, messages.Command):
            return run_view_command(self._services.commands, request)
        if isinstance(request, messages.ReadProgress):
            # A step runs just before its result is sent, so no newer report can overtake this one.
            return Reply(self._wait_for_acknowledged()).convert(lambda _: messages.encode(self._describe_progress()))
        return self._serve_waiting(request)

    async def _serve_waiting(self, request: messages.ViewRequest) -> bytes:
        assert not isinstance(request, messages.Command | messages.ReadProgress)
        match request:
            case messages.AskCell():
                return messages.encode(await self.ask_cell(request))
            case ReadModels():
                return messages.encode(read_models(self._node, request))
            case ReadVersions():
                # A follower may lack a version whose deployment was just acknowledged.
                await self._wait_for_acknowledged()
                return messages.encode(collect_versions(self._node.list_states()[0], request))
            case AppendEvents():
                try:
                    appended = await self._services.events.append(request.record)
                except Refused as refusal:
                    return messages.encode(str(refusal))
                return messages.encode(Appended(appended.stream, appended.position))
            case _:
                return await self._services.entries.serve(request)

    async def _wait_for_acknowledged(self) -> None:
        await asyncio.gather(*(replica.log.wait_for_acknowledged() for replica in self._node.replicas.values()))

    def _describe_progress(self) -> Progress:
        node = self._node
        resources = self._services.resources
        logs = {
            replica.id: LogRange(replica.log.first_position, replica.log.last_position, str(replica.snapshots.path))
            for replica in node.replicas.values()
        }
        is_current = node.is_ready and not node.problem
        spare_bytes = node.capacity.disk.spare_bytes
        progress = Progress(node.clock.read_ms(), is_current, logs, node.log_access, spare_bytes + self.borrowed_bytes)
        progress.spare_memory_bytes = node.capacity.spare_memory_bytes
        progress.shortages = resources.list_shortages()
        states = node.list_states()
        if progress.shortages:
            progress.use = resources.measure(_IDLE_REPORT_SECONDS)
        else:
            progress.use = None
        progress.common_format = node.find_common_format()
        progress.document_share = resources.measure_document_share()
        progress.paused = states[0].controls.paused
        progress.paused_types = tuple(name for name, it in states[0].job_shares.own.items() if it.grant.limit.is_paused)
        progress.starved = self.reached_limits.list_starved(progress.now)
        progress.has_changes = bool(states[0].changes)
        progress.defects = describe_defects(node)
        progress.at_limit = (*self.reached_limits.list_types(progress.now), *progress.starved)
        # A node that loads its state has no variables for a moment, and the view must keep the last ones.
        if node.is_ready and states[0].cluster_variables.rows is not self._sent_variables:
            progress.cluster_variables = states[0].cluster_variables.rows
        progress.stopped = {}
        for state in states:
            for key in state.stopped:
                progress.stopped[key] = state.instances[key].element.id
        progress.events = self._services.events.head
        progress.cells = self.map_cells()
        progress.earlier_visits = self.earlier_visits
        progress.history_limit_bytes = self.limit.max_bytes
        progress.is_idle = node.idling.is_on
        progress.is_active = self.is_active
        progress.has_current_standby = self.has_current_standby
        progress.missing_nodes = node.list_missing_nodes()
        progress.has_peer_with_room = self.has_peer_with_room
        progress.sealed_for = node.freeze.sealed_for
        progress.models = stamp_models(node)
        progress.runs_connectors_by_default = self.connector_default.is_on
        progress.runs_agents_by_default = self.connector_default.runs_agents
        progress.uploaded_erasures = self._services.erasures.uploaded_ids
        peers = {node_id: report for node_id, report in node.list_peer_views().items() if report}
        progress.rewritten_erasures = {
            node_id: report.rewritten_erasures for node_id, report in peers.items() if node_id < node.layout.replicas
        }
        nodes_with_old_data = [node_id for node_id, report in peers.items() if report.keeps_old_data]
        if self.keeps_old_data:
            nodes_with_old_data.append(node.layout.node_id)
        progress.nodes_with_old_data = sorted(nodes_with_old_data)
        return progress

    async def _report_once(self, channel: Channel) -> Progress:
        progress = self._describe_progress()
        self.stored = messages.read_stored(await channel.request(messages.encode(progress)))
        self._answered_at = time.monotonic()
        self.lag.follow(self.stored, sum(log.last for log in progress.logs.values()))
        self.history_bytes = self.stored.used_bytes or self.history_bytes
        if progress.cluster_variables is not None:
            self._sent_variables = progress.cluster_variables
        if self.is_active and self.stored != Stored():
            self._node.tracing.follow(self.stored.tracing)
        return progress

    async def _report_progress(self, channel: Channel) -> None:
        while True:
            self.has_news.clear()
            self._asked_at = time.monotonic()
            try:
                async with asyncio.timeout(_SILENCE_SECONDS + self.stored.used_bytes / self._rewrite_rate):
                    progress = await self._report_once(channel)
            except TimeoutError:
                # On a slow disk, the next view would be ended during the same rewrite.
                self._rewrite_rate = max(self._rewrite_rate / 4, _SLOWEST_REWRITTEN_BYTES_PER_SECOND)
                raise
            if self.is_dozing:
                return
            self._channel = channel
            self._asked_at = None
            self._is_connected.set()
            if self.stored != Stored():
                self.earlier_visits = []
                for replica in self._node.replicas.values():
                    replica.snapshotting.viewed_position = self.stored.positions.get(replica.id)
            if self.stored.needs_snapshot:
                with suppress(Unavailable, SnapshotFailed):
                    await self._node.take_snapshots()
            is_lagging = self.lag.measure_curable() > _LAGGING_SECONDS
            await asyncio.sleep(_LAGGING_REPORT_SECONDS if is_lagging else _REPORT_SECONDS)
            if progress.is_current and self.is_at_rest:
                with suppress(TimeoutError):
                    async with asyncio.timeout(_IDLE_REPORT_SECONDS):
                        await self.has_news.wait()

    @property
    def is_at_rest(self) -> bool:
        """Whether the view has stored all that it can."""
        stored = self.stored
        if self.is_active and stored.quiet_for != self._node.freeze.sealed_for:
            return False
        has_all = not self.unviewed_records and stored.event_position >= self._services.events.last_position
        is_settled = stored.state == "current" and stored.is_replicated
        return stored.state == "no_space" or (has_all and is_settled)
