"""Takes back what the view has stored from records that the log has lost since, so that all earlier history stays."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.tables import snapshot_rows as rows
from flowplane_engine.view.history.retention import delete_instances
from flowplane_engine.view.history.tables.database import key_range, transaction
from flowplane_engine.view.history.tables.gaps import add_gap

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.history.losses import LossCounter

_MAY_BE_AHEAD: Final = """
SELECT 1 FROM instances WHERE key = :key AND (
    state != 'active'
    OR EXISTS (SELECT 1 FROM elements WHERE instance = :key AND (started_at > :now OR ended_at > :now))
    OR EXISTS (SELECT 1 FROM incidents WHERE instance = :key AND (raised_at > :now OR ended_at > :now))
    OR EXISTS (SELECT 1 FROM variables WHERE instance = :key AND changed_at > :now))"""
_HAS_LATER_KEY: Final = """
SELECT 1 FROM elements WHERE key > ?1 AND key <= ?2 UNION ALL SELECT 1 FROM definitions WHERE key > ?1 AND key <= ?2"""
_DELETE_WAITS: Final = "DELETE FROM waits WHERE owner IN (SELECT key FROM elements WHERE instance = ?)"
_DELETE_MESSAGES: Final = "DELETE FROM messages WHERE key BETWEEN ?1 AND ?2 AND published_at <= ?3 AND ended_at > ?3"


def undo_lost_records(database: sqlite3.Connection, partition: int, state: memoryview, losses: LossCounter) -> bool:
    """Prepare the tables to continue from a snapshot that is older than they are, as after a salvage.

    An instance that the snapshot has at an earlier step is deleted, and comes back from there without its past.
    Return False, and change nothing, if the engine would give the keys of stored rows again.
    """
    tables = rows.read_tables(state)
    low, high = key_range(partition)
    if database.execute(_HAS_LATER_KEY, (tables.last_key, high)).fetchone():
        return False
    ahead = [
        (row.key,)
        for row in rows.unpack(tables.instances, rows.INSTANCES)
        if database.execute(_MAY_BE_AHEAD, {"key": row.key, "now": tables.now}).fetchone()
    ]
    with transaction(database):
        database.executemany(_DELETE_WAITS, ahead)
        # They will end again, and count then.
        database.executemany("DELETE FROM unsummed WHERE instance = ?", ahead)
        database.execute(_DELETE_MESSAGES, (low, high, tables.now))
    delete_instances(database, ahead, losses)
    # The time changes last, so that all of this is repeated after a crash.
    with transaction(database):
        (known_until,) = database.execute("SELECT time FROM partitions WHERE id = ?", (partition,)).fetchone()
        add_gap(database, "history", tables.now, known_until)
        database.execute("UPDATE partitions SET position = -1, time = ? WHERE id = ?", (tables.now, partition))
    return True
