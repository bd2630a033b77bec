"""Reads and writes the table `sums`, and keeps it small."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, Literal, TypeAlias

import msgspec

from flowplane_engine.view.history.sums.histogram import Histogram
from flowplane_engine.view.history.sums.periods import PERIODS, find_stored_slot
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.history.tables.sum_tables import VERSIONS

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

Kind: TypeAlias = Literal["instance", "step", "added", "split"]
_ROW_BYTES: Final = 40
_NO_DURATIONS: Final = Histogram()
_IN_SLOT: Final = "FROM sums WHERE definition = ? AND kind IN ('instance', 'step', 'added', 'split') AND slot = ?"
_OF_PROCESS: Final = f"""
SELECT version, slot, s.name, content FROM {VERSIONS} d CROSS JOIN sums s ON s.definition = d.key
WHERE process_id = ? AND kind = ? AND slot >= ? AND slot < ?"""


@dataclass(slots=True)
class Sums:
    """The counts and durations of instances, or of the passes through one step.

    Attributes:
        durations, total_ms: of those that completed, unless their start lies in a gap of the history.
        divided: the passes whose time is known to be `waiting_ms` and `working_ms`.
    """

    durations: Histogram = _NO_DURATIONS
    total_ms: float = 0.0
    started: int = 0
    completed: int = 0
    canceled: int = 0
    divided: int = 0
    waiting_ms: float = 0.0
    working_ms: float = 0.0

    @classmethod
    def of_completed(cls, durations: list[int | None]) -> Sums:
        """Return the sums of these durations, in which None is an unknown one."""
        known = [it for it in durations if it is not None]
        return cls(Histogram.of_durations(known), float(sum(known)), completed=len(durations))

    @classmethod
    def of_added(cls, total_ms: float, added_ms: float) -> Sums:
        """Return the sums of the kind `added`: a step's time, and the part of it that has delayed its instances.

        These are rows of their own, because release 1.8.0 reads no further number after a rollback.
        """
        return cls(total_ms=total_ms, waiting_ms=added_ms)

    @property
    def added_share(self) -> float:
        """The ratio of the two numbers of `of_added`. Without them, all of a step's time counts."""
        return self.waiting_ms / self.total_ms if self.total_ms else 1.0

    @classmethod
    def decode(cls, content: bytes) -> Sums:
        """Read what `encode` has written."""
        durations, *numbers = msgspec.msgpack.decode(content)
        return cls(Histogram.decode(durations), *numbers)

    def encode(self) -> bytes:
        """Return it for a row or a message."""
        counts = self.started, self.completed, self.canceled, self.divided
        return msgspec.msgpack.encode(
            (self.durations.encode(), self.total_ms, *counts, self.waiting_ms, self.working_ms)
        )

    def __add__(self, other: Sums) -> Sums:
        return Sums(
            self.durations + other.durations,
            self.total_ms + other.total_ms,
            self.started + other.started,
            self.completed + other.completed,
            self.canceled + other.canceled,
            self.divided + other.divided,
            self.waiting_ms + other.waiting_ms,
            self.working_ms + other.working_ms,
        )

    def find_percentile(self, percent: int) -> int | None:
        """Return a percentile of the durations. That of a single one is exact."""
        if self.durations.count == 1:
            return round(self.total_ms)
        return self.durations.find_percentile(percent)


def add_sums(database: sqlite3.Connection, definition: int, kind: Kind, slot: int, name: str, sums: Sums) -> None:
    """Add to a row."""
    place = definition, kind, slot, name
    query = "SELECT content FROM sums WHERE (definition, kind, slot, name) = (?, ?, ?, ?)"
    if stored := database.execute(query, place).fetchone():
        sums += Sums.decode(*stored)
    database.execute("REPLACE INTO sums VALUES (?, ?, ?, ?, ?)", (*place, sums.encode()))


def read_sums(
    database: sqlite3.Connection, process_id: str, kind: Kind, slots: range
) -> Iterator[tuple[int, int, str, Sums]]:
    """Yield the version, slot, name and sums of a process's rows in a period."""
    for version, slot, name, content in database.execute(_OF_PROCESS, (process_id, kind, slots.start, slots.stop)):
        yield version, slot, name, Sums.decode(content)


def read_log_time(database: sqlite3.Connection) -> int:
    """Return the time of the latest record. Slots widen by it, so that a view which lags keeps those it shows."""
    return int(database.execute("SELECT coalesce(max(time), 0) FROM partitions").fetchone()[0])


def compact_sums(database: sqlite3.Connection, now: int, max_bytes: int) -> Iterator[None]:
    """Merge older slots, and delete those beyond a year or beyond this size. Yields between transactions."""
    log_time = read_log_time(database)
    for definition, slot in database.execute("SELECT DISTINCT definition, slot FROM sums").fetchall():
        if (wider := find_stored_slot(slot, log_time)) != slot:
            with transaction(database):
                rows = database.execute(f"SELECT kind, name, content {_IN_SLOT}", (definition, slot)).fetchall()
                database.execute(f"DELETE {_IN_SLOT}", (definition, slot))
                for kind, name, content in rows:
                    add_sums(database, definition, kind, wider, name, Sums.decode(content))
            yield
    year = PERIODS["1y"]
    database.execute("DELETE FROM sums WHERE slot < ?", (year.list_slots(now).start,))
    database.execute("DELETE FROM summed_versions WHERE NOT EXISTS (SELECT 1 FROM sums WHERE definition = key)")
    query = f"SELECT slot, sum({_ROW_BYTES} + length(name) + length(content)) FROM sums GROUP BY 1 ORDER BY 1 DESC"
    kept_since = log_time
    for slot, size in database.execute(query).fetchall():
        max_bytes -= size
        if max_bytes < 0:
            with transaction(database):
                database.execute("DELETE FROM sums WHERE slot <= ?", (slot,))
                database.execute("UPDATE sum_horizon SET since = max(since, ?)", (kept_since,))
            return
        kept_since = slot
