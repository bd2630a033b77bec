"""Gives a scan's thread its own connections in the place of the view's.

Each connection has the schema `notes` in memory, for tables that are derived from its file. A scan gets a copy of it.

Design: docs/design/view.md#scans-and-pacing
"""

from __future__ import annotations

import sqlite3
from contextlib import closing, contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

_READERS: Final[ContextVar[Mapping[sqlite3.Connection, sqlite3.Connection] | None]] = ContextVar(
    "readers", default=None
)


def find_file(database: sqlite3.Connection) -> str:
    """Return a connection's file, or "" if it is in memory."""
    return str(database.execute("PRAGMA database_list").fetchall()[0][2])


def open_reader(database: sqlite3.Connection) -> sqlite3.Connection:
    """Return a connection for any thread, which keeps seeing the present state. It can write only its own notes."""
    address = f"{Path(find_file(database)).as_uri()}?mode=ro"
    reader = sqlite3.connect(address, isolation_level=None, uri=True, check_same_thread=False, factory=type(database))
    # Python copies only into a connection's main schema, so two connections share the copy for a moment.
    notes = f"file:notes-{id(reader)}?mode=memory&cache=shared"
    try:
        reader.execute("PRAGMA temp_store = MEMORY")
        with closing(sqlite3.connect(notes, uri=True)) as copy:
            database.backup(copy, name="notes")
            reader.execute("ATTACH ? AS notes", (notes,))
        reader.execute("BEGIN")
        # A transaction begins with its first read.
        reader.execute("PRAGMA user_version").fetchall()
    except BaseException:
        reader.close()
        raise
    return reader


@contextmanager
def using_readers(readers: Mapping[sqlite3.Connection, sqlite3.Connection]) -> Iterator[None]:
    """Let this thread use these readers in the place of the view's connections."""
    token = _READERS.set(readers)
    try:
        yield
    finally:
        _READERS.reset(token)


def in_this_thread(database: sqlite3.Connection) -> sqlite3.Connection:
    """Return one of the view's connections, or its reader during a scan."""
    readers = _READERS.get()
    return database if readers is None else readers.get(database, database)


def is_scanning() -> bool:
    """Return whether this is a scan's thread."""
    return _READERS.get() is not None
