"""Reads what one view knows of a process's performance. Readings of several versions or views add up with `+`."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from heapq import nlargest
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.view.history.definitions import Role
from flowplane_engine.view.history.sums.histogram import Histogram, find_bucket, find_shortest
from flowplane_engine.view.history.sums.store import Sums, read_sums
from flowplane_engine.view.history.sums.summing import IS_SHOWN_STEP, MAX_SLOWEST
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.performance.schemas import SlowInstance

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.history.sums.periods import Month, Period
    from flowplane_engine.view.performance.tracker import ProcessSettings

_RUNNING: Final = "FROM instances WHERE definition = ?1 AND state = 'active'"
_RUNNING_BETWEEN: Final = f"""
SELECT count(*), (SELECT min(started_at) {_RUNNING} AND started_at > ?3) {_RUNNING} AND started_at BETWEEN ?2 AND ?3"""
_STEPS: Final = f"SELECT id, element_id, role FROM steps s WHERE process_id = ? AND definition = ? AND {IS_SHOWN_STEP}"
# `waiting_since` would begin again after each incident.
_TOKENS: Final = """
SELECT count(*), count(DISTINCT instance), total(started_at), min(started_at)
FROM elements WHERE step = ? AND ended_at IS NULL"""
_INSTANCE: Final = "key AS instance_key, ?2 AS version, started_at, ended_at"
_OLDEST: Final = f"""
SELECT {_INSTANCE}, max(?3 - started_at, 0) AS duration_ms {_RUNNING} ORDER BY started_at LIMIT {MAX_SLOWEST}"""
_SLOWEST: Final = f"""
SELECT {_INSTANCE}, duration AS duration_ms
FROM slow_instances s INDEXED BY slow_instances_by_duration CROSS JOIN instances ON key = instance
WHERE s.definition = ?1 AND slot >= ?3 AND slot < ?4 ORDER BY duration DESC LIMIT {MAX_SLOWEST}"""
_VALUES: Final = """
SELECT CAST(id AS TEXT), value FROM splits CROSS JOIN split_values USING (process_id)
WHERE process_id = ? AND variable = ?"""


@dataclass(frozen=True, slots=True)
class OpenTokens:
    """The tokens that are at a step now, and how long they have been there.

    Attributes:
        repeated_ms: the part of `total_ms` that other tokens have too: further items, or a join's branches.
    """

    count: int = 0
    total_ms: float = 0.0
    longest_ms: int = 0
    repeated_ms: float = 0.0

    def __add__(self, other: OpenTokens) -> OpenTokens:
        longest_ms = max(self.longest_ms, other.longest_ms)
        repeated_ms = self.repeated_ms + other.repeated_ms
        return OpenTokens(self.count + other.count, self.total_ms + other.total_ms, longest_ms, repeated_ms)


@dataclass(slots=True)
class Reading:
    """The sums of a period, and what runs now. Nothing in it depends on the numbering within one file.

    Attributes:
        slots, steps, values: the sums by the slot's start, by element id, and by the JSON of the split's value.
        added: the sums of that kind, by element id.
        ages, at_risk, late, oldest: of the running instances.
    """

    slots: dict[int, Sums] = field(default_factory=dict)
    steps: dict[str, Sums] = field(default_factory=dict)
    added: dict[str, Sums] = field(default_factory=dict)
    values: dict[str, Sums] = field(default_factory=dict)
    tokens: dict[str, OpenTokens] = field(default_factory=dict)
    ages: Histogram = field(default_factory=Histogram)
    at_risk: int = 0
    late: int = 0
    slowest: list[SlowInstance] = field(default_factory=list)
    oldest: list[SlowInstance] = field(default_factory=list)

    def __add__(self, other: Reading) -> Reading:
        return Reading(
            _merge(self.slots, other.slots),
            _merge(self.steps, other.steps),
            _merge(self.added, other.added),
            _merge(self.values, other.values),
            _merge(self.tokens, other.tokens),
            self.ages + other.ages,
            self.at_risk + other.at_risk,
            self.late + other.late,
            nlargest(MAX_SLOWEST, self.slowest + other.slowest, lambda it: it["duration_ms"]),
            nlargest(MAX_SLOWEST, self.oldest + other.oldest, lambda it: it["duration_ms"]),
        )


def read_versions(
    database: sqlite3.Connection, settings: ProcessSettings, period: Period | Month, now: int
) -> dict[int, Reading]:
    """Return a reading for each version that has sums in the period, or running instances."""
    slots = period.list_slots(now)
    readings: defaultdict[int, Reading] = defaultdict(Reading)
    for version, slot, _, sums in read_sums(database, settings.id, "instance", slots):
        _add(readings[version].slots, period.find_slot(slot), sums)
    for version, _, element_id, sums in read_sums(database, settings.id, "step", slots):
        _add(readings[version].steps, element_id, sums)
    for version, _, element_id, sums in read_sums(database, settings.id, "added", slots):
        _add(readings[version].added, element_id, sums)
    if settings.split_variable and (values := dict(database.execute(_VALUES, (settings.id, settings.split_variable)))):
        for version, _, value_id, sums in read_sums(database, settings.id, "split", slots):
            _add(readings[version].values, values[value_id], sums)
    query = "SELECT key, version FROM definitions WHERE process_id = ?"
    for definition, version in database.execute(query, (settings.id,)).fetchall():
        if version in readings:
            slowest = read_rows(database, _SLOWEST, (definition, version, slots.start, slots.stop))
            readings[version] += Reading(slowest=slowest)
        # What runs now says nothing about a month that is over.
        if now in range(slots.start, slots.stop) and (
            oldest := read_rows(database, _OLDEST, (definition, version, now))
        ):
            readings[version] += Reading(oldest=oldest) + _read_running(database, settings, definition, now)
    return dict(readings)


def is_summing(database: sqlite3.Connection, settings: ProcessSettings) -> bool:
    """Return whether the sums may still lack instances that the history has."""
    query = "SELECT 1 FROM splits WHERE process_id = ? AND variable = ? AND instance IS NULL"
    if settings.split_variable and not database.execute(query, (settings.id, settings.split_variable)).fetchone():
        return True
    return bool(database.execute("SELECT 1 FROM unsummed LIMIT 1").fetchone())


def _read_running(database: sqlite3.Connection, settings: ProcessSettings, definition: int, now: int) -> Reading:
    reading = Reading(ages=_read_ages(database, definition, now))
    for step, element_id, role in database.execute(_STEPS, (settings.id, definition)).fetchall():
        count, instances, starts, first = database.execute(_TOKENS, (step,)).fetchone()
        if count:
            total_ms = max(count * now - starts, 0)
            repeated_ms = total_ms if role == Role.JOIN else total_ms * (count - instances) / count
            reading.tokens[element_id] = OpenTokens(count, total_ms, max(now - first, 0), repeated_ms)
    if settings.target_ms:
        query = f"SELECT count(*) {_RUNNING} AND started_at >= ?2 AND started_at < ?3"
        due = now - settings.target_ms
        (reading.late,) = database.execute(query, (definition, 0, due)).fetchone()
        (reading.at_risk,) = database.execute(query, (definition, due, now - settings.warning_ms)).fetchone()
    return reading


def _read_ages(database: sqlite3.Connection, definition: int, now: int) -> Histogram:
    """SQLite counts each bucket in its index, so a jam's instances never pass through Python."""
    counts = {}
    (first,) = database.execute(f"SELECT min(started_at) {_RUNNING}", (definition,)).fetchone()
    while first is not None:
        bucket = find_bucket(now - first)
        # The first bucket also takes what has started after the time that the answer shows.
        last = now - find_shortest(bucket) if bucket else 2**62
        counts[bucket], first = database.execute(_RUNNING_BETWEEN, (definition, first, last)).fetchone()
    return Histogram.of_buckets(counts)


def _add[Key](totals: dict[Key, Any], key: Key, value: Any) -> None:
    totals[key] = totals[key] + value if key in totals else value


def _merge[Key](first: dict[Key, Any], second: dict[Key, Any]) -> dict[Key, Any]:
    merged = dict(first)
    for key, value in second.items():
        _add(merged, key, value)
    return merged
