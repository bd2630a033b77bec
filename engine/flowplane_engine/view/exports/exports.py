"""The cluster's exports. Their work begins, and its code is loaded, when there is one."""

from __future__ import annotations

import asyncio
import secrets
from pathlib import Path
from typing import TYPE_CHECKING, Final, Literal

import msgspec

from flowplane_engine.view.exports.search.settings import SearchSettings
from flowplane_engine.view.protocol import EXPORTS_FILE
from flowplane_engine.view.secret_files import read_entries, write_entries
from flowplane_engine.view.store.database import count_rebuilds

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.exports.exporter import Exporter
    from flowplane_engine.view.exports.journal import Journal
    from flowplane_engine.view.follower import Follower
    from flowplane_engine.view.protocol import ViewSettings
    from flowplane_engine.view.stalls.stall import Stall

_CHECK_SECONDS: Final = 1.0


class Export(msgspec.Struct, frozen=True, kw_only=True):
    """What goes where."""

    id: str = msgspec.field(default_factory=lambda: f"ex_{secrets.token_hex(8)}")
    kind: Literal["search"]
    destination: SearchSettings
    includes_variables: bool
    created_at: int


class Exports:
    """Keeps an exporter running for each export.

    Attributes:
        exporters: by the ids of their exports.
    """

    def __init__(self, database: sqlite3.Connection, follower: Follower, settings: ViewSettings) -> None:
        self.exporters: dict[str, Exporter] = {}
        self._database = database
        self._follower = follower
        self._settings = settings
        self._file = Path(settings.data) / EXPORTS_FILE
        self._journal: Journal | None = None
        self._tasks: list[asyncio.Task[None]] = []
        self._has_any = asyncio.Event()
        if exports := read_entries(self._file, Export):
            self._open(exports)

    def add(self, export: Export) -> None:
        """Store an export, which begins with the history that the view has. Raises `OSError`."""
        self._store([*self._list(), export])

    def delete(self, export_id: str) -> None:
        """Delete an export. Its destination keeps what it has. Raises `OSError`."""
        self._store([export for export in self._list() if export.id != export_id])

    def find_lags(self) -> list[Stall]:
        """Return a stall for each export that lags."""
        return [stall for exporter in self.exporters.values() if (stall := exporter.find_lag())]

    async def run(self) -> None:
        """Run until this is cancelled."""
        try:
            while await self._has_any.wait():
                if self._journal and self._journal.build != count_rebuilds(self._database):
                    self._open(self._list())
                self._tasks = self._tasks or [asyncio.create_task(it.run()) for it in self.exporters.values()]
                for task in self._tasks:
                    if task.done():
                        task.result()
                await asyncio.sleep(_CHECK_SECONDS)
        finally:
            self._stop()

    def _list(self) -> list[Export]:
        return [exporter.export for exporter in self.exporters.values()]

    def _store(self, exports: list[Export]) -> None:
        write_entries(self._file, exports)
        self._open(exports)

    def _stop(self) -> None:
        while self._tasks:
            self._tasks.pop().cancel()

    def _open(self, exports: list[Export]) -> None:
        from flowplane_engine.view.exports.exporter import Exporter  # noqa: PLC0415
        from flowplane_engine.view.exports.journal import Journal  # noqa: PLC0415

        self._stop()
        journal = self._journal = Journal(self._database, [export.id for export in exports])
        self.exporters = {it.id: Exporter(it, journal, self._follower, self._settings) for it in exports}
        if exports:
            self._has_any.set()
        else:
            self._has_any.clear()
