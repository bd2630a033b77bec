"""Runs the view as a child process, tells it how far the logs go, and passes requests on to it.

No command ever waits for the view. If it dies or stops answering, it is started again.
"""

from __future__ import annotations

import asyncio
import logging
import re
import signal
import socket
import subprocess
import time
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.app.event_admission import EventAdmission
from flowplane_engine.app.worker_presence import WorkerPresence
from flowplane_engine.contract import protocol
from flowplane_engine.contract.protocol import ClientRequest, LogRange, Presence, Progress, Response, Stored
from flowplane_engine.log.client import RequestFailed
from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.rpc.http import HttpError, HttpHead
from flowplane_engine.storage.layout import VIEW_NODE
from flowplane_engine.storage.versions import RESTORED_SETTINGS
from flowplane_engine.support.channel import Channel, ChannelClosed
from flowplane_engine.support.children import exit_with_parent, python_command
from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    from flowplane_engine.app.resource_use import ResourceMeter
    from flowplane_engine.node.documents import DocumentStore
    from flowplane_engine.node.node import Node
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.rpc.http import HttpService
    from flowplane_engine.storage.versions import Origin

logger = logging.getLogger(__name__)

# Under load the view stores this much of the log in one transaction.
_REPORT_SECONDS: Final = 0.25
_IDLE_REPORT_SECONDS: Final = 5.0
_RESPONSE_SECONDS: Final = 10.0
_SILENCE_SECONDS: Final = 120.0
_MAX_RESTART_SECONDS: Final = 60.0
# A view that does not start must not prevent backups.
_REPLICATION_SECONDS: Final = 60.0
_MAX_REQUESTS: Final = 32
_MAX_UNSENT_BYTES: Final = 8 * 1024 * 1024
# With settings or one of these, the view may have work, even if nothing is deployed.
_FILES_WITH_WORK: Final = (protocol.EVENTS_FILE, protocol.DAMAGED_FILES)
# A timeout is an OSError.
_NO_RESPONSE: Final = (NotLeader, Unavailable, ChannelClosed, OSError)


class ViewHost:
    """The view as this node sees it: its own child, or that of another node."""

    def __init__(
        self,
        node: Node,
        resources: ResourceMeter,
        settings: Settings,
        origin: Origin,
        commands: HttpService,
        documents: DocumentStore,
    ) -> None:
        """`commands` runs the repairs that the view asks for."""
        self.presence = WorkerPresence()
        self._node = node
        self._resources = resources
        self._settings = settings
        self._origin = origin
        self._commands = commands
        self._documents = documents
        self._is_here = settings.has_view and node.layout.node_id == VIEW_NODE
        self._channel: Channel | None = None
        self._is_connected = asyncio.Event()
        self._had_settings = protocol.has_settings(settings.data) or (settings.data / RESTORED_SETTINGS).exists()
        self._is_needed = self._had_settings or any(any(settings.data.glob(it)) for it in _FILES_WITH_WORK)
        self._has_news = asyncio.Event()
        self._stored = Stored()
        self._heard_at = 0.0
        self._requests = 0
        self._events = EventAdmission(self._call_child)
        if not settings.has_view:
            node.tracing.follow(None)
        if self._is_here:
            node.serve_view = self._serve_peer
            for replica in node.replicas.values():
                replica.listeners.append(lambda _: self._has_news.set())

    def describe(self) -> dict[str, Any]:
        """Return the view's part of the node's status."""
        if self._channel is None:
            state = "off" if not self._is_here else "starting" if self._is_needed else "idle"
            return {"view": state, "unviewed_records": 0, "attention": None}
        positions = self._stored.positions
        behind = sum(max(it.log.last_position - positions.get(it.id, 0), 0) for it in self._node.replicas.values())
        is_silent = time.monotonic() - self._heard_at > _IDLE_REPORT_SECONDS + _RESPONSE_SECONDS
        state = "behind" if is_silent else self._stored.state
        return {"view": state, "unviewed_records": behind, "attention": self._stored.attention}

    async def request(self, call: ClientRequest) -> Response:
        """Return the view's answer. Raises `HttpError`."""
        if not self._settings.has_view:
            raise HttpError(HTTPStatus.NOT_IMPLEMENTED, "This engine runs without a view (--view no).")
        try:
            return await self._send(call)
        except _NO_RESPONSE:
            where = f", which runs on node {VIEW_NODE}," if self._node.layout.is_cluster else ""
            advice = "Try again soon." if call.method == "GET" else "Check later whether it got this request."
            if call.brings_events:
                advice = "Send the events again. Those that it has already stored count once."
            detail = f"The view{where} does not answer now. The engine is not affected. {advice}"
            raise HttpError(HTTPStatus.SERVICE_UNAVAILABLE, detail, title="UNAVAILABLE") from None

    async def wait_for_documents(self) -> None:
        """Return when the log servers have this node's settings. They lack them right after an upgrade or a restore."""
        try:
            async with asyncio.timeout(_REPLICATION_SECONDS):
                while self._is_here and self._had_settings and not self._stored.is_replicated:
                    self._has_news.set()
                    await asyncio.sleep(_REPORT_SECONDS)
        except TimeoutError:
            logger.error("backup_may_lack_settings reason=view_not_started")

    async def run(self) -> None:
        """Keep the view running and informed, until this is cancelled."""
        if self._settings.has_view:
            await asyncio.gather(self._report_presence(), *([self._keep_running()] if self._is_here else []))

    # Requests ---------------------------------------------------------------------------------------------------------

    async def _send(self, request: ClientRequest | Presence) -> Response:
        if not self._is_here:
            if content := await self._node.call_view_node(protocol.encode(request), _RESPONSE_SECONDS + 1):
                return protocol.read_response(content)
            raise Unavailable("The view has not answered its own node.")
        if self._channel and self._channel.unsent_bytes > _MAX_UNSENT_BYTES:
            raise Unavailable("The view takes nothing.")
        if isinstance(request, ClientRequest) and request.brings_events:
            return await self._events.request(request)
        if self._requests >= _MAX_REQUESTS:
            raise Unavailable("The view is busy.")
        self._requests += 1
        try:
            return await self._call_child(request)
        finally:
            self._requests -= 1

    async def _call_child(self, request: ClientRequest | Presence) -> Response:
        if isinstance(request, ClientRequest):
            request.deadline = time.monotonic() + _RESPONSE_SECONDS - 1
        try:
            async with asyncio.timeout(_RESPONSE_SECONDS):
                while self._channel is None:
                    self._is_needed = True
                    self._has_news.set()
                    await self._is_connected.wait()
                channel, request.progress = self._channel, self._describe_progress()
                response = protocol.read_response(await channel.request(protocol.encode(request)))
                if (
                    isinstance(request, ClientRequest)
                    and request.method != "GET"
                    and request.target.startswith("exports")
                ):
                    # The client's next instance must find tracing on or off.
                    await self._report_once(channel)
                return response
        except ChannelClosed:
            self._has_news.set()
            raise

    async def _serve_peer(self, content: bytes) -> bytes:
        request = protocol.read_request(content)
        assert not isinstance(request, Progress)
        with suppress(*_NO_RESPONSE):
            return protocol.encode(await self._send(request))
        return b""

    async def _serve_child(self, content: bytes) -> bytes:
        if not isinstance(command := protocol.read_view_request(content), protocol.Command):
            return await self._documents.serve(command)
        response = await self._commands(HttpHead(command.method, command.path))(command.body)
        return protocol.encode(Response(response.status, response.body))

    async def _report_presence(self) -> None:
        while True:
            await asyncio.sleep(protocol.PRESENCE_SECONDS)
            if workers := self.presence.take():
                with suppress(*_NO_RESPONSE):
                    await self._send(Presence(workers))

    def _describe_progress(self) -> Progress:
        node = self._node
        logs = {
            it.id: LogRange(it.log.first_position, it.log.last_position, str(it.snapshots.path))
            for it in node.replicas.values()
        }
        is_current = node.is_ready and not node.problem
        progress = Progress(node.clock.read_ms(), is_current, logs, node.log_access, node.capacity.disk.spare_bytes)
        progress.shortages, states = self._resources.list_shortages(), node.list_states()
        progress.use = self._resources.measure(_IDLE_REPORT_SECONDS) if progress.shortages else None
        progress.paused = states[0].controls.paused
        progress.stopped = {key: it.instances[key].element.id for it in states for key in it.stopped}
        return progress

    # The process ------------------------------------------------------------------------------------------------------

    async def _wait_until_needed(self) -> None:
        """A cluster that nobody has deployed to or set up has nothing to show, and saves the memory."""
        while not self._is_needed:
            try:
                # This node may have lost its folder.
                has_documents = bool((await self._documents.read_head()).id)
            except RequestFailed:
                await asyncio.sleep(_REPORT_SECONDS)
            else:
                self._is_needed |= has_documents
                break
        while not self._is_needed:
            await self._has_news.wait()
            self._has_news.clear()
            self._is_needed |= any(state.processes or state.messages for state in self._node.list_states())

    async def _keep_running(self) -> None:
        await self._wait_until_needed()
        loop, pause = asyncio.get_running_loop(), 0.5
        while True:
            started_at = loop.time()
            try:
                await self._run_once()
            except Exception as error:  # noqa: BLE001 - whatever it is, the view is started again
                logger.error("view_failed reason=%s", describe_failure(error))
            pause = 0.5 if loop.time() - started_at > _MAX_RESTART_SECONDS else min(2 * pause, _MAX_RESTART_SECONDS)
            await asyncio.sleep(pause)

    async def _run_once(self) -> None:
        ours, theirs = socket.socketpair()
        with ours, theirs:
            process = self._launch(theirs)
            theirs.close()
            try:
                async with await Channel.open(ours, self._serve_child) as channel:
                    await self._report_progress(channel)
            finally:
                self._channel = None
                self._is_connected.clear()
                # Its transactions are safe against this.
                process.kill()
                await asyncio.to_thread(process.wait)

    def _launch(self, connection: socket.socket) -> subprocess.Popen[bytes]:
        settings = msgspec.json.encode(self._describe_settings()).decode()
        return subprocess.Popen(
            [*python_command(protocol.MODULE), settings],
            stdin=connection.fileno(),
            # Ctrl-C is for the node.
            process_group=0,
            preexec_fn=exit_with_parent(signal.SIGKILL),  # noqa: PLW1509 - it only makes two system calls
        )

    def _describe_settings(self) -> protocol.ViewSettings:
        settings = self._settings
        return protocol.ViewSettings(
            data=str(settings.data),
            max_bytes=settings.view_disk_bytes,
            alert_delay_seconds=settings.alert_delay_seconds,
            networks=settings.webhook_networks,
            timeline=self._origin.timeline,
            backup=self._origin.backup,
            # An audience may end with /VERSION, which changes when its tokens are revoked.
            cluster=re.sub("/[0-9]+$", "", settings.audience) or str(settings.data.resolve()),
        )

    async def _report_once(self, channel: Channel) -> Progress:
        progress = self._describe_progress()
        self._stored = protocol.read_stored(await channel.request(protocol.encode(progress)))
        self._node.tracing.follow(self._stored.tracing)
        return progress

    async def _report_progress(self, channel: Channel) -> None:
        while True:
            self._has_news.clear()
            async with asyncio.timeout(_SILENCE_SECONDS):
                progress = await self._report_once(channel)
            self._channel, self._heard_at = channel, time.monotonic()
            self._is_connected.set()
            for replica in self._node.replicas.values():
                replica.snapshotting.viewed_position = self._stored.positions.get(replica.id)
            await asyncio.sleep(_REPORT_SECONDS)
            if progress.is_current and (not self._stored.positions or not self.describe()["unviewed_records"]):
                with suppress(TimeoutError):
                    async with asyncio.timeout(_IDLE_REPORT_SECONDS):
                        await self._has_news.wait()
