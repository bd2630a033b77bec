"""Translates between a journal's numbers, which differ from view to view, and the logs' positions, which do not."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.core.partitioning import MAX_PARTITIONS

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Collection, Sequence

_MAX_KEPT: Final = 1000


class Milestone(NamedTuple):
    """The entries up to `number` are those of the records up to `positions`, and have all before `times`.

    `positions` has only the partitions of this cell. `times` begins with partition 1, so that a key finds its time.
    """

    number: int
    positions: list[int]
    times: list[int]


class Milestones:
    """They are kept in memory, and old ones ever more sparsely. Without one, a successor only repeats more."""

    def __init__(self, database: sqlite3.Connection, entries: str) -> None:
        self._database = database
        self._entries = entries
        self._kept: list[Milestone] = []

    def clear(self) -> None:
        """Forget all, because the journal begins again."""
        self._kept = []

    def add(self, partitions: Collection[int]) -> None:
        """Note where the journal and the logs are now."""
        execute = self._database.execute
        query = "SELECT position, time FROM partitions WHERE id = ?"
        rows = [execute(query, (partition,)).fetchone() or (0, 0) for partition in sorted(partitions)]
        positions = [position for position, _ in rows]
        before = self._kept[-1].positions if self._kept else None
        # A log that has stood still gets no further record of its last millisecond.
        times = [time + (before is not None and before[it] == position) for it, (position, time) in enumerate(rows)]
        if positions == before:
            self._kept.pop()
        (number,) = execute("SELECT seq FROM sqlite_sequence WHERE name = ?", (self._entries,)).fetchone() or (0,)
        earlier_cells = [0] * (min(partitions) - 1)
        self._kept.append(Milestone(number, positions, earlier_cells + times))
        if len(self._kept) > _MAX_KEPT:
            del self._kept[1 : _MAX_KEPT // 2 : 2]

    def find_sent(self, change: int) -> Milestone | None:
        """Return the last one that an export has passed, if it has sent the entries up to this number."""
        query = f"SELECT min(number) FROM {self._entries} WHERE number > ?"
        (unsent,) = self._database.execute(query, (change,)).fetchone()
        return next((it for it in reversed(self._kept) if unsent is None or it.number < unsent), None)

    def find_before(self, positions: Sequence[int]) -> Milestone | None:
        """Return the last one that is not ahead of these positions, which may lack added partitions."""
        padded = [*positions, *[0] * MAX_PARTITIONS]
        earlier = (it for it in reversed(self._kept) if all(map(int.__le__, it.positions, padded, strict=False)))
        return next(earlier, None) if positions else None
