"""The SQLite file of outside events. The event log has only the newest ones, so the file is never dropped."""

from __future__ import annotations

import sqlite3
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.protocol.messages import EVENTS_FILE
from flowplane_engine.support.files import sync
from flowplane_engine.view.history.tables.database import is_damage
from flowplane_engine.view.history.tables.readers import in_this_thread

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

# A release raises this only if earlier ones would harm the file. A new table or index needs no new format.
FORMAT: Final = 1
# Ids are random, so each event changes another page of their index. Small pages save a third of the written bytes.
_SETTINGS: Final = """
PRAGMA page_size = 1024;
PRAGMA auto_vacuum = INCREMENTAL;
PRAGMA journal_mode = WAL;
PRAGMA wal_autocheckpoint = 8000;
PRAGMA journal_size_limit = 8388608;
PRAGMA synchronous = NORMAL;
PRAGMA cache_size = -16000;
PRAGMA temp_store = MEMORY;
PRAGMA secure_delete = FAST;
ATTACH ':memory:' AS notes;
"""
# No number is given twice, so readers keep one as their position. Numbers have gaps.
_TABLES: Final = f"""
BEGIN;
CREATE TABLE IF NOT EXISTS events (number INTEGER PRIMARY KEY AUTOINCREMENT, source TEXT, id TEXT, type TEXT,
    subject TEXT, time INT, received_at INT, content BLOB, UNIQUE (source, id));
CREATE TABLE IF NOT EXISTS event_types (source TEXT, type TEXT, count INT, last_at INT, PRIMARY KEY (source, type))
    WITHOUT ROWID;
PRAGMA user_version = {FORMAT};
COMMIT;
"""
# The last stored record of each event log, the new events that each Kafka source has not counted yet, and the erasures
# of which a later event has replaced one (`view.actions.erasure.originals`).
_ADDED_TABLES: Final = """
CREATE TABLE IF NOT EXISTS event_logs (id TEXT PRIMARY KEY, position INT, checksum INT) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS uncounted_events (reader TEXT PRIMARY KEY, count INT) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS erasures_to_finish (id TEXT PRIMARY KEY) WITHOUT ROWID;
"""


class EventsDamaged(sqlite3.DatabaseError):
    """The damaged file is that of the events, and not the view's."""


class LaterFormat(Exception):
    """A later release has written the file."""


def open_events(data: Path) -> sqlite3.Connection:
    """Open or create the file in a node's data folder. Raises `LaterFormat`."""
    file = data / EVENTS_FILE
    # Not its parents: if the node's folder was deleted, it must stay so.
    file.parent.mkdir(mode=0o700, exist_ok=True)
    database = sqlite3.connect(file, isolation_level=None, cached_statements=256, factory=_Connection)
    try:
        (found,) = database.execute("PRAGMA user_version").fetchone()
        if found > FORMAT:
            raise LaterFormat
        database.executescript(_SETTINGS + ("" if found == FORMAT else _TABLES) + _ADDED_TABLES)
    except BaseException:
        database.close()
        raise
    sync(file.parent)
    sync(data)
    return database


def _naming_damage(method: Callable[..., Any]) -> Any:
    """SQLite's errors do not say which file they are about, and checking a large one would take minutes."""

    def call(*arguments: Any) -> Any:
        try:
            return method(*arguments)
        except sqlite3.DatabaseError as error:
            if not is_damage(error):
                raise
            damage = EventsDamaged()
            damage.sqlite_errorcode = error.sqlite_errorcode
            damage.sqlite_errorname = error.sqlite_errorname
            raise damage from None

    return call


class _Cursor(sqlite3.Cursor):
    execute = _naming_damage(sqlite3.Cursor.execute)
    executemany = _naming_damage(sqlite3.Cursor.executemany)
    fetchone = _naming_damage(sqlite3.Cursor.fetchone)
    fetchmany = _naming_damage(sqlite3.Cursor.fetchmany)
    fetchall = _naming_damage(sqlite3.Cursor.fetchall)
    __next__ = _naming_damage(sqlite3.Cursor.__next__)


class _Connection(sqlite3.Connection):
    """Its cursors come from `cursor`, because only that drops the connection's references to earlier ones.

    During a scan, its statements go to that thread's reader.
    """

    executescript = _naming_damage(sqlite3.Connection.executescript)
    __exit__ = _naming_damage(sqlite3.Connection.__exit__)

    def execute(self, sql: str, parameters: Any = (), /) -> sqlite3.Cursor:
        cursor: sqlite3.Cursor = in_this_thread(self).cursor(_Cursor).execute(sql, parameters)
        return cursor

    def executemany(self, sql: str, parameters: Any, /) -> sqlite3.Cursor:
        cursor: sqlite3.Cursor = in_this_thread(self).cursor(_Cursor).executemany(sql, parameters)
        return cursor
