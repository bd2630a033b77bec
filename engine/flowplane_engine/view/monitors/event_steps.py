"""Reads a monitor's steps from the outside events, in the order of their arrival."""

from __future__ import annotations

import fnmatch
import re
import zlib
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.support.key_paths import find_attribute, find_key, split_path, to_key
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.monitors.cases import Step
from flowplane_engine.view.monitors.names import EVENT, Activity

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.monitors.cases import Cases
    from flowplane_engine.view.monitors.definition import Monitor

EVENTS_AT_ONCE: Final = 1000
_BYTES_AT_ONCE: Final = 4 * 1024 * 1024
_KEY_COLUMNS: Final = ("subject", "id", "source", "type")
_NEXT: Final = """
SELECT number, source, type, time, received_at, {key} FROM events WHERE number > ? AND number <= ? ORDER BY number"""
_SIZES: Final = f"SELECT number, length(content) FROM events WHERE number > ? ORDER BY number LIMIT {EVENTS_AT_ONCE}"
_ADVANCE: Final = """
UPDATE monitor_positions SET event = ?, keyless_count = keyless_count + ?, excess_count = excess_count + ?
WHERE monitor = ?"""


class EventSteps:
    """Its position commits together with the steps, so each event counts once."""

    def __init__(self, monitor: Monitor, cases: Cases, events: EventStore, own_source: str) -> None:
        """`own_source` begins the sources of the events that this cluster exports."""
        self._cases = cases
        self._events = events
        self._takes_events = monitor.takes_events
        self._types = compile_patterns(monitor.event_types)
        self._sources = compile_patterns(monitor.event_sources)
        self._ignored_sources = () if monitor.includes_own_events else (own_source,)
        column, self._find_key = locate_key(monitor.event_key)
        self._query = _NEXT.format(key=column)
        self._classify = lru_cache(maxsize=1000)(self._match)

    @property
    def pending_count(self) -> int:
        """How many events are still to be read, at most."""
        if self._takes_events:
            return max(self._events.last_number - self._read_position(), 0)
        return 0

    def work(self) -> None:
        """Read the next events."""
        if self.pending_count:
            database = self._cases.database
            position = self._read_position()
            last = self._find_last(position)
            steps, keyless_count = self._read(position, last)
            with transaction(database):
                database.execute(_ADVANCE, (last, keyless_count, self._cases.change(steps), self._cases.monitor))

    def _read_position(self) -> int:
        query = "SELECT event FROM monitor_positions WHERE monitor = ?"
        return int(self._cases.database.execute(query, (self._cases.monitor,)).fetchone()[0])

    def _find_last(self, position: int) -> int:
        """Return the number of the last event that fits into one batch."""
        remaining_bytes = _BYTES_AT_ONCE
        for number, size in self._cases.database.execute(_SIZES, (position,)).fetchall():
            position = number
            remaining_bytes = remaining_bytes - size
            if remaining_bytes < 0:
                break
        return position

    def _read(self, position: int, last: int) -> tuple[list[Step], int]:
        steps = []
        keyless_count = 0
        rows = self._cases.database.execute(self._query, (position, last)).fetchall()
        for number, source, event_type, time, received_at, value in rows:
            if (match := self._classify(source, event_type)) is None:
                continue
            if (key := self._find_key(value)) is None:
                keyless_count += 1
            else:
                steps.append(Step(key, time, match[1], number, match[0], source, received_at))
        return steps, keyless_count

    def _match(self, source: str, event_type: str) -> tuple[Activity, int] | None:
        """Return the activity and the rank of such events, if they belong to the monitor."""
        is_wanted = self._types.match(event_type) and self._sources.match(source)
        if not is_wanted or source.startswith(self._ignored_sources):
            return None
        # Neither the arrival nor the id decides between equal times, so all cases get the same order.
        rank = -1 - zlib.crc32(f"{event_type} {source}".encode())
        return Activity(event_type, event_type, EVENT), rank


def locate_key(event_key: str) -> tuple[str, Callable[[Any], str | None]]:
    """Return the column that has an event's business key, and the function that finds it there."""
    if event_key in _KEY_COLUMNS:
        return event_key, to_key
    members = split_path(event_key)
    return "content", partial(find_key, members=members) if members[1:] else partial(find_attribute, name=event_key)


def compile_patterns(patterns: Sequence[str]) -> re.Pattern[str]:
    """Only * has a meaning, because a source is a URI and may have ? and [."""
    return re.compile("|".join(fnmatch.translate(re.sub(r"([?\[])", r"[\1]", it)) for it in patterns or ("*",)))
