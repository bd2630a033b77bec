"""Deletes single instances and evaluations for the official clients, without the rest of their trees.

Their rows go at once. Rewriting files and logs is costly, so one erasure collects the deletions of half a minute.
"""

from __future__ import annotations

import secrets
import time
from collections import Counter
from itertools import groupby
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine.view.history.tables.database import count_rebuilds

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.protocol.erasures import Erasure
    from flowplane_engine.view.settings.store import Entries

COLLECTING_SECONDS: Final = 30.0
# All erasures are replicated as one entry. Only the latest deletions are repeated after a restore.
MAX_UNFINISHED: Final = 50_000
MAX_REMEMBERED: Final = 10_000
_MAX_UNFINISHED_ERASURES: Final = 50


def make_id() -> str:
    """Return the id of a new erasure."""
    return f"er_{secrets.token_hex(8)}"


class DeletionCollector:
    """Keeps the erasures of deletions few and small.

    Attributes:
        open_id: the erasure that still collects, and whose rows this process has deleted, or "".
    """

    def __init__(self, database: sqlite3.Connection) -> None:
        # For each restore, the time up to which deletions were forgotten by then.
        database.execute("CREATE TABLE IF NOT EXISTS forgotten_deletions (restored_at INTEGER PRIMARY KEY, time INT)")
        self.open_id = ""
        self._database = database
        self._opened_at = 0.0
        self._rebuilds = 0

    def add(self, entries: Entries[Erasure], erasure: Erasure) -> None:
        """Store further deletions, under a new id: the backup store confirms an erasure by that. Raises `OSError`."""
        if self.open_id in entries:
            _merge(entries, [entries[self.open_id], erasure])
        else:
            entries.put(erasure)
            self._opened_at, self._rebuilds = time.monotonic(), count_rebuilds(self._database)
        self.open_id = erasure.id

    def note_restores(self, erasures: list[Erasure]) -> None:
        """Store for a new restore which deletions it cannot repeat."""
        forgotten_until = max((it.forgotten_until for it in erasures), default=0)
        query = "INSERT OR IGNORE INTO forgotten_deletions SELECT until, ? FROM undone_periods"
        self._database.execute(query, (forgotten_until,))

    def close_if_due(self, entries: Entries[Erasure]) -> None:
        """End the collecting, also if a rebuild may have brought the rows back. Raises `OSError`."""
        is_young = time.monotonic() - self._opened_at < COLLECTING_SECONDS
        if not self.open_id or (is_young and self._rebuilds == count_rebuilds(self._database)):
            return
        self.open_id = ""
        kept = sorted((it for it in entries.values() if it.is_deletion), key=_find_kind)
        for (is_clean, *_), group in groupby(kept, _find_kind):
            erasures = list(group)
            if is_clean:
                # After a restore, earlier deletions are cleaned again, and so later than the latest.
                *earlier, latest = sorted(erasures, key=lambda it: (it.created_at, it.clean_at))
                clean_at = max(it.clean_at for it in erasures)
                _merge(entries, [*earlier, replace(latest, clean_at=clean_at)], MAX_REMEMBERED)
            elif len(erasures) > _MAX_UNFINISHED_ERASURES:
                _merge(entries, [*erasures, replace(erasures[-1], id=make_id(), erased_at=0, counts={})])


def has_capacity(entries: Entries[Erasure], count: int, cell_count: int) -> bool:
    """Return whether this many further deletions can wait for the logs. Meanwhile, each cell stores those of all."""
    unfinished = sum(len(it.roots) for it in entries.values() if it.is_deletion and not it.clean_at)
    return count + unfinished <= MAX_UNFINISHED // cell_count


def _find_kind(erasure: Erasure) -> tuple[bool, bytes, tuple[str, ...], bool]:
    return bool(erasure.clean_at), erasure.secret, erasure.key_sources, erasure.has_key_conflict


def _merge(entries: Entries[Erasure], erasures: list[Erasure], limit: int = 0) -> None:
    """Replace erasures by one that has the id and the progress of the last."""
    roots = [root for it in erasures for root in it.roots.items()]
    counts = Counter[str]()
    for erasure in erasures:
        counts.update(erasure.counts)
    created_at = max(it.created_at for it in erasures)
    merged = replace(erasures[-1], roots=dict(roots[-limit:]), counts=dict(counts), created_at=created_at)
    batches = (batch for it in erasures for batch in it.batches or [(it.created_at, len(it.roots))])
    times = [made_at for made_at, count in batches for _ in range(count)]
    if limit:
        merged = replace(merged, batches=tuple(Counter(times[-limit:]).items()))
    else:
        merged = replace(merged, batches=())
    forgotten_until = max([*times[:-limit], *(it.forgotten_until for it in erasures)])
    places = frozenset(place for it in erasures for place in it.quoted_places)
    entries.exchange({it.id for it in erasures}, replace(merged, quoted_places=places, forgotten_until=forgotten_until))
