"""The cluster's exports. Their work begins, and its code is loaded, when there is one."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.messages import Section
from flowplane_engine.view.destinations.base.export import Dependencies
from flowplane_engine.view.destinations.registry import EXPORTS
from flowplane_engine.view.feeds.instance_context import find_business_key
from flowplane_engine.view.outbound.probes import Inconclusive

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterable, Sequence

    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.destinations.base.export import Export
    from flowplane_engine.view.exports.exporter import Exporter
    from flowplane_engine.view.feeds.journal import Journal
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.settings.store import SettingsStore
    from flowplane_engine.view.stalls.stall import Stall

_CHECK_SECONDS: Final = 1.0


class ClusterName(msgspec.Struct, frozen=True):
    """How the first cell names the cluster. Without an audience, each cell would use the name of its own folder."""

    name: str
    id: str = "cluster"


class Exports:
    """Keeps an exporter running for each export.

    Attributes:
        exporters: by the ids of their exports, the oldest first.
        withheld_since: since when all of them wait for the erasures that a restore has undone, or 0.
    """

    def __init__(
        self, database: sqlite3.Connection, follower: Follower, settings: ViewSettings, store: SettingsStore
    ) -> None:
        self.exporters: dict[str, Exporter] = {}
        self.withheld_since = 0
        self._view = Dependencies(database, follower, settings, self._find_business_key)
        self._store = store
        self._is_sending = False
        self._journals: dict[type[Journal], Journal] = {}
        self._tasks: dict[Exporter, asyncio.Task[None]] = {}
        self._has_any = asyncio.Event()
        follower.before_rebuild.append(self._note_rebuild)
        self.reload()

    @property
    def cluster(self) -> str:
        """The name that tells this cluster from others at a destination. It is the same in all cells."""
        return self._view.settings.cluster

    def reload(self) -> None:
        """Read the stored exports."""
        exports = self._read_stored()
        if exports or self.exporters:
            self._open(exports)

    def expect(self, files: Iterable[bytes]) -> None:
        """Begin the copies that these files of the first cell call for. As in `change`, that precedes their writing."""
        for file in files:
            for entry in msgspec.json.decode(file):
                with suppress(KeyError, TypeError, msgspec.ValidationError):
                    exporter = self.exporters[entry["id"]]
                    if msgspec.convert(entry, type(exporter.export)).needs_copy(exporter.export):
                        exporter.copy_again()

    def adopt_stored(self) -> None:
        """As the active view, follow the exports that were copied from the first cell."""
        cluster = self.cluster
        exports = self._read_stored()
        if cluster != self.cluster:
            self._open(exports)
        elif exports != self.list_all():
            self._update(exports)

    def _read_stored(self) -> list[Export]:
        for cluster in self._store.open(Section.FIRST_CELL, ClusterName).values():
            self._view = self._view._replace(
                settings=msgspec.structs.replace(self._view.settings, cluster=cluster.name)
            )
        self._stored = self._store.open(Section.EXPORTS, EXPORTS)
        return sorted(self._stored.values(), key=lambda export: export.created_at)

    def _find_business_key(self, instance: int) -> str | None:
        return find_business_key(self._view.database, self._store.opened[Section.BUSINESS_KEYS], instance)

    def list_all(self) -> list[Export]:
        """Return the exports."""
        return [exporter.export for exporter in self.exporters.values()]

    def add(self, export: Export) -> None:
        """Store an export. Raises `OSError`."""
        self._stored.put(export)
        self._update([*self.list_all(), export])

    def change(self, export: Export) -> None:
        """Replace an export, which continues at its position. Raises `OSError`."""
        exporter = self.exporters[export.id]
        # This comes first, because a needless copy does no harm, and a missing one does.
        if export.needs_copy(exporter.export):
            exporter.copy_again()
        self._stored.put(export)
        self._update([export if it.id == export.id else it for it in self.list_all()])

    def delete(self, export_id: str) -> None:
        """Delete an export. Its destination keeps what it has. Raises `OSError`."""
        self._stored.delete(export_id)
        self._update([it for it in self.list_all() if it.id != export_id])

    async def probe(self, export_id: str) -> str:
        """Try an export's destination, on other connections than those of its exporter."""
        if (exporter := self.exporters.get(export_id)) is None:
            raise Inconclusive("Somebody has removed the export meanwhile.")
        _, destination = exporter.export.connect(self._view)
        try:
            return await destination.probe()
        finally:
            await destination.close()

    def find_lags(self) -> list[Stall]:
        """Return the stalls of the exports that lag, or have lost records."""
        found = (stall for exporter in self.exporters.values() for stall in (exporter.find_lag(), exporter.find_loss()))
        return [stall for stall in found if stall]

    def begin_sending(self) -> None:
        """Stop being a standby."""
        self._is_sending = True

    def stop_sending(self) -> None:
        """A page that is on its way is sent again later, with the same ids."""
        self._stop()
        self.note_progress()
        self._is_sending = False

    def note_progress(self) -> None:
        """Add a milestone to each journal, and relate each export's position to the logs."""
        if self._view.follower.is_complete:
            for journal in {exporter.journal for exporter in self.exporters.values()}:
                journal.milestones.add(self._view.follower.positions)
            for exporter in self.exporters.values():
                (exporter.note_progress if self._is_sending else exporter.follow_active)()

    async def run(self) -> None:
        """Keep the journals until this is cancelled."""
        try:
            while await self._has_any.wait():
                if not all(journal.is_current for journal in self._journals.values()):
                    self._open(self.list_all())
                self.note_progress()
                active = [it for it in self.exporters.values() if self._is_sending and not it.export.is_paused]
                self._tasks |= {it: asyncio.create_task(it.run()) for it in active if it not in self._tasks}
                for task in self._tasks.values():
                    if task.done():
                        task.result()
                await asyncio.sleep(_CHECK_SECONDS)
        finally:
            self._stop()

    def _note_rebuild(self) -> None:
        """What a standby has not skipped yet is no loss, because the active view sends it."""
        if self._is_sending:
            skipped = self._view.follower.list_skipped_by_rebuild()
            for exporter in self.exporters.values():
                exporter.note_rebuild(skipped)

    def _stop(self, kept: Iterable[Exporter] = ()) -> None:
        for exporter in self._tasks.keys() - kept:
            self._tasks.pop(exporter).cancel()

    def _update(self, exports: list[Export]) -> None:
        """The unchanged ones go on. A new start would repeat their page, and end a pause that a server asked for."""
        self._open(exports, [it for it in self.exporters.values() if it.export in exports and it.journal.is_current])

    def _open(self, exports: list[Export], kept: Sequence[Exporter] = ()) -> None:
        from flowplane_engine.view.exports.exporter import Exporter  # noqa: PLC0415

        self._stop(kept)
        parts = [(export, *export.connect(self._view)) for export in exports]
        for kind in {feed.journal for _, feed, _ in parts} - self._journals.keys():
            self._journals[kind] = kind(self._view.database)
        for kind, journal in self._journals.items():
            served = [export for export, feed, _ in parts if feed.journal is kind]
            journal.serve(
                served, keeps_others=journal.is_shared and not all(self._stored.is_complete(type(it)) for it in served)
            )
        self.exporters = {
            export.id: Exporter(export, self._journals[feed.journal], feed, destination, self._view)
            for export, feed, destination in parts
        } | {it.export.id: it for it in kept}
        if exports:
            self._has_any.set()
        else:
            self._has_any.clear()
