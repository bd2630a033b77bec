"""Keeps this node's view running on the cluster's files, and makes it the active one when the election says so."""

from __future__ import annotations

import asyncio
import logging
import math
import os
import shutil
import time
from collections import deque
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.view_host.checkpoints import Checkpoints
from flowplane_engine.node.view_host.history_lag import STUCK_SECONDS
from flowplane_engine.node.view_host.view_child import Services, ViewChild
from flowplane_engine.node.view_host.view_election import Election
from flowplane_engine.protocol import messages
from flowplane_engine.protocol.history import ORIGINALS
from flowplane_engine.protocol.roles import Fitness, Generation, ViewReport
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.versions import RESTORED_HISTORY, RESTORED_SETTINGS
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.files import rename_durably, sync_tree
from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.storage.versions import DataVersions

logger = logging.getLogger(__name__)

TICK_SECONDS: Final = 0.25
# Two nodes that know of each other's changes a heartbeat late must not both take over.
_CHOSEN_TICKS: Final = 3
# An active view that does not get ready gives way to a standby that has been ready for this long.
_UNFIT_TICKS: Final = 32
# A node with this much spare disk can keep the history for another node. It is twice what a view leaves spare, so that
# views whose disks fill together all delete their oldest history.
_AMPLE_SPACE_BYTES: Final = 128 * 1024 * 1024
_TRUNCATION_SECONDS: Final = 5.0
# Starting a process blocks the loop, and the command that has ended a doze still waits for its answer.
_ANSWER_FIRST_SECONDS: Final = 0.02
_MAX_RESTART_SECONDS: Final = 60.0
# With five views, that is one round of the peers.
_REMEMBERED_SOURCES: Final = 4
# A node that has just started has more urgent work.
FIRST_SCRUB_SECONDS: Final = 30.0
_SCRUB_SECONDS: Final = 86_400.0
_RECHECK_SECONDS: Final = 2.0
# With settings or one of these, the view may have work, even if nothing is deployed.
_FILES_WITH_WORK: Final = (messages.EVENTS_FILE, messages.DAMAGED_FILES, RESTORED_SETTINGS, RESTORED_HISTORY)
_DAMAGED_MARK: Final = ".damaged-"
_DAMAGED_DATA: Final = (f"*{_DAMAGED_MARK}*/*.db*", f"{RESTORED_SETTINGS}{_DAMAGED_MARK}*")
_FITNESS: Final = {"current": Fitness.CURRENT, "behind": Fitness.BEHIND, "no_space": Fitness.INCOMPLETE}


class ViewKeeper:
    """Each node with a log server has a view. A cluster that nobody has used has nothing to show, and starts none."""

    def __init__(self, node: Node, settings: Settings, versions: DataVersions, services: Services) -> None:
        self.log_poll_seconds = TICK_SECONDS
        self.child = ViewChild(node, settings, versions.current, services)
        self.checkpoints = Checkpoints(node, settings.data, versions, self.child)
        self.is_here = settings.has_view and node.layout.has_log_server
        self._node = node
        data = settings.data
        self._data = data
        self._services = services
        self._versions = versions
        self._own = Generation.read(data)
        if self._own.origin != versions.current.name:
            self._own = replace(self._own, origin=versions.current.name, number=int(not node.layout.is_cluster))
        self._is_needed = messages.has_settings(data) or any(any(data.glob(pattern)) for pattern in _FILES_WITH_WORK)
        self._has_files = (data / messages.FOLDER).exists()
        self._is_idle = False
        self._needs_copy = False
        self._has_space = False
        self._has_restored_history = False
        self._vacant_since = time.monotonic()
        self._chosen_ticks = 0
        self._unfit_ticks = 0
        self._tried_sources: deque[int] = deque(maxlen=_REMEMBERED_SOURCES)
        self._check_disk()
        if settings.has_view:
            node.view_report = self._describe()
        if self.is_here:
            services.entries.on_loss = self.child.stop
            node.idling.listeners.append(self.child.has_news.set)
            services.events.on_change = self.child.has_news.set
            for replica in node.replicas.values():
                replica.listeners.append(lambda _: self.child.has_news.set())
                replica.snapshotting.viewed_position = 0

    @property
    def state(self) -> str:
        """The state of this node's view, as one word."""
        if self.child.is_running:
            if self.child.is_silent:
                return "behind"
            return self.child.stored.state
        if self.child.is_dozing:
            return "dozing"
        if not self.is_here or self.look_around().has_earlier_view:
            return "off"
        if not self._is_needed:
            return "idle"
        if self._needs_copy or not self._own.number:
            return "copying"
        return "starting"

    def look_around(self) -> Election:
        """Return what this node knows of all views now."""
        node = self._node
        return Election(node.layout, {**node.list_peer_views(), node.layout.node_id: self._describe()})

    def find_lag_seconds(self) -> float:
        """Return how far the cell's active view is behind, or 0 if slower starts would not help it."""
        if self.child.is_active:
            return self.child.lag.measure_curable()
        return max((report.lag_ms for report in self._node.list_peer_views().values() if report), default=0) / 1000

    def measure_own_lag(self) -> float:
        """Return the seconds by which this node's view is behind, or 0 if clients read another one."""
        is_other_active = any(report and report.is_active for report in self._node.list_peer_views().values())
        if self.is_here and self._is_needed and not is_other_active:
            return self.child.lag.measure()
        return 0.0

    def is_history_down(self) -> bool:
        """Return whether records have waited for a while, and no view that clients could read is storing them."""
        return self.measure_own_lag() > STUCK_SECONDS and not self.child.lag.measure_curable()

    def wake(self) -> None:
        """Start the view, unless it runs."""
        if not self._is_needed:
            self._is_needed = True
            self.child.has_news.set()

    async def run(self) -> None:
        """Run until this is cancelled."""
        work = []
        if self.is_here:
            work += [self._keep_running(), self._watch_event_log(), self._scrub()]
        if self._node.layout.is_cluster:
            work.append(self._take_part())
        try:
            await asyncio.gather(*work)
        finally:
            self._node.view_report = replace(self._describe(), is_active=False, fitness=Fitness.LEAVING)

    # The election -----------------------------------------------------------------------------------------------------

    def _describe(self) -> ViewReport:
        own = self._own
        child = self.child
        events = self._services.events
        is_idle = self._is_idle and not self._is_needed
        if is_idle:
            fitness = Fitness.CURRENT
            quiet_for = self._node.freeze.current.sealed_for
        else:
            fitness = _FITNESS.get(child.stored.state, Fitness.STARTING)
            quiet_for = child.stored.quiet_for
        if child.is_silent or child.stored.lacks_events or child.stored.needs_copy or self._needs_copy:
            fitness = Fitness.INCOMPLETE
        if not self._node.is_ready:
            fitness = min(fitness, Fitness.STARTING)
        return ViewReport(
            generation=own.number,
            term=own.term,
            folder=own.folder,
            rebuilt_at=own.rebuilt_at,
            is_active=child.is_active,
            fitness=fitness,
            is_needed=self._is_needed,
            has_files=self._is_needed or self._has_files,
            has_room=self._has_space,
            keeps_old_data=child.keeps_old_data,
            is_restoring=child.stored.state == "starting" and self._has_restored_history,
            is_replicated=is_idle or child.stored.is_replicated,
            attention=child.stored.attention,
            last_gap=child.stored.last_gap,
            known_events=events.last_position,
            stored_events=child.stored.event_position,
            archived_events=events.archived_position,
            rewritten_erasures=child.stored.rewritten_erasures,
            quiet_for=quiet_for,
            runs_connectors=child.stored.runs_connectors,
            has_monitors=False if is_idle else child.stored.has_monitors,
            prepared_cells=self._node.layout.cells if is_idle else child.stored.prepared_cells,
            keeps_connector_jobs=child.connector_default.connectors_off.is_set,
            runs_agents=child.stored.runs_agents,
            keeps_agent_jobs=child.connector_default.agents_off.is_set,
            lag_ms=math.ceil(1000 * child.lag.measure_curable()) if child.is_active else 0,
        )

    def _check_disk(self) -> None:
        """Read what `_describe` reports about the disk.

        Requests call `_describe` too, and must neither wait for the disk nor fail with it.
        """
        try:
            self._has_space = self._node.capacity.disk.spare_bytes >= _AMPLE_SPACE_BYTES
            # This runs four times a second, and one listing costs a fraction of the searches.
            names = os.listdir(self._data)  # noqa: PTH208
            self._has_restored_history = RESTORED_HISTORY in names
            has_damaged = any(_DAMAGED_MARK in name for name in names)
            has_damaged = has_damaged and any(any(self._data.glob(pattern)) for pattern in _DAMAGED_DATA)
            self.child.keeps_old_data = has_damaged or self._versions.keeps_previous
        except OSError:
            self._has_space = False

    async def _take_part(self) -> None:
        events = self._services.events
        while True:
            self._check_disk()
            self.child.connector_default.remember()
            for peer in filter(None, self._node.list_peer_views().values()):
                events.archived_position = max(events.archived_position, peer.archived_events)
                if peer.known_events or (peer.is_needed and peer.generation):
                    self.wake()
            if self.is_here:
                with suppress(OSError):
                    self._check_files(self.look_around())
                with suppress(RequestFailed):
                    await self._check_role(self.look_around())
            self._node.view_report = self._describe()
            await self._node.idling.pause(TICK_SECONDS)

    def _check_files(self, election: Election) -> None:
        own = self._own
        child = self.child
        if self.checkpoints.has_damage and election.has_other_current(self._node.layout.node_id):
            logger.error("view_needs_copy reason=file_damaged")
            self.checkpoints.has_damage = False
            self._needs_copy = True
            child.stop()
        rebuilt_at = max(child.stored.rebuilt_at, *(view.rebuilt_at for view in election.views.values()))
        if child.is_active and rebuilt_at > own.rebuilt_at:
            own = replace(own, rebuilt_at=rebuilt_at)
            self._store(own)
        is_outdated = child.stored.needs_copy or rebuilt_at > own.rebuilt_at
        self._needs_copy = (self._needs_copy or is_outdated) and not child.is_active
        if own.number and own.number != election.generation:
            child.stop()
            self._store(replace(own, number=0))
        elif election.choose_founder(time.monotonic() - self._vacant_since) == self._node.layout.node_id:
            self._store(replace(own, number=read_wall_ms(), folder=own.folder or str(self._data.resolve())))
        elif not own.number and not self._has_files and not self._is_needed:
            for peer in election.views.values():
                if peer.generation == election.generation != 0 and not peer.has_files:
                    self._store(replace(own, number=peer.generation, folder=peer.folder))
        elif self._needs_copy:
            child.stop()

    async def _check_role(self, election: Election) -> None:
        child = self.child
        own_id = self._node.layout.node_id
        child.has_current_standby = election.has_other_current(election.active)
        child.has_peer_with_room = election.has_other_with_space(own_id)
        if child.is_active and child.has_current_standby:
            fitness = election.views[own_id].fitness
        else:
            fitness = Fitness.CURRENT
        if fitness < Fitness.BEHIND:
            self._unfit_ticks += 1
        else:
            self._unfit_ticks = 0
        is_unfit = fitness == Fitness.INCOMPLETE or self._unfit_ticks > _UNFIT_TICKS
        if child.is_active and (election.active != own_id or is_unfit):
            logger.info("view_deactivated")
            child.stop()
        if election.active is None:
            self._node.idling.note_work()
        if election.active is not None or not self._node.is_ready:
            self._vacant_since = time.monotonic()
        is_chosen = self._node.is_ready and election.choose_successor(time.monotonic() - self._vacant_since) == own_id
        self._chosen_ticks = self._chosen_ticks + 1 if is_chosen else 0
        if self._chosen_ticks >= _CHOSEN_TICKS:
            # The view's first answer must have the events that the lost node has acknowledged last.
            await self._services.events.refresh()
            if self.look_around().active is None and self._own.number:
                logger.info("view_activated")
                child.is_active = True
                child.has_news.set()
                term = max(read_wall_ms(), *(view.term + 1 for view in election.views.values()))
                with suppress(OSError):
                    self._store(replace(self._own, term=term))

    def _store(self, generation: Generation) -> None:
        self._own = generation
        generation.write(self._data)

    # The process and its files ----------------------------------------------------------------------------------------

    async def _wait_until_needed(self) -> None:
        while not self._is_needed and not self._is_idle:
            try:
                # This node may have lost its folder.
                heads = await self._services.entries.read_head(), await self._services.events.refresh()
            except RequestFailed:
                await asyncio.sleep(self.log_poll_seconds)
            else:
                self._is_needed |= any(head.id for head in heads)
                self._is_idle = True
        while not self._is_needed and not any(state.processes or state.messages for state in self._node.list_states()):
            self._hold_logs(None)
            await self.child.has_news.wait()
            self.child.has_news.clear()
        self._is_needed = True
        self._hold_logs(0)

    def _hold_logs(self, position: int | None) -> None:
        for replica in self._node.replicas.values():
            replica.snapshotting.viewed_position = position

    async def _keep_running(self) -> None:
        await self._wait_until_needed()
        loop = asyncio.get_running_loop()
        pause = 0.5
        while True:
            started_at = loop.time()
            try:
                await self._provide_files()
                await self._start_log_server()
                await self.child.run(self._own.number)
            except Exception as error:  # noqa: BLE001 - whatever it is, the view is started again
                logger.error("view_failed reason=%s", describe_failure(error))
            if self.child.is_dozing:
                await self._node.idling.wait_for_work()
                await asyncio.sleep(_ANSWER_FIRST_SECONDS)
                continue
            self._node.idling.note_work()
            with suppress(OSError):
                if self._node.layout.is_cluster and not Generation.read(self._data).number:
                    self._own = replace(self._own, number=0)
            if loop.time() - started_at > _MAX_RESTART_SECONDS:
                pause = 0.5
            else:
                pause = min(2 * pause, _MAX_RESTART_SECONDS)
            was_active = self.child.is_active
            deadline = loop.time() + pause
            while loop.time() < deadline and self.child.is_active == was_active:
                await asyncio.sleep(TICK_SECONDS)

    async def _start_log_server(self) -> None:
        """A doze may have stopped it, and the view reads the logs on a connection of its own."""
        if not self._node.layout.is_cluster and self._node.is_ready:
            with suppress(RequestFailed):
                await self._node.connect_to_log()

    async def _provide_files(self) -> None:
        """Return when this node has the cluster's files, or is chosen although they have a gap."""
        while not self.child.is_active and (self._needs_copy or not self._own.number):
            election = self.look_around()
            self._hold_logs(None if election.has_earlier_view else 0)
            source = election.choose_source(self._node.layout.node_id, self._tried_sources)
            if source is None:
                peer = None
            else:
                peer = election.views.get(source)
            if source is not None and peer and peer.is_replicated and peer.fitness >= Fitness.BEHIND:
                # A peer may lack the disk space for a checkpoint, or have damaged files, while another can serve.
                self._tried_sources.append(source)
                return await self._copy_files(source, peer)
            await asyncio.sleep(TICK_SECONDS)
        return None

    async def _copy_files(self, node_id: int, peer: ViewReport) -> None:
        with ExitStack() as stack:
            folder = self.checkpoints.make_folder(stack)
            if (await self.checkpoints.take(node_id, folder, stack)).damaged_files:
                raise Unavailable("The other node's files are damaged.")
            await asyncio.to_thread(sync_tree, folder)
            self._store(replace(self._own, number=0))
            shutil.rmtree(self._data / RESTORED_HISTORY, ignore_errors=True)
            for name, original in ORIGINALS.items():
                file = self._data / original
                shutil.rmtree(file.parent, ignore_errors=True)
                if (folder / name).exists():
                    file.parent.mkdir(mode=0o700)
                    rename_durably(folder / name, file)
        self._store(replace(self._own, number=peer.generation, folder=peer.folder, rebuilt_at=peer.rebuilt_at))
        await self.checkpoints.forget_damage()
        self._needs_copy = False
        logger.info("view_copied node=%d", node_id)

    async def _scrub(self) -> None:
        """Find damage in pages that nothing reads, while another node still has whole files to copy.

        Damage that was reported before the start is checked at once, because the file may have been replaced.
        """
        while True:
            is_reported = bool(self.checkpoints.list_reports())
            if not is_reported and not self._node.layout.is_cluster:
                return
            await asyncio.sleep(_RECHECK_SECONDS if is_reported else FIRST_SCRUB_SECONDS)
            if self.state == "current":
                with suppress(Unavailable, OSError):
                    await self.checkpoints.scrub()
                    logger.info("view_scrubbed has_damage=%s", self.checkpoints.has_damage)
                    await asyncio.sleep(_SCRUB_SECONDS)

    async def _watch_event_log(self) -> None:
        events = self._services.events
        is_cluster = self._node.layout.is_cluster
        checked_at = time.monotonic()
        while True:
            known = max((view.known_events for view in self._node.list_peer_views().values() if view), default=0)
            is_due = events.last_position and time.monotonic() - checked_at >= _TRUNCATION_SECONDS
            if not is_cluster:
                self._check_disk()
            with suppress(RequestFailed, OSError):
                if is_due or events.head is None or known > events.last_position:
                    await events.refresh()
                if is_due:
                    checked_at = time.monotonic()
                    await events.truncate([view.stored_events for view in self.look_around().views.values()])
            if is_cluster or events.head is None:
                await self._node.idling.pause(self.log_poll_seconds)
            else:
                await asyncio.sleep(_TRUNCATION_SECONDS)
                await self._node.idling.wait_for_work()
