"""Connects the parts of the view with its node, and runs their periodic work."""

from __future__ import annotations

import asyncio
import sqlite3
import time
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.records.freeze import FROZEN_REASON
from flowplane_engine.core.records.requests import ClusterVariable
from flowplane_engine.protocol import messages
from flowplane_engine.protocol.connectors import Models, ReadModels
from flowplane_engine.protocol.duties import Duty, Obstacle, Visit
from flowplane_engine.protocol.event_log import Appended, AppendEvents
from flowplane_engine.protocol.messages import ClientRequest, Command, Presence, Progress, Response, Stored
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.sender_keys import ReadSenderKeys
from flowplane_engine.protocol.versions import ReadVersions, Versions
from flowplane_engine.support.channel import Channel, ChannelClosed
from flowplane_engine.support.tasks import cancel_all
from flowplane_engine.support.timeouts import timeout_unless
from flowplane_engine.view.actions.erasure.withholding import withhold
from flowplane_engine.view.actions.file_variables import sweep_files
from flowplane_engine.view.app import View
from flowplane_engine.view.cell_parts import name_missing_cells
from flowplane_engine.view.destinations.traces.export import find_tracing
from flowplane_engine.view.disk_use import (
    delete_expired,
    end_disk_shortage,
    is_disk_short,
    keep_within_limit,
    measure_used,
)
from flowplane_engine.view.dispatch import count_events, respond_later, sends_commands
from flowplane_engine.view.duties import find_duty
from flowplane_engine.view.history.aggregates import store_presence
from flowplane_engine.view.history.follower import MIN_SPARE_BYTES, ViewState
from flowplane_engine.view.history.losses import list_losses
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.probing import add_probe
from flowplane_engine.view.restored_history import open_history
from flowplane_engine.view.settings.replication.replicator import RETRY_SECONDS
from flowplane_engine.view.shared_changes import change_in_all_cells
from flowplane_engine.view.startup import PATIENCE_SECONDS, start_view

if TYPE_CHECKING:
    import socket
    from collections.abc import Iterator

    from flowplane_engine.protocol.entries import ReadEntries, Replica, WriteEntries
    from flowplane_engine.view.settings.replication.replicator import Replicator

# A request waits this long for the view to read what was acknowledged before it.
_CATCH_UP_SECONDS: Final = 2.0
# A long start is no reason for the node to think that the view hangs.
_REPORT_SECONDS: Final = 5.0
_ANSWER_SECONDS: Final = 5.0
# A read waits this long for a history that stands still, or for a silent cell.
_READ_SECONDS: Final = 9.0
# A probe leaves this much of a request's time for the response to reach the client.
_RETURN_SECONDS: Final = 2.0
_POLL_SECONDS: Final = 0.01
_MIRROR_SECONDS: Final = 1.0
_UPKEEP_SECONDS: Final = 10.0
_UPKEEPS_BETWEEN_DELETIONS: Final = 60
# A shortage that ends within half a minute costs no history.
_UPKEEPS_BEFORE_EARLY_DELETION: Final = 4
_NOT_SERVING: Final = "The history is starting or temporarily unavailable. The engine is not affected. Try again soon."
_NOT_STORED: Final = "The log servers cannot store the change now."
_UNCONFIRMED: Final = "The engine has not confirmed the request, which may have taken effect. Check it later."


class ViewProcess:
    """Everything but the scans (`view.queries.scans`) runs in one thread, on one connection to the file."""

    def __init__(self, settings: messages.ViewSettings) -> None:
        self._settings = settings
        self._is_keeping_up = False
        self._may_have_erased_data = True
        self._quiet_for = 0

    async def run(self, connection: socket.socket) -> None:
        """Run until the node closes the connection."""
        self._started: asyncio.Future[View] = asyncio.get_running_loop().create_future()
        self._cluster_variables: list[ClusterVariable] = []
        self._has_progress = asyncio.Event()
        self._is_chosen = asyncio.Event()
        self._is_node_busy = asyncio.Event()
        self._is_active = asyncio.Event()
        async with await Channel.open(connection, self._reply) as channel:
            self._channel = channel
            tasks = channel.receiving, asyncio.create_task(self._work())
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            asyncio.get_running_loop().set_exception_handler(_report_unless_closed)
            if channel.failure is not None:
                raise channel.failure
            done.pop().result()

    async def _work(self) -> None:
        await self._has_progress.wait()
        self._database = await open_history(self._settings, self._progress)
        view, self._replicator = await start_view(
            self._settings, self._database, self._ask_for_entries, self._make_view
        )
        await view.erasures.prepare()
        view.follower.follow(self._progress)
        self._store_visits(self._progress.earlier_visits)
        self._started.set_result(view)
        following = view.follower.run(), view.exports.run(), view.monitors.run()
        await asyncio.gather(*following, self._keep_up(view), self._stand_by(), self._follow_freeze(view))

    async def _follow_freeze(self, view: View) -> None:
        """Stop all that changes settings or reaches the outside while the cluster is frozen for a move."""
        while True:
            self._quiet_for = 0
            number = self._progress.sealed_for
            if number:
                work = [self._become_quiet(number)]
            else:
                work = [view.alerts.watch(), self._erase(view), self._act(view)]
            changed = asyncio.create_task(self._wait_for_other_freeze(number))
            tasks = {changed, *map(asyncio.create_task, work)}
            while changed in tasks:
                done, tasks = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    task.result()
            view.exports.stop_sending()
            # Without the engine's answers, a repair could not tell which commands it has taken.
            deadline = time.monotonic() + _ANSWER_SECONDS
            while view.repairs.is_sending and time.monotonic() < deadline:
                await asyncio.sleep(_POLL_SECONDS)
            await cancel_all(tasks)

    async def _wait_for_other_freeze(self, number: int) -> None:
        while self._progress.sealed_for == number:
            self._has_progress.clear()
            await self._has_progress.wait()

    async def _become_quiet(self, number: int) -> None:
        await self._is_chosen.wait()
        await self._replicator.confirm()
        self._quiet_for = number

    async def _erase(self, view: View) -> None:
        """After a restore, the first active view needs the rows of erased messages to delete them in the engine."""
        while not view.erasures.is_active and self._replicator.mirror.seen is None:
            await asyncio.sleep(RETRY_SECONDS)
        await view.erasures.run()

    async def _stand_by(self) -> None:
        """Wait until the node makes this view the active one. It stays so until its process ends."""
        while not self._is_chosen.is_set():
            await self._replicator.follow()
            with suppress(TimeoutError):
                await asyncio.wait_for(self._is_chosen.wait(), _MIRROR_SECONDS)
            if self._replicator.mirror.seen is not None:
                await self._is_node_busy.wait()
        await self._replicator.run()

    async def _act(self, view: View) -> None:
        await self._is_chosen.wait()
        if self._settings.generation:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._replicator.confirm(), PATIENCE_SECONDS)
        self._replicator.is_in_use = view.erasures.is_active = True
        # This is usually short, so requests wait for it. After that time, those that could show the data are refused.
        with suppress(TimeoutError):
            await asyncio.wait_for(self._wait_until_erased(view), PATIENCE_SECONDS)
        # An erasure that is merely unfinished has not yet promised that its data is gone.
        self._may_have_erased_data &= view.erasures.may_be_undone
        if self._may_have_erased_data:
            view.exports.withheld_since = self._progress.now
        view.repairs.delete_unconfirmed()
        if self._progress.sealed_for:
            return
        work = [view.repairs.run(), view.handover.run(), view.erasures.lead(), self._send_after_erasing(view)]
        if view.cells.is_first:
            work += [view.sources.run(), view.connectors.run(), view.sharing.run(), sweep_files(view)]
        self._is_active.set()
        await asyncio.gather(*work)

    async def _wait_until_erased(self, view: View) -> None:
        if self._may_have_erased_data:
            await view.erasures.wait_until_erased()
            self._may_have_erased_data = False

    async def _send_after_erasing(self, view: View) -> None:
        """Neither an alert nor an export may pass on what a restore has brought back."""
        await self._wait_until_erased(view)
        view.exports.withheld_since = 0
        await asyncio.gather(view.alerts.run(), self._begin_exports(view))

    async def _begin_exports(self, view: View) -> None:
        if not view.cells.is_first:
            # While this cell was down, an export may have been removed or paused, or some of its data erased.
            await view.sharing.wait_for_copy()
            await view.erasures.wait_for_copies()
        if not self._progress.sealed_for:
            view.exports.begin_sending()

    def _make_view(self, replicator: Replicator) -> View:
        return View(
            self._database,
            self._progress,
            self._settings,
            self._send_command,
            replicator,
            self._append_events,
            read_models=self._read_models,
            read_versions=self._read_versions,
            catch_up=self._catch_up,
            send_to_cell=self._send_command,
        )

    def _follow(self, progress: Progress | None) -> Progress:
        assert progress is not None
        # The node sends the variables only once, which may be before the follower exists.
        if progress.cluster_variables is None:
            progress.cluster_variables = self._cluster_variables
        self._cluster_variables = progress.cluster_variables
        self._progress = progress
        self._has_progress.set()
        if progress.is_active:
            self._is_chosen.set()
        if progress.is_idle and not progress.is_active:
            self._is_node_busy.clear()
        else:
            self._is_node_busy.set()
        if self._started.done():
            self._started.result().follower.follow(progress)
            self._started.result().connectors.note_news()
        return progress

    async def _reply(self, content: bytes) -> bytes:
        match request := messages.read_request(content):
            case Progress():
                self._follow(request)
                if not self._started.done():
                    await asyncio.wait([self._started], timeout=_REPORT_SECONDS)
                return messages.encode(self._report(self._started.result()) if self._started.done() else Stored())
            case Presence():
                progress = self._follow(request.progress)
                await self._started
                self._store_visits([Visit(*worker, progress.now, progress.now) for worker in request.workers])
                return messages.encode(Response(HTTPStatus.OK))
            case messages.InboundRequest():
                self._follow(request.progress)
                await self._is_active.wait()
                return messages.encode(await self._started.result().connectors.inbound.respond(request))
            case ReadSenderKeys():
                await self._is_active.wait()
                keys = self._started.result().sender_keys
                keys.revoke_below(request.revoked_below_version)
                return messages.encode(keys.list_digests())
            case messages.ReadDuty():
                self._follow(request.progress)
                return messages.encode(await self._find_duty(await self._started))
            case Appended():
                return messages.encode(await count_events(await self._started, request))
        assert isinstance(request, ClientRequest)
        return messages.encode(await self._serve(request, self._follow(request.progress)))

    async def _find_duty(self, view: View) -> Duty:
        if self._is_keeping_up or self._may_have_erased_data or not self._is_active.is_set():
            return Duty(Obstacle.HISTORY)
        await view.connectors.refresh()
        view.exports.note_progress()
        await self._replicator.confirm()
        return find_duty(view)

    def _report(self, view: View) -> Stored:
        follower = view.follower
        replicator = self._replicator
        events = self._progress.events
        # While the encryption key changes, a standby that has the new one should take over.
        may_lack_settings = replicator.mirror.locked and not self._is_chosen.is_set()
        view.events.sync()
        return Stored(
            state=ViewState.BEHIND if may_lack_settings and follower.is_complete else follower.state,
            positions=follower.positions,
            attention=view.alerts.evaluator.attention,
            tracing=find_tracing(view.exports.list_all(), view.exports.cluster),
            is_replicated=replicator.is_replicated or replicator.mirror.seen is not None,
            event_position=view.event_follower.find_position(events.id) if events else 0,
            needs_copy=follower.needs_copy,
            last_gap=self._database.execute("SELECT coalesce(max(until), 0) FROM gaps").fetchone()[0],
            losses=list_losses(self._database, self._progress.now),
            needs_snapshot=follower.needs_snapshot,
            rebuilt_at=follower.rebuilt_at,
            lacks_events=view.event_follower.is_blocked,
            rewritten_erasures=view.erasures.list_rewritten(),
            quiet_for=self._quiet_for,
            runs_connectors=None if (choice := view.connectors.settings.choice) is None else choice.is_enabled,
            runs_agents=choice is not None and choice.runs_agents,
            has_monitors=bool(view.monitors.definitions),
            prepared_cells=view.sharing.prepared_cells,
            used_bytes=measure_used(view),
        )

    async def _serve(self, request: ClientRequest, progress: Progress) -> Response:
        is_read = request.method == "GET"
        try:
            async with asyncio.timeout(_READ_SECONDS if is_read else None):
                await self._is_active.wait()
        except TimeoutError:
            return Response(HTTPStatus.SERVICE_UNAVAILABLE, detail=_NOT_SERVING, title="UNAVAILABLE")
        if self._may_have_erased_data and (refusal := withhold(request)):
            return refusal
        view = await self._started
        view.sender_keys.revoke_below(request.revoked_below_version)
        if is_read:
            # A busy node may have used up the time. It withdraws a read for which it no longer waits.
            request.deadline = time.monotonic() + _READ_SECONDS
        # A test must never read an old state, whatever its clock says.
        if request.needs_latest or self._settings.is_test:
            seconds = 0 if view.follower.state is ViewState.NO_SPACE else request.deadline - time.monotonic()
            try:
                async with timeout_unless(lambda: is_read and view.follower.is_advancing, seconds):
                    await view.follower.catch_up()
            except TimeoutError:
                detail = f"The history lacks the latest commands (its state is {view.follower.state}). Try again soon."
                return Response(HTTPStatus.SERVICE_UNAVAILABLE, detail=detail, title="UNAVAILABLE")
        elif view.follower.state not in (ViewState.BEHIND, ViewState.NO_SPACE):
            with suppress(TimeoutError):
                await asyncio.wait_for(view.follower.wait_for(progress.now), _CATCH_UP_SECONDS)
        reads_models = request.target.lstrip("/").startswith(("connectors", "secrets"))
        if reads_models:
            await view.connectors.refresh()
            await view.connectors.catalogue.refresh_other_cells()
        if not is_read and time.monotonic() > request.deadline:
            return Response(HTTPStatus.SERVICE_UNAVAILABLE, detail="The history was too slow.")
        response = await change_in_all_cells(view, request, self._respond)
        if reads_models:
            response = name_missing_cells(response, view.connectors.catalogue.missing_cells)
        if is_read:
            return response
        return await add_probe(view, request, response, request.deadline - time.monotonic() - _RETURN_SECONDS)

    async def _respond(self, view: View, request: ClientRequest) -> Response:
        """Acknowledge a change only when a majority of the log servers has it."""
        if request.method == "GET":
            return await respond_later(view, request)
        problem = f"{_NOT_STORED} Nothing was changed. Try again soon."
        with suppress(TimeoutError):
            async with asyncio.timeout(request.deadline - time.monotonic()):
                # The log servers may have newer settings than those that the change would build on.
                if not self._replicator.is_replicated:
                    await self._replicator.confirm()
                if self._progress.sealed_for:
                    return Response(HTTPStatus.SERVICE_UNAVAILABLE, detail=FROZEN_REASON, title="UNAVAILABLE")
                if is_command := sends_commands(request):
                    problem = _UNCONFIRMED
                response = await respond_later(view, request)
                if response.status < HTTPStatus.BAD_REQUEST:
                    problem = f"{_NOT_STORED} The change is in effect, but a restart may undo it. Check it later."
                    await self._replicator.confirm()
                    if is_command:
                        await self._show_result(request)
                return response
        return Response(HTTPStatus.SERVICE_UNAVAILABLE, detail=problem, title="UNAVAILABLE")

    async def _show_result(self, request: ClientRequest) -> None:
        """The client's next page should have what it did, but a lag must not turn a success into a failure."""
        with suppress(TimeoutError):
            await asyncio.wait_for(self._catch_up(), min(_CATCH_UP_SECONDS, request.deadline - time.monotonic() - 1))

    async def _catch_up(self) -> None:
        reply = await self._channel.request(messages.encode(messages.ReadProgress()))
        self._follow(msgspec.msgpack.decode(reply, type=Progress))
        await self._started.result().follower.catch_up()

    async def _ask_for_entries(self, request: ReadEntries | WriteEntries) -> Replica | None:
        reply = await self._channel.request(messages.encode(request))
        return messages.read_replica(reply) if reply else None

    async def _send_command(self, command: Command | messages.AskCell) -> Response:
        is_read = isinstance(command, messages.AskCell) and command.request.method == "GET"
        return messages.read_response(await self._channel.request(messages.encode(command), may_withdraw=is_read))

    async def _read_models(self, known: list[int]) -> Models:
        return msgspec.msgpack.decode(await self._channel.request(messages.encode(ReadModels(known))), type=Models)

    async def _read_versions(self, request: ReadVersions) -> Versions:
        return msgspec.msgpack.decode(await self._channel.request(messages.encode(request)), type=Versions)

    async def _append_events(self, record: bytes) -> Appended:
        reply = await self._channel.request(messages.encode(AppendEvents(record)))
        appended: Appended | str = msgspec.msgpack.decode(reply, type=Appended | str)
        if isinstance(appended, str):
            raise Refused(appended)
        appended.record = record
        return appended

    def _store_visits(self, visits: list[Visit]) -> None:
        if visits and self._progress.spare_bytes >= MIN_SPARE_BYTES:
            with transaction(self._database):
                for visit in visits:
                    store_presence(self._database, *visit)

    async def _keep_up(self, view: View) -> None:
        rounds = 0
        periods = view.retention.periods
        short_rounds = 0
        while True:
            self._is_keeping_up = False
            await asyncio.sleep(_UPKEEP_SECONDS)
            self._is_keeping_up = True
            # This comes first, so that no instance expires before it is in its split.
            await _run_in_steps(view.performance.catch_up())
            if rounds % _UPKEEPS_BETWEEN_DELETIONS == 0 or periods != view.retention.periods:
                periods = view.retention.periods
                if await view.sharing.confirm_retention():
                    await _run_in_steps(delete_expired(view))
                if self._is_active.is_set() and not self._progress.sealed_for:
                    view.delete_leftovers()
            await _run_in_steps(keep_within_limit(view))
            short_rounds = short_rounds + 1 if is_disk_short(view) else 0
            if short_rounds >= _UPKEEPS_BEFORE_EARLY_DELETION:
                async with view.scans.pausing():
                    await _run_in_steps(end_disk_shortage(view))
            rounds += 1


def _report_unless_closed(loop: asyncio.AbstractEventLoop, context: dict[str, object]) -> None:
    """Requests that are open when the node ends fail, and that is no defect."""
    if not isinstance(context.get("exception"), ChannelClosed):
        loop.default_exception_handler(context)


async def _run_in_steps(steps: Iterator[None]) -> None:
    try:
        for _ in steps:
            await asyncio.sleep(0)
    except sqlite3.OperationalError as error:
        # Even a deletion needs a little space. The view keeps answering, and a later round tries again.
        if error.sqlite_errorcode != sqlite3.SQLITE_FULL:
            raise
