"""Keeps an erased event from turning a later one with the same source and id into a repetition.

Each view applies an erasure in its own time. One that still has the erased event would drop the later one, and then
erase the first. So a view removes such an original when the later event arrives.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.erasures import decode_erasures
from flowplane_engine.protocol.messages import Section
from flowplane_engine.view.actions.erasure.removal import remove_events
from flowplane_engine.view.actions.erasure.search import Search
from flowplane_engine.view.settings.replication.files import Files, split_entry

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterable

    from flowplane_engine.protocol.erasures import Erasure
    from flowplane_engine.protocol.events.records import Batch
    from flowplane_engine.view.events.store import RemoveOriginals
    from flowplane_engine.view.settings.replication.replicator import Replicator

_ORIGINAL: Final = "SELECT number FROM events WHERE source = ? AND id = ? AND received_at <= ?"


class ErasedOriginals:
    """It keeps its search between batches, because building one takes up to 50 ms."""

    def __init__(self, erasures: Iterable[Erasure] = ()) -> None:
        self._times: dict[str, int] = {}
        self._search: Search | None = None
        self._use(erasures)

    async def prepare(self, list_own: Callable[[], list[Erasure]], replicator: Replicator | None) -> RemoveOriginals:
        """Return `remove` for all erasures that were acknowledged before this call. Raises `RequestFailed`."""
        entry = await replicator.read_if_newer(f"{Files.kind}/{Section.ERASURES}") if replicator else b""
        newer = [erasure for content in split_entry(entry).values() for erasure in decode_erasures(content)]
        self._use([*list_own(), *newer])
        return self.remove

    def remove(self, database: sqlite3.Connection, batch: Batch) -> None:
        """Delete the stored events that a batch repeats, if they were erased before it arrived."""
        if self._search is None:
            return
        until = max(self._times.values())
        numbers = []
        for event in batch.events:
            for (number,) in database.execute(_ORIGINAL, (event.source, event.id, until)).fetchall():
                naming = self._search.list_naming_event(database, number)
                if ids := [it for it in naming if self._times[it] < batch.received_at]:
                    numbers.append(number)
                    database.executemany("REPLACE INTO erasures_to_finish VALUES (?)", zip(ids))
        if numbers:
            remove_events(database, numbers)

    def _use(self, erasures: Iterable[Erasure]) -> None:
        with_key = [it for it in erasures if it.business_key]
        times = {it.id: it.created_at for it in with_key}
        if times != self._times:
            self._times = times
            self._search = Search(with_key, key_sources=frozenset()) if with_key else None


def list_erasures_to_finish(database: sqlite3.Connection) -> set[str]:
    """Return the ids of the erasures whose events `ErasedOriginals` has deleted. The file may still have the bytes."""
    return {it for (it,) in database.execute("SELECT id FROM erasures_to_finish")}


def forget_erasures_to_finish(database: sqlite3.Connection, ids: Iterable[str]) -> None:
    """Note that these erasures will rewrite the file."""
    database.executemany("DELETE FROM erasures_to_finish WHERE id = ?", zip(ids))
