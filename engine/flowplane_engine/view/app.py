"""The parts of the view, connected with each other."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import TYPE_CHECKING

from flowplane_engine.protocol.key_variables import KeyVariable
from flowplane_engine.protocol.messages import FOLDER, Section
from flowplane_engine.view.actions.erasure.erasures import Erasures
from flowplane_engine.view.actions.erasure.originals import ErasedOriginals
from flowplane_engine.view.actions.manual.first_attempts import FirstAttempts
from flowplane_engine.view.actions.repairs.handover import Handover
from flowplane_engine.view.actions.repairs.previews import Previews
from flowplane_engine.view.actions.repairs.runner import RepairRunner
from flowplane_engine.view.alerts.alerts import Alerts
from flowplane_engine.view.change_log.log import ChangeLog
from flowplane_engine.view.connectors.catalogue import ConnectorCatalogue
from flowplane_engine.view.connectors.maskings import Maskings
from flowplane_engine.view.connectors.runtime import HttpConnectors
from flowplane_engine.view.connectors.settings import ConnectorSettings
from flowplane_engine.view.drafts.store import DraftStore
from flowplane_engine.view.events.follower import EventFollower
from flowplane_engine.view.events.origin import name_own_sources
from flowplane_engine.view.events.store import EventStore
from flowplane_engine.view.exports.exports import Exports
from flowplane_engine.view.history.follower import Follower, ViewState
from flowplane_engine.view.monitors.comparison.comparisons import Comparisons
from flowplane_engine.view.monitors.dependencies import Dependencies as MonitorDependencies
from flowplane_engine.view.monitors.monitors import Monitors
from flowplane_engine.view.monitors.tables import add_wait_functions
from flowplane_engine.view.node_client.cells import CellViews, SendToCell
from flowplane_engine.view.node_client.client import NodeClient
from flowplane_engine.view.performance.tracker import PerformanceTracker
from flowplane_engine.view.playing.player import Player
from flowplane_engine.view.queries.camunda7.unsupported import UNSUPPORTED_TABLE
from flowplane_engine.view.queries.saved_views import SAVED_VIEW_TABLE
from flowplane_engine.view.queries.scans import Scans
from flowplane_engine.view.sender_keys.keys import SenderKeys
from flowplane_engine.view.settings.damaged_files import was_set_aside
from flowplane_engine.view.settings.replication.replicator import RETRY_SECONDS
from flowplane_engine.view.settings.retention import Retention
from flowplane_engine.view.settings.store import SettingsStore
from flowplane_engine.view.shared_settings.sharing import SettingsSharing
from flowplane_engine.view.sources.dependencies import Dependencies
from flowplane_engine.view.sources.sources import Sources
from flowplane_engine.view.stalls.all_cells import ClusterStalls
from flowplane_engine.view.stalls.defects import find_defects
from flowplane_engine.view.stalls.early_deletions import find_early_deletions
from flowplane_engine.view.stalls.finder import StallFinder
from flowplane_engine.view.stalls.holds import Holds
from flowplane_engine.view.stalls.incidents import add_error_functions
from flowplane_engine.view.stalls.missing_nodes import find_missing_nodes
from flowplane_engine.view.stalls.own_lag import find_own_lag
from flowplane_engine.view.stalls.ranking import rank
from flowplane_engine.view.stalls.shared_rows import SharedRows
from flowplane_engine.view.stalls.shortages import Shortages
from flowplane_engine.view.tasks.counters import TaskCounters
from flowplane_engine.view.tasks.notes import NOTE_TABLES, delete_unused_notes
from flowplane_engine.view.tasks.options import ChosenColumns

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Awaitable, Callable

    from flowplane_engine.protocol.connectors import Models
    from flowplane_engine.protocol.event_log import Appended
    from flowplane_engine.protocol.messages import Command, Progress, Response, ViewSettings
    from flowplane_engine.protocol.versions import ReadVersions, Versions
    from flowplane_engine.view.events.store import RemoveOriginals
    from flowplane_engine.view.settings.replication.replicator import Replicator
    from flowplane_engine.view.stalls.stall import Stall


class View:
    """All parts share one connection to the file."""

    def __init__(
        self,
        database: sqlite3.Connection,
        progress: Progress,
        settings: ViewSettings,
        send_command: Callable[[Command], Awaitable[Response]],
        replicator: Replicator | None = None,
        append_events: Callable[[bytes], Awaitable[Appended]] | None = None,
        *,
        read_models: Callable[[list[int]], Awaitable[Models]] | None = None,
        read_versions: Callable[[ReadVersions], Awaitable[Versions]] | None = None,
        catch_up: Callable[[], Awaitable[None]] | None = None,
        send_to_cell: SendToCell | None = None,
    ) -> None:
        """`send_command` runs the commands of routes, repairs, erasures, sources and connectors."""
        self._send_command = send_command
        self._replicator = replicator
        self._append_events = append_events
        self.node = NodeClient(send_command, catch_up)
        node_for_repairs = NodeClient(self._send_for_repair, catch_up)
        self.database = database
        self.settings = settings
        self.store = store = SettingsStore(Path(settings.data))
        self.follower = Follower(database, progress, was_damaged=was_set_aside(Path(settings.data, FOLDER)))
        self.change_log = ChangeLog(database, self.follower)
        store.watch = self.change_log.recording
        self.cells = CellViews(lambda: self.follower.progress.cells, send_to_cell)
        self.events = EventStore(self.follower, settings)
        self.scans = Scans(database, self.events.list_databases, (add_error_functions, add_wait_functions))
        self._originals = ErasedOriginals()
        self.event_follower = EventFollower(self.events, self.follower, database, self._prepare_removal)
        self.follower.others.append(self.event_follower.follow)
        shared = SharedRows(database, self.cells)
        holds = Holds(shared)
        self._shortages = Shortages()
        self.performance = PerformanceTracker(database, self.follower, store)
        self.stalls = StallFinder(
            shared, lambda stalls: holds.explain(stalls, self.follower.progress), self.performance.find_stalls
        )
        self.all_stalls = ClusterStalls(self.stalls, self.follower, self.cells, self.find_stalls, self.refresh_stalls)
        self.retention = Retention(store)
        self.key_variables = store.open(Section.BUSINESS_KEYS, KeyVariable)
        self.erasures = Erasures(
            database,
            self.follower,
            self.events,
            store,
            node_for_repairs,
            self._forget_copies,
            cells=self.cells,
            key_sources=settings.key_sources,
            scans=self.scans,
        )
        self.attempts = FirstAttempts(database, replicator.confirm if replicator else None)
        self.changing_sample = asyncio.Lock()
        self.previews = Previews()
        self.repairs = RepairRunner(
            database,
            self.follower,
            node_for_repairs,
            lambda keys: self.erasures.delete(keys, settings.own_sources),
        )
        self.handover = Handover(
            database, self.follower, self.cells, self.repairs, replicator.confirm if replicator else None
        )
        self.exports = Exports(database, self.follower, settings, store)
        self.sources = Sources(
            Dependencies(self.events, self.follower, settings, self.node, self.cells, self._append_for_source), store
        )
        for_monitors = MonitorDependencies(
            database,
            self.follower,
            self.events,
            self.stalls,
            name_own_sources(settings),
            self.retention,
            self.cells,
            self.erasures.list_erased_elsewhere,
        )
        self.monitors = Monitors(for_monitors, store)
        catalogue = ConnectorCatalogue(database, read_models, self.cells)
        self.connectors = HttpConnectors(
            ConnectorSettings(store), catalogue, self.follower, settings.networks, self.node, Maskings(database)
        )
        self.stalls.runs_connector = self.connectors.runs
        self.drafts = DraftStore(store)
        self.player = Player(read_versions, self.drafts)
        self.sender_keys = SenderKeys(store, settings.oldest_token_version)
        self.task_columns = store.open(Section.TASK_COLUMNS, ChosenColumns)
        self.task_counters = TaskCounters(database)
        database.executescript(NOTE_TABLES + UNSUPPORTED_TABLE + SAVED_VIEW_TABLE)
        self.sharing = SettingsSharing(self)
        self.comparisons = Comparisons(store)
        self.alerts = Alerts(database, self.follower, settings, store, self.all_stalls, self.monitors.list_unevaluated)
        self.alerts.deliveries.replicate = replicator.confirm if replicator else None
        # In a cluster, the active view may still finish an entry. The replicator decides when it takes over.
        if not settings.generation:
            self.change_log.recover(store)

    @property
    def retention_time(self) -> int:
        """The time by which history ages. A test that skips a year still asserts on what came before."""
        if self.settings.is_test:
            return 0
        return self.follower.progress.now

    async def _prepare_removal(self) -> RemoveOriginals:
        return await self._originals.prepare(self.erasures.list_with_restored, self._replicator)

    def reload(self) -> None:
        """As a standby, read the settings again."""
        for part in (self.exports, self.sources, self.monitors, self.alerts, self.erasures):
            part.reload()
        self.connectors.settings.reload()
        self.drafts.reload()
        self.sender_keys.reload()
        self.reload_history_settings()

    def reload_history_settings(self) -> None:
        """Read the settings again that decide what the history keeps and shows."""
        self.retention.reload()
        self.task_columns = self.store.open(Section.TASK_COLUMNS, ChosenColumns)
        self.performance.reload()
        self.key_variables = self.store.open(Section.BUSINESS_KEYS, KeyVariable)

    async def refresh_stalls(self, now: int) -> None:
        """Run the searches behind `find_stalls` as scans. A costly one would otherwise hold up the view's thread."""
        await self.stalls.refresh(self.scans, now)
        await self.monitors.refresh_stalls(self.scans, now)

    def find_stalls(self, now: int | None) -> list[Stall]:
        """Return what is stuck in this cell at this time, the most urgent first. Without one, only what lags."""
        if self.follower.state is ViewState.NO_SPACE and not self.follower.as_of:
            # The view has started paused, so every wait in its tables may have ended long ago.
            now = None
        if now is None:
            in_workflows = []
        else:
            in_workflows = [*self.stalls.find(now), *self.monitors.find_stalls(now)]
        lags = [*self.exports.find_lags(), *self.sources.find_lags()]
        progress = self.follower.progress
        of_nodes = [*find_missing_nodes(progress), *self._shortages.find(progress), *find_own_lag(self.follower)]
        of_nodes += find_defects(progress)
        unreadable = [stall for it in (self.store, self.events, self._replicator) if it for stall in it.find_stalls()]
        deletions = find_early_deletions(self.database, progress.now)
        return [*of_nodes, *rank(in_workflows), *lags, *deletions, *self.sender_keys.find_stalls(), *unreadable]

    def delete_leftovers(self) -> None:
        """Delete the replicated rows that have outlived their instances or tasks."""
        self.repairs.delete_old(self.retention_time)
        if self.follower.state is ViewState.CURRENT:
            delete_unused_notes(self.database, self.follower.as_of)

    def _forget_copies(self) -> None:
        self.stalls.forget()
        self.delete_leftovers()

    async def _send_for_repair(self, command: Command) -> Response:
        # A view that continues from the replica must know that this may have been sent.
        if self._replicator is not None:
            await self._replicator.confirm()
        return await self._send_command(command)

    async def _append_for_source(self, record: bytes) -> None:
        assert self._append_events is not None
        appended = await self._append_events(record)
        await self.event_follower.take(appended)
        while self.event_follower.find_position(appended.stream) < appended.position:
            await asyncio.sleep(RETRY_SECONDS)
