"""Connects the parts of the view with its node, and runs their periodic work."""

from __future__ import annotations

import asyncio
import sqlite3
import time
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, Final

from flowplane_engine.connectors.traces.export import find_tracing
from flowplane_engine.contract import protocol
from flowplane_engine.contract.protocol import ClientRequest, Command, Presence, Progress, Response, Stored
from flowplane_engine.projection import retention
from flowplane_engine.projection.aggregates import store_presence
from flowplane_engine.projection.database import transaction
from flowplane_engine.projection.follower import MIN_SPARE_BYTES, ViewState
from flowplane_engine.support.channel import Channel
from flowplane_engine.view.app import View
from flowplane_engine.view.disk_use import keep_within_disk
from flowplane_engine.view.dispatch import respond, respond_to_events
from flowplane_engine.view.startup import start_view

if TYPE_CHECKING:
    import socket
    from collections.abc import Iterator

    from flowplane_engine.contract.documents import ReadDocuments, Replica, WriteDocuments
    from flowplane_engine.replication.replicator import Replicator

# A request waits this long for the view to read what was acknowledged before it.
_CATCH_UP_SECONDS: Final = 2.0
_UPKEEP_SECONDS: Final = 10.0
_UPKEEPS_BETWEEN_DELETIONS: Final = 60


class ViewProcess:
    """Everything runs in one thread, on one connection to the file."""

    def __init__(self, database: sqlite3.Connection, settings: protocol.ViewSettings) -> None:
        self._database = database
        self._settings = settings

    async def run(self, connection: socket.socket) -> None:
        """Run until the node closes the connection."""
        self._started: asyncio.Future[View] = asyncio.get_running_loop().create_future()
        self._has_progress = asyncio.Event()
        async with await Channel.open(connection, self._reply) as channel:
            self._channel = channel
            tasks = channel.receiving, asyncio.create_task(self._work())
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            if channel.failure is not None:
                raise channel.failure
            done.pop().result()

    async def _work(self) -> None:
        await self._has_progress.wait()
        data = Path(self._settings.data)
        view, self._replicator = await start_view(data, self._database, self._ask_for_documents, self._make_view)
        self._started.set_result(view)
        parts = view.follower, view.repairs, view.alerts, view.exports, view.monitors, view.sources, self._replicator
        await asyncio.gather(*(part.run() for part in parts), self._keep_up(view))

    def _make_view(self, replicator: Replicator) -> View:
        return View(self._database, self._progress, self._settings, self._send_command, replicator)

    async def _follow(self, progress: Progress) -> View:
        self._progress = progress
        self._has_progress.set()
        view = await self._started
        view.follower.follow(progress)
        return view

    async def _reply(self, content: bytes) -> bytes:
        request = protocol.read_request(content)
        progress = request if isinstance(request, Progress) else request.progress
        assert progress is not None
        view = await self._follow(progress)
        follower = view.follower
        match request:
            case Progress():
                positions = {} if follower.state is ViewState.NO_SPACE else follower.positions
                tracing = find_tracing(view.exports.list_all(), self._settings.cluster)
                attention, is_replicated = view.alerts.evaluator.attention, self._replicator.is_replicated
                return protocol.encode(Stored(follower.state, positions, attention, tracing, is_replicated))
            case Presence():
                self._store_presence(request, progress)
                return protocol.encode(Response(HTTPStatus.OK))
            case ClientRequest() if request.brings_events:
                return protocol.encode(await respond_to_events(view, request))
            case ClientRequest():
                if follower.state not in (ViewState.BEHIND, ViewState.NO_SPACE):
                    with suppress(TimeoutError):
                        await asyncio.wait_for(follower.wait_for(progress.now), _CATCH_UP_SECONDS)
                if time.monotonic() > request.deadline:
                    return protocol.encode(Response(HTTPStatus.SERVICE_UNAVAILABLE, detail="The view was too slow."))
                return protocol.encode(await self._respond(view, request))

    async def _respond(self, view: View, request: ClientRequest) -> Response:
        """Acknowledge a change only when a majority of the log servers has it."""
        if request.method == "GET":
            return respond(view, request)
        outcome = "Nothing was changed. Try again soon."
        with suppress(TimeoutError):
            async with asyncio.timeout(request.deadline - time.monotonic()):
                # The log servers may have newer settings than those that the change would build on.
                if not self._replicator.is_replicated:
                    await self._replicator.confirm()
                response = respond(view, request)
                if response.status < HTTPStatus.BAD_REQUEST:
                    outcome = "It is in effect, but a restart may undo it. Check it later."
                    await self._replicator.confirm()
                return response
        detail = f"The log servers cannot store the change now. {outcome}"
        return Response(HTTPStatus.SERVICE_UNAVAILABLE, detail=detail, title="UNAVAILABLE")

    async def _ask_for_documents(self, request: ReadDocuments | WriteDocuments) -> Replica | None:
        reply = await self._channel.request(protocol.encode(request))
        return protocol.read_replica(reply) if reply else None

    async def _send_command(self, command: Command) -> Response:
        return protocol.read_response(await self._channel.request(protocol.encode(command)))

    def _store_presence(self, presence: Presence, progress: Progress) -> None:
        if progress.spare_bytes >= MIN_SPARE_BYTES:
            with transaction(self._database):
                for job_type, name in presence.workers:
                    store_presence(self._database, job_type, name, progress.now, progress.now)

    async def _keep_up(self, view: View) -> None:
        follower, rounds = view.follower, 0
        while True:
            await asyncio.sleep(_UPKEEP_SECONDS)
            now = follower.progress.now
            if rounds % _UPKEEPS_BETWEEN_DELETIONS == 0:
                await _run_in_steps(retention.delete_old(self._database, now))
                view.repairs.delete_old(now)
            await _run_in_steps(keep_within_disk(view))
            rounds += 1


async def _run_in_steps(steps: Iterator[None]) -> None:
    for _ in steps:
        await asyncio.sleep(0)
