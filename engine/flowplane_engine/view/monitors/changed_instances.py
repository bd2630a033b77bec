"""Finds the instances of one cell that a monitor has to read again. It runs in the view that has those instances."""

from __future__ import annotations

import secrets
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.support.times import MINUTE
from flowplane_engine.view.monitors.instances import Instance, Instances

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Sequence

    from flowplane_engine.view.history.follower import Follower

# Instances and their steps.
ROWS_AT_ONCE: Final = 2000
_SEARCHED_AT_ONCE: Final = 2000
# Each partition's leader has its own clock.
_SKEW_MS: Final = MINUTE
_SEARCH: Final = f"SELECT key, process_id, ended_at FROM instances WHERE key > ? ORDER BY key LIMIT {_SEARCHED_AT_ONCE}"


class Place(msgspec.Struct, frozen=True):
    """How far a monitor has come in one cell.

    Attributes:
        as_of: it has stored all that happened there up to this time.
        search, number: those of the last `Reading` that it has stored.
    """

    as_of: int
    search: str = ""
    number: int = 0


class Reading(msgspec.Struct):
    """Some changed instances.

    Attributes:
        search: changes whenever all running instances are read again.
        number: counts the readings.
        instances: by their keys. None is one that is not the monitor's, or that the history no longer has.
        as_of: with this reading, the monitor has all that happened up to this time. 0 if more readings must follow.
    """

    search: str
    number: int
    instances: dict[int, Instance | None]
    pending_count: int
    is_searching: bool
    as_of: int


class ChangedInstances:
    """Keeps nothing on disk. A new one first searches for whatever runs, or has ended since the monitor's place."""

    def __init__(
        self, database: sqlite3.Connection, follower: Follower, processes: Sequence[str], variable_key: str
    ) -> None:
        self._database = database
        self._follower = follower
        self._processes = processes
        self._instances = Instances(database, processes, variable_key)
        # For each instance, whether its business key may have changed. Those that it has called share that.
        self._pending: dict[int, bool] = {}
        # The instances of the last reading, which may not have reached the monitor.
        self._unconfirmed: list[int] = []
        self._number = 0
        self.search_again()

    @property
    def pending_count(self) -> int:
        """How many instances are known to need reading."""
        return len(self._pending)

    @property
    def is_searching(self) -> bool:
        """Whether more instances may need reading than are known."""
        return self._searched_until is not None or not self._follower.is_complete

    def note(self, instance: int, variable: str | None) -> None:
        """Note that one of an instance's elements has ended, or that a variable was set."""
        if variable is None:
            self._pending.setdefault(instance, False)
        elif variable == self._instances.variable:
            self._pending[instance] = True

    def search_again(self) -> None:
        """Look for the changes that were not noted."""
        self._search_id = secrets.token_hex(8)
        self._searched_until: int | None = 0

    def read(self, place: Place, max_rows: int = ROWS_AT_ONCE) -> Reading:
        """Return the next instances, including those of the last reading unless the monitor has stored it."""
        if (place.search, place.number) != (self._search_id, self._number):
            for key in self._unconfirmed:
                self._pending.setdefault(key, False)
        self._unconfirmed = []
        instances: dict[int, Instance | None] = {}
        if self._follower.is_complete:
            if self._searched_until is not None and len(self._pending) < _SEARCHED_AT_ONCE:
                self._search(self._searched_until, place.as_of - _SKEW_MS)
            instances = self._take(max_rows)
        self._unconfirmed = list(instances)
        self._number += 1
        as_of = 0 if self._pending or self.is_searching else self._follower.as_of
        return Reading(self._search_id, self._number, instances, self.pending_count, self.is_searching, as_of)

    def _search(self, after: int, since: int) -> None:
        rows = self._database.execute(_SEARCH, (after,)).fetchall()
        for key, process_id, ended_at in rows:
            if process_id in self._processes and (ended_at is None or ended_at >= since):
                self._pending[key] = True
        if len(rows) == _SEARCHED_AT_ONCE:
            self._searched_until = rows[-1][0]
        else:
            self._searched_until = None

    def _take(self, max_rows: int) -> dict[int, Instance | None]:
        instances: dict[int, Instance | None] = {}
        called: list[int] = []
        row_count = 0
        for key, has_new_key in self._pending.items():
            instance = instances[key] = self._instances.read(key)
            row_count += 1
            if instance is not None:
                row_count += len(instance.completed)
                called += self._instances.list_called(key) if has_new_key else []
            if row_count >= max_rows:
                break
        # Only now, because a request's time limit may interrupt any query.
        for key in instances:
            del self._pending[key]
        self._pending.update(dict.fromkeys(called, True))
        return instances
