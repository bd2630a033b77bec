"""The members' lists of tasks. A task has a row on each of its lists, so a page reads only its own rows.

Unlike `task_lists`, which serves the protocol's searches, they have both kinds of task and match names in any case.
"""

from __future__ import annotations

from datetime import datetime
from enum import StrEnum
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.tasks.task_access import TaskPeople
from flowplane_engine.languages.bpmn.assignments import MAX_PRIORITY
from flowplane_engine.support.times import to_ms

if TYPE_CHECKING:
    import sqlite3


class Inbox(StrEnum):
    """A list. That of one user or group has its digest appended."""

    MINE = "mine"
    GROUPS = "groups"
    UNASSIGNED = "unassigned"
    ALL = "all"
    DONE = "done"


# Each order is one ascending number.
TABLES: Final = {
    "task_inboxes": "(task INT, inbox TEXT, priority INT, due INT, newest INT, PRIMARY KEY (task, inbox)) WITHOUT ROWID"
}
STATEMENTS: Final = (
    *(f"CREATE INDEX inboxes_by_{it} ON task_inboxes (inbox, {it}, task)" for it in ("priority", "due", "newest")),
    "CREATE TRIGGER leave_inboxes AFTER DELETE ON user_tasks BEGIN DELETE FROM task_inboxes WHERE task = old.key; END",
    # A job without headers of its own has those of its model, also after a migration.
    "ALTER TABLE user_tasks ADD COLUMN follows_model INT",
)
# In ms, and after the year 9999.
NEVER: Final = 2**48
_TASK: Final = """
SELECT state, coalesce(ended, created), due, priority, assignee, candidate_groups, candidate_users
FROM user_tasks WHERE key = ?"""


def file_task(database: sqlite3.Connection, key: int) -> int:
    """Put a stored task on the lists where it now belongs, and return their number."""
    state, time, due, priority, assignee, *candidates = database.execute(_TASK, (key,)).fetchone()
    inboxes = _choose_inboxes(state, TaskPeople.of(assignee, *map(msgspec.json.decode, candidates)))
    if due:
        due_at = max(to_ms(datetime.fromisoformat(due)), 0)
    else:
        due_at = NEVER
    orders = (MAX_PRIORITY - priority) * 2 * NEVER + due_at, due_at, -to_ms(datetime.fromisoformat(time))
    database.execute("DELETE FROM task_inboxes WHERE task = ?", (key,))
    database.executemany("INSERT INTO task_inboxes VALUES (?, ?, ?, ?, ?)", [(key, it, *orders) for it in inboxes])
    return len(inboxes)


def _choose_inboxes(state: str, people: TaskPeople) -> set[str]:
    if state == "CANCELED":
        return set()
    if state == "COMPLETED":
        return {Inbox.DONE, Inbox.DONE + people.assignee}
    inboxes = {Inbox.ALL, *(Inbox.GROUPS + it for it in people.candidates)}
    if people.assignee:
        return {*inboxes, Inbox.MINE + people.assignee}
    return {*inboxes, Inbox.UNASSIGNED, *(Inbox.UNASSIGNED + it for it in people.candidates)}
