"""Keeps sums for each value of a process's chosen variable. A value lasts only as long as an instance that has it."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.sums.store import Sums, add_sums
from flowplane_engine.view.history.sums.summing import is_replaying, split_instances
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.queries.variable_names import read_column

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Mapping

MAX_VALUES: Final = 50
_MAX_VALUE_LENGTH: Final = 200
_SPLIT_AT_ONCE: Final = 1000
_DELETED_AT_ONCE: Final = 5000
_NEWEST: Final = 2**62
_CHOICE: Final = """
SELECT process_id, variable, is_kept FROM definitions CROSS JOIN splits USING (process_id)
WHERE key = ? AND variable != ''"""
_DELETE_MEMBERS: Final = f"""
DELETE FROM split_members WHERE instance IN (
    SELECT instance FROM split_values CROSS JOIN split_members ON value_id = id WHERE process_id = ?
    LIMIT {_DELETED_AT_ONCE})"""
_DELETE_FORGOTTEN_MEMBERS: Final = f"""
DELETE FROM split_members WHERE instance IN (
    SELECT instance FROM split_members WHERE instance NOT IN (SELECT key FROM instances) LIMIT {_DELETED_AT_ONCE})"""
# A split must stay a part of the sums of all instances. Those lack what is queued, and what was deleted for space.
_EARLIER: Final = """
SELECT started_at, key, key NOT IN (SELECT instance FROM unsummed) AND key NOT IN (SELECT instance FROM split_members)
    AND ended_at >= (SELECT since FROM sum_horizon)
FROM instances WHERE process_id = ? AND state = 'completed' AND (started_at, key) < (?, ?)
ORDER BY started_at DESC, key DESC LIMIT ?"""


def follow_choices(database: sqlite3.Connection, variables: Mapping[str, str]) -> bool:
    """Take a step towards splitting by these variables, by process. Return whether more may be left."""
    stored = dict(database.execute("SELECT process_id, variable FROM splits"))
    for process_id, _ in stored.items() - variables.items():
        with transaction(database):
            # From here on, the split is neither shown nor continued, even if its variable is chosen again.
            database.execute("REPLACE INTO splits VALUES (?, '', NULL, NULL, 0)", (process_id,))
            if database.execute(_DELETE_MEMBERS, (process_id,)).rowcount < _DELETED_AT_ONCE:
                database.execute("DELETE FROM splits WHERE process_id = ?", (process_id,))
        return True
    for process_id in variables.keys() - stored.keys():
        database.execute("INSERT INTO splits VALUES (?, ?, ?, 0, 0)", (process_id, variables[process_id], _NEWEST))
    return False


def finish_rebuild(database: sqlite3.Connection) -> bool:
    """Delete the values of which a rebuild has brought back no instance. Return whether more may be left."""
    if not database.execute("SELECT 1 FROM splits WHERE is_kept").fetchone() or is_replaying(database):
        return False
    if database.execute(_DELETE_FORGOTTEN_MEMBERS).rowcount < _DELETED_AT_ONCE:
        database.execute("UPDATE splits SET is_kept = 0")
    return True


def split_earlier(database: sqlite3.Connection) -> bool:
    """Split some instances that completed before their variable was chosen, and return whether more may be left."""
    if not (unfinished := database.execute("SELECT process_id FROM splits WHERE instance NOT NULL").fetchone()):
        return False
    with transaction(database):
        split_instances(database, _take_earlier(database, unfinished[0], _SPLIT_AT_ONCE), add_instances)
    return True


def _take_earlier(database: sqlite3.Connection, process_id: str, limit: int) -> list[int]:
    """Return the next instances to split, and note the progress."""
    position = database.execute(
        "SELECT started_at, instance FROM splits WHERE process_id = ?", (process_id,)
    ).fetchone()
    rows = database.execute(_EARLIER, (process_id, *position, limit)).fetchall()
    position = rows[-1][:2] if len(rows) == limit else (None, None)
    database.execute("UPDATE splits SET started_at = ?, instance = ? WHERE process_id = ?", (*position, process_id))
    return [key for _, key, is_wanted in rows if is_wanted]


def add_instances(
    database: sqlite3.Connection, definition: int, slot: int, durations: Mapping[int, int | None], *, is_replayed: bool
) -> None:
    """Add the durations of completed instances, which are given by their keys, to the sums of their values."""
    if (choice := database.execute(_CHOICE, (definition,)).fetchone()) is None:
        return
    process_id, variable, is_kept = choice
    if is_replayed and is_kept:
        return
    members: defaultdict[str, list[int]] = defaultdict(list)
    for key in durations:
        column = read_column(database, key, variable)
        value = column["value"] or "null"
        if not column["is_cut_off"] and len(value) <= _MAX_VALUE_LENGTH and value[0] not in "[{":
            members[value].append(key)
    ids = dict(database.execute("SELECT value, id FROM split_values WHERE process_id = ?", (process_id,)))
    for value, keys in sorted(members.items(), key=lambda it: -len(it[1])):
        if value not in ids:
            if len(ids) >= MAX_VALUES:
                continue
            ids[value] = database.execute("INSERT INTO split_values VALUES (NULL, ?, ?)", (process_id, value)).lastrowid
        database.executemany("INSERT OR IGNORE INTO split_members VALUES (?, ?)", [(key, ids[value]) for key in keys])
        add_sums(
            database, definition, "split", slot, str(ids[value]), Sums.of_completed([durations[it] for it in keys])
        )
