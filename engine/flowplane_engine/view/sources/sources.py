"""The cluster's sources. Kafka's client is loaded when there is one."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.messages import Section
from flowplane_engine.view.events.file import LaterFormat
from flowplane_engine.view.sources.dependencies import Dependencies
from flowplane_engine.view.sources.source import Source

if TYPE_CHECKING:
    from flowplane_engine.view.settings.store import SettingsStore
    from flowplane_engine.view.sources.ranges import Range
    from flowplane_engine.view.sources.reader import Reader
    from flowplane_engine.view.stalls.stall import Stall

MAX_SOURCES: Final = 10


class Sources:
    """Keeps a reader running for each source.

    Attributes:
        readers: by the ids of their sources.
    """

    def __init__(self, view: Dependencies, store: SettingsStore) -> None:
        self.readers: dict[str, Reader] = {}
        self._view = view
        self._store = store
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._has_changed = asyncio.Event()
        self.reload()

    def reload(self) -> None:
        """Read the stored sources. No reader may be running."""
        self._stored = self._store.open(Section.SOURCES, Source)
        for deleted in self.readers.keys() - self._stored.keys():
            self.readers[deleted].position.delete()
        # After a downgrade, the sources rest with the file of their offsets.
        with suppress(LaterFormat):
            self.readers = {source.id: self._open(source) for source in self._stored.values()}

    def add(self, source: Source) -> Reader:
        """Store a source, which begins to read. Raises `OSError` and `LaterFormat`."""
        reader = self._open(source)
        self._stored.put(source)
        self.readers[source.id] = reader
        self._has_changed.set()
        return reader

    def change(self, source: Source) -> None:
        """Replace a source, which continues at its offsets. Raises `OSError`."""
        self._stored.put(source)
        reader = self.readers[source.id]
        reader.change(source)
        # Half a page would be published again, and after a long pause the engine no longer knows its messages.
        if source.id in self._tasks and not reader.is_taking:
            self._tasks[source.id].cancel()
        self._has_changed.set()

    def rewind(self, source: Source, ranges: list[Range]) -> None:
        """Replace a source, which reads these records again. Raises `OSError`."""
        position = self._interrupt(source).position
        position.tally.rewind_count = source.rewind_count
        position.go_back(ranges)

    def cancel_rewinds(self, source: Source) -> None:
        """Replace a source, which continues where it was before it went back. Raises `OSError`."""
        self._interrupt(source).position.cancel_rewinds()

    def _interrupt(self, source: Source) -> Reader:
        self.change(source)
        # The end of its page would overwrite the new offsets.
        if task := self._tasks.get(source.id):
            task.cancel()
        return self.readers[source.id]

    def delete(self, source_id: str) -> None:
        """Delete a source with its offsets. Its events stay. Raises `OSError`."""
        self._stored.delete(source_id)
        if task := self._tasks.pop(source_id, None):
            task.cancel()
        self.readers.pop(source_id).position.delete()

    def find_lags(self) -> list[Stall]:
        """Return the stalls of the sources that lag, lose records or skip them."""
        return [stall for reader in self.readers.values() for stall in reader.find_stalls()]

    async def run(self) -> None:
        """Run until this is cancelled."""
        try:
            while True:
                for reader in self.readers.values():
                    reader.follow_timeline()
                active = {key for key, reader in self.readers.items() if not reader.source.is_paused}
                for source_id in active - self._tasks.keys():
                    self._tasks[source_id] = task = asyncio.create_task(self.readers[source_id].run())
                    task.add_done_callback(lambda _: self._has_changed.set())
                await self._has_changed.wait()
                self._has_changed.clear()
                self._tasks = {key: task for key, task in self._tasks.items() if not task.cancelled()}
                for task in self._tasks.values():
                    if task.done():
                        task.result()
        finally:
            while self._tasks:
                self._tasks.popitem()[1].cancel()

    def _open(self, source: Source) -> Reader:
        from flowplane_engine.view.sources.kinds import EventReader, MessageReader  # noqa: PLC0415

        return (MessageReader if source.message else EventReader)(source, self._view, self._stored.put)
