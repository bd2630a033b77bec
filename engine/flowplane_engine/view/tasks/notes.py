"""Stores the comments and drafts of tasks, in a replicated table.

Design: docs/design/view-features.md#comments-and-drafts
"""

from __future__ import annotations

from collections import Counter
from enum import StrEnum
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.times import MINUTE
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.queries.request import ViewRequest, not_found

if TYPE_CHECKING:
    import sqlite3

# Every view and every backup has them all.
MAX_BYTES: Final = 32 * 1024 * 1024
_ROW_BYTES: Final = 500
NOTE_TABLES: Final = """
CREATE TABLE IF NOT EXISTS task_notes (id INTEGER PRIMARY KEY AUTOINCREMENT, task INT, instance INT, task_created TEXT,
    kind TEXT, actor TEXT, written_at INT, revision INT, size INT, text TEXT);
CREATE INDEX IF NOT EXISTS notes_by_task ON task_notes (task, size);
CREATE INDEX IF NOT EXISTS notes_by_instance ON task_notes (instance);
"""
# After a restore, another task can get the same key. A snapshot lacks the time at which a job-based task was created.
_BELONGS: Final = """t.key = n.task AND t.instance = n.instance AND (t.created = n.task_created OR NOT t.is_native
    AND NOT EXISTS (SELECT 1 FROM undone_periods WHERE n.written_at > since AND n.written_at < until))"""
_OF_TASK: Final = f"FROM task_notes n CROSS JOIN user_tasks t ON {_BELONGS} WHERE n.task = ?"
_IS_OPEN: Final = f"EXISTS (SELECT 1 FROM user_tasks t WHERE {_BELONGS} AND t.ended IS NULL)"
_ADD: Final = (
    "INSERT INTO task_notes SELECT NULL, key, instance, created, ?, ?, ?, 1, ?, ? FROM user_tasks WHERE key = ?"
)
_REWRITE: Final = """
UPDATE task_notes SET actor = ?, written_at = ?, size = ?, text = ?, revision = revision + 1 WHERE id = ?"""
_OLDEST_ENDED: Final = """
SELECT id, size FROM task_notes CROSS JOIN user_tasks ON key = task WHERE ended NOT NULL AND task != ?
ORDER BY id LIMIT 200"""
_DELETE_UNUSED: Final = f"""
DELETE FROM task_notes AS n WHERE written_at < ?
    AND (instance NOT IN (SELECT key FROM instances) OR kind = 'draft' AND NOT {_IS_OPEN})"""


class NoteKind(StrEnum):
    """A task has many comments, and at most one draft with the unfinished entries of its form."""

    COMMENT = "comment"
    DRAFT = "draft"


class Note(NamedTuple):
    """It has its author's id, which stays the same when they get another address."""

    id: int
    actor: str | None
    written_at: int
    revision: int
    text: str


def list_notes(database: sqlite3.Connection, task: int, kind: NoteKind) -> list[Note]:
    """Return a task's notes, the oldest first."""
    query = f"SELECT id, actor, written_at, revision, text {_OF_TASK} AND kind = ? ORDER BY id"
    return [Note(*row) for row in database.execute(query, (task, kind))]


def count_notes(database: sqlite3.Connection, task: int) -> Counter[str]:
    """Return how many notes of each kind a task has."""
    return Counter(kind for (kind,) in database.execute(f"SELECT kind {_OF_TASK}", (task,)))


def write_note(request: ViewRequest, task: int, kind: NoteKind, text: str, replaced: Note | None = None) -> Note:
    """Store a note of the caller. Raises `Refused`."""
    database = request.database
    now = request.view.follower.progress.now
    values = request.actor_id, now, _measure(text), text
    with transaction(database):
        _make_room(database, task, _measure(text) - (_measure(replaced.text) if replaced else 0))
        if replaced:
            database.execute(_REWRITE, (*values, replaced.id))
            return Note(replaced.id, request.actor_id, now, replaced.revision + 1, text)
        added = database.execute(_ADD, (kind, *values, task))
        if not added.rowcount or not added.lastrowid:
            raise not_found("The history does not have this task yet. Try again soon.")
        return Note(added.lastrowid, request.actor_id, now, 1, text)


def delete_note(database: sqlite3.Connection, note: Note) -> None:
    """Delete a note."""
    database.execute("DELETE FROM task_notes WHERE id = ?", (note.id,))


def delete_unused_notes(database: sqlite3.Connection, as_of: int) -> None:
    """Delete the drafts of ended tasks, and what has outlived its instance. The history must be whole up to `as_of`."""
    database.execute(_DELETE_UNUSED, (as_of - MINUTE,))


def _measure(text: str) -> int:
    return _ROW_BYTES + len(text.encode())


def _make_room(database: sqlite3.Connection, task: int, size: int) -> None:
    """The oldest notes of ended tasks go. Those of open tasks never do."""
    excess = database.execute("SELECT total(size) FROM task_notes").fetchone()[0] + size - MAX_BYTES
    if excess <= 0:
        return
    for note_id, freed in database.execute(_OLDEST_ENDED, (task,)).fetchall():
        database.execute("DELETE FROM task_notes WHERE id = ?", (note_id,))
        excess -= freed
        if excess <= 0:
            return
    detail = (
        f"The comments and entries of open tasks fill their {MAX_BYTES // 2**20} MiB, so this was not saved. "
        "Tasks can still be completed, which makes room."
    )
    raise Refused(detail, HTTPStatus.CONFLICT, "RESOURCE_EXHAUSTED")
