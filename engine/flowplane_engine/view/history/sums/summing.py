"""Adds instances to the sums, from the history's rows. So new instances and an existing history take the same way."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol, TypeAlias

import msgspec

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.view.history.definitions import Role
from flowplane_engine.view.history.sums.added_time import SCOPE_KINDS, sum_added_time
from flowplane_engine.view.history.sums.periods import FINEST_MS, find_stored_slot
from flowplane_engine.view.history.sums.store import Sums, add_sums, read_log_time
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.history.tables.gaps import list_gaps
from flowplane_engine.view.history.tables.rows import to_json

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterable, Iterator

# The durations of completed instances by their keys. None is an unknown one.
_Durations: TypeAlias = dict[int, int | None]
MAX_SLOWEST: Final = 10
_AT_ONCE: Final = 1000
_WAITING_ROLES: Final = (Role.TIMER, Role.EVENT, Role.JOIN)
# The items of a multi-instance activity come after the element that holds them, and take its place.
IS_SHOWN_STEP: Final = """role NOT IN ('process', 'hidden') AND NOT (role = 'container' AND EXISTS (
    SELECT 1 FROM steps item WHERE (item.process_id, item.element_id) = (s.process_id, s.element_id)
        AND item.id > s.id AND item.definition = s.definition))"""
_NEXT: Final = "SELECT max(instance), count(*) FROM (SELECT instance FROM unsummed ORDER BY 1 LIMIT ?)"
_IS_LISTED: Final = "instance IN (SELECT value FROM json_each(?))"
_SUMMED_UNTIL: Final = f"coalesce((SELECT time FROM summed_logs WHERE id = key >> {PARTITION_SHIFT}), -1)"
_END_REPLAYS: Final = """
DELETE FROM summed_logs WHERE position <= (SELECT position FROM partitions WHERE id = summed_logs.id)"""
_STARTS: Final = f"""
SELECT definition, started_at / {FINEST_MS} * {FINEST_MS}, count(*)
{{rows}} AND lacks_start AND started_at > {{summed_until}} AND {{is_timed}} GROUP BY 1, 2"""
_ENDS: Final = f"""
SELECT definition, ended_at / {FINEST_MS} * {FINEST_MS}, state = 'completed', json_group_array(key),
    json_group_array(iif({{is_timed}}, max(ended_at - started_at, 0), NULL))
{{rows}} AND state IN ('completed', 'canceled') GROUP BY 1, 2, 3"""
# Completing an unassigned task claims it first, so a task that was taken in its last second is not divided.
# The limit makes SQLite compute each row before it sorts, which is faster than sorting all of the columns.
_PASSES: Final = """
SELECT step, json_group_array(duration), count(waiting), total(waiting), total(max(duration - waiting, 0)) FROM (
    SELECT step, iif({is_timed}, max(coalesce(completed_at, ended_at) - started_at, 0), NULL) AS duration,
        iif(taken_at AND {is_timed} AND (attempts OR coalesce(completed_at, ended_at) - taken_at >= 1000),
            max(taken_at - started_at, 0), NULL) AS waiting
    FROM {elements} WHERE e.key != e.instance AND state != 'unknown' LIMIT -1
) GROUP BY step"""
_OF_INSTANCES: Final = "json_each(?) it CROSS JOIN elements e ON e.instance = it.value"
_OMITTED: Final = "(SELECT key FROM omitted_elements) it CROSS JOIN elements e ON e.key = it.key"
_KEEP_SLOWEST: Final = f"""
DELETE FROM slow_instances WHERE instance IN (
    SELECT instance FROM slow_instances WHERE definition = ? AND slot = ?
    ORDER BY duration DESC LIMIT -1 OFFSET {MAX_SLOWEST})"""


class _StepSums(NamedTuple):
    id: int
    element_id: str
    role: str
    kind: str
    sums: Sums


class AddToSplit(Protocol):
    """Adds completed instances to the sums of their variable's values."""

    def __call__(
        self, database: sqlite3.Connection, definition: int, slot: int, durations: _Durations, *, is_replayed: bool
    ) -> None:
        """With `is_replayed`, the other sums have these instances from before a rebuild."""


def sum_next(database: sqlite3.Connection, add_to_split: AddToSplit) -> bool:
    """Add some of the instances that the sums lack, and return whether more may be left."""
    last_key, count = database.execute(_NEXT, (_AT_ONCE,)).fetchone()
    if count:
        with transaction(database):
            _Summing(database, add_to_split).add_queued("instance <= ?", last_key)
    if count < _AT_ONCE and is_replaying(database):
        database.execute(_END_REPLAYS)
    return bool(count == _AT_ONCE)


def is_replaying(database: sqlite3.Connection) -> bool:
    """Return whether a rebuild may still bring instances that the sums have already."""
    return bool(database.execute("SELECT 1 FROM summed_logs").fetchone())


def sum_before_deletion(database: sqlite3.Connection, keys: list[int]) -> None:
    """Add those of these instances that the sums lack, within the caller's transaction. No variable is read."""
    listed = to_json(keys)
    if database.execute(f"SELECT 1 FROM unsummed WHERE {_IS_LISTED}", (listed,)).fetchone():
        _Summing(database).add_queued(_IS_LISTED, listed)


def keep_omitted_steps(database: sqlite3.Connection, instance: int) -> None:
    """Keep the times of `omitted_elements` for when their instance is summed, within the caller's transaction."""
    query = "SELECT content FROM omitted_steps WHERE instance = ? AND name = ?"
    for _, element_id, *_, sums in _Summing(database).read_steps(_OMITTED):
        earlier = [Sums.decode(content) for (content,) in database.execute(query, (instance, element_id))]
        content = sum(earlier, sums).encode()
        database.execute("REPLACE INTO omitted_steps VALUES (?, ?, ?)", (instance, element_id, content))


def split_instances(database: sqlite3.Connection, keys: list[int], add_to_split: AddToSplit) -> None:
    """Add completed instances to their split only, within the caller's transaction."""
    _Summing(database, add_to_split).split(keys)


def _skip_split(*_: object, **__: object) -> None:
    """The instances then count among the other values."""


class _Summing:
    """One transaction."""

    def __init__(self, database: sqlite3.Connection, add_to_split: AddToSplit = _skip_split) -> None:
        self._database = database
        self._add_to_split = add_to_split
        self._now = read_log_time(database)
        # A start within a gap is the time of a snapshot, and would make the duration too short.
        outside = (f"started_at NOT BETWEEN {gap.since + 1} AND {gap.until}" for gap in list_gaps(database, "history"))
        self._is_timed = " AND ".join(outside) or "1"

    def add_queued(self, condition: str, value: object) -> None:
        database = self._database
        rows = f"FROM unsummed CROSS JOIN instances ON key = instance WHERE {condition}"
        totals: defaultdict[tuple[int, int], Sums] = defaultdict(Sums)
        completed: defaultdict[tuple[int, int], _Durations] = defaultdict(dict)
        summed_until = "-1"
        if is_replaying(database):
            summed_until = _SUMMED_UNTIL
            self._add_replayed(f"{rows} AND ended_at <= {summed_until}", value)
        starts = _STARTS.format(rows=rows, is_timed=self._is_timed, summed_until=summed_until)
        for definition, time, count in database.execute(starts, (value,)):
            totals[definition, find_stored_slot(time, self._now)].started += count
        ends = self._read_ends(f"{rows} AND ended_at > {summed_until}", value)
        for definition, time, is_completed, durations in ends:
            place = definition, find_stored_slot(time, self._now)
            if is_completed:
                completed[place].update(durations)
                self._keep_slowest(definition, time, durations)
            else:
                totals[place].canceled += len(durations)
        for (definition, slot), durations in completed.items():
            totals[definition, slot] += Sums.of_completed(list(durations.values()))
            self._add_steps(definition, slot, durations)
            self._add_to_split(database, definition, slot, durations, is_replayed=False)
        for (definition, slot), sums in totals.items():
            add_sums(database, definition, "instance", slot, "", sums)
        database.execute(f"DELETE FROM unsummed WHERE {condition}", (value,))

    def split(self, keys: list[int]) -> None:
        rows = "FROM instances NOT INDEXED WHERE key IN (SELECT value FROM json_each(?))"
        completed: defaultdict[tuple[int, int], _Durations] = defaultdict(dict)
        for definition, time, _, durations in self._read_ends(rows, to_json(keys)):
            completed[definition, find_stored_slot(time, self._now)].update(durations)
        for (definition, slot), durations in completed.items():
            self._add_to_split(self._database, definition, slot, durations, is_replayed=False)

    def _add_replayed(self, rows: str, value: object) -> None:
        """The sums have these instances from before a rebuild, but the slowest ones and a new split have not."""
        for definition, time, is_completed, durations in self._read_ends(rows, value):
            if is_completed:
                self._keep_slowest(definition, time, durations)
                slot = find_stored_slot(time, self._now)
                self._add_to_split(self._database, definition, slot, durations, is_replayed=True)

    def _read_ends(self, rows: str, value: object) -> Iterable[tuple[int, int, bool, _Durations]]:
        query = _ENDS.format(is_timed=self._is_timed, rows=rows)
        for definition, time, is_completed, keys, durations in self._database.execute(query, (value,)).fetchall():
            pairs = zip(msgspec.json.decode(keys), msgspec.json.decode(durations), strict=True)
            yield definition, time, is_completed, dict(pairs)

    def _keep_slowest(self, definition: int, slot: int, durations: _Durations) -> None:
        slowest = sorted([(it, key) for key, it in durations.items() if it is not None])[-MAX_SLOWEST:]
        rows = [(key, definition, slot, duration) for duration, key in slowest]
        self._database.executemany("REPLACE INTO slow_instances VALUES (?, ?, ?, ?)", rows)
        self._database.execute(_KEEP_SLOWEST, (definition, slot))

    def _add_steps(self, definition: int, slot: int, durations: _Durations) -> None:
        """All steps of a migrated instance count for the version in which it completed."""
        database = self._database
        listed = to_json(list(durations))
        steps = list(self.read_steps(_OF_INSTANCES, listed))
        for step in steps:
            add_sums(database, definition, "step", slot, step.element_id, step.sums)
        added = self._find_added_time(definition, steps, durations)
        if database.execute("SELECT 1 FROM omitted_steps").fetchone():
            query = f"SELECT name, content FROM omitted_steps WHERE {_IS_LISTED}"
            for element_id, content in database.execute(query, (listed,)).fetchall():
                omitted = Sums.decode(content)
                add_sums(database, definition, "step", slot, element_id, omitted)
                # If the kept passes have run side by side, then so have the others.
                if element_id in added and added[element_id].added_share < 1:
                    added[element_id] += Sums.of_added(omitted.total_ms, 0)
            database.execute(f"DELETE FROM omitted_steps WHERE {_IS_LISTED}", (listed,))
        for element_id, sums in added.items():
            add_sums(database, definition, "added", slot, element_id, sums)

    def _find_added_time(self, definition: int, steps: list[_StepSums], durations: _Durations) -> dict[str, Sums]:
        steps = [it for it in steps if it.sums.total_ms and it.kind not in SCOPE_KINDS]
        totals: defaultdict[str, float] = defaultdict(float)
        for step in steps:
            totals[step.element_id] += step.sums.total_ms
        if sum(totals.values()) == sum(filter(None, durations.values())):
            # No steps have overlapped, so no single pass has to go through Python.
            return {element_id: Sums.of_added(total, total) for element_id, total in totals.items()}
        # A join only repeats the time of its slowest branch.
        element_ids = {it.id: it.element_id for it in steps if it.role != Role.JOIN}
        added = sum_added_time(self._database, definition, to_json(list(durations)), element_ids, self._is_timed)
        return {element_id: Sums.of_added(total, added[element_id]) for element_id, total in totals.items()}

    def read_steps(self, elements: str, *values: object) -> Iterator[_StepSums]:
        database = self._database
        rows = database.execute(_PASSES.format(is_timed=self._is_timed, elements=elements), values).fetchall()
        for step, durations, divided, waiting_ms, working_ms in rows:
            query = f"SELECT element_id, role, kind FROM steps s WHERE id = ? AND {IS_SHOWN_STEP}"
            for element_id, role, kind in database.execute(query, (step,)).fetchall():
                sums = Sums.of_completed(msgspec.json.decode(durations))
                if role in _WAITING_ROLES:
                    sums += Sums(divided=sums.durations.count, waiting_ms=sums.total_ms)
                elif role != Role.CONTAINER:
                    sums += Sums(divided=divided, waiting_ms=waiting_ms, working_ms=working_ms)
                yield _StepSums(step, element_id, role, kind, sums)
