"""Takes the comments and drafts of tasks back to the time that a restore brings back."""

from __future__ import annotations

import zlib
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.protocol.entries import Entry
from flowplane_engine.view.tasks.notes import NOTE_TABLES

if TYPE_CHECKING:
    import sqlite3
    from pathlib import Path

_DELETE_REPLACED_DRAFTS: Final = """
DELETE FROM main.task_notes WHERE kind = 'draft'
    AND id NOT IN (SELECT max(id) FROM main.task_notes WHERE kind = 'draft' GROUP BY task)"""
_decode_rows = msgspec.msgpack.Decoder(tuple[list[str], list[list[Any]]]).decode


def restore_notes(database: sqlite3.Connection, file: Path, until: int | None, taken_at: int) -> None:
    """Give each note its last version up to `until`. This runs within the caller's transaction."""
    for statement in NOTE_TABLES.split(";"):
        database.execute(statement)
    entries = msgspec.json.decode(file.read_bytes(), type=list[Entry]) if file.exists() else []
    # Without the key of the backup's entries, today's notes are the best that there is.
    has_all = entries and all(it.content for it in entries)
    database.execute("DELETE FROM main.task_notes WHERE written_at > ?", (0 if has_all else until or taken_at,))
    columns = [name for _, name, *_ in database.execute("PRAGMA main.table_info(task_notes)")]
    statement = f"REPLACE INTO main.task_notes VALUES (:{', :'.join(columns)})"
    for content in filter(None, (it.content for it in entries)):
        names, rows = _decode_rows(zlib.decompress(content))
        notes = (dict(zip(["rowid", *names], row, strict=True)) for row in rows)
        database.executemany(statement, (it for it in notes if until is None or it["written_at"] <= until))
    database.execute(_DELETE_REPLACED_DRAFTS)
