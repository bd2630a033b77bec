"""The open jobs in the orders in which Camunda 7's clients list and fetch them.

Keeping them costs each job some time, so the table stays empty until the first such request.
"""

from __future__ import annotations

import sqlite3
from typing import Final

from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE

TABLES: Final = {
    # The jobs of `waits`, with what they are sorted by. `started_at` is that of the element.
    "open_jobs": """(key INTEGER PRIMARY KEY, name TEXT, definition INT, instance INT, is_ready INT, priority INT,
        created_at INT, started_at INT)""",
    # While `open_jobs` is being filled, one row has the last key that is copied.
    "open_jobs_filling": "(last_key INT)",
}
BYTES_PER_JOB: Final = 600

_IS_JOB: Final = f"{{0}}.kind = 'job' AND {{0}}.name != '{NATIVE_USER_TASK_TYPE}'"
_DEFINITION: Final = "(SELECT definition FROM steps WHERE id = new.step)"
_ADD_JOB: Final = f"""
INSERT OR IGNORE INTO open_jobs SELECT new.key, new.name, {_DEFINITION}, e.instance, new.state = 'ready',
    coalesce((SELECT priority FROM job_priorities WHERE job = new.key), 0),
    coalesce((SELECT created_at FROM jobs WHERE key = new.key), e.started_at), e.started_at"""
_INDEXES: Final = {
    "open_jobs_by_start": "open_jobs (started_at)",
    "open_jobs_by_name": "open_jobs (name, started_at)",
    "open_jobs_by_instance": "open_jobs (instance)",
    "ready_jobs_by_time": "open_jobs (name, definition, created_at) WHERE is_ready",
    "oldest_urgent_jobs": "open_jobs (name, definition, priority DESC, created_at) WHERE is_ready",
    "newest_urgent_jobs": "open_jobs (name, definition, priority, created_at) WHERE is_ready",
}
STATEMENTS: Final = tuple(f"CREATE INDEX {name} ON {columns}" for name, columns in _INDEXES.items())
# The triggers are stored, so that they also work after a rollback.
_TRIGGERS: Final = (
    f"""CREATE TRIGGER IF NOT EXISTS add_open_job AFTER INSERT ON waits WHEN {_IS_JOB.format("new")}
        BEGIN {_ADD_JOB} FROM elements e WHERE e.key = new.owner; END""",
    """CREATE TRIGGER IF NOT EXISTS change_open_job AFTER UPDATE OF state ON waits
        BEGIN UPDATE open_jobs SET is_ready = new.state = 'ready' WHERE key = new.key; END""",
    f"""CREATE TRIGGER IF NOT EXISTS migrate_open_job AFTER UPDATE OF step ON waits
        BEGIN UPDATE open_jobs SET definition = {_DEFINITION} WHERE key = new.key; END""",
    """CREATE TRIGGER IF NOT EXISTS delete_open_job AFTER DELETE ON waits WHEN old.kind = 'job'
        BEGIN DELETE FROM open_jobs WHERE key = old.key; END""",
)
_JOBS_AT_ONCE: Final = 1000
_NEXT_JOBS: Final = "SELECT key FROM waits INDEXED BY waits_by_kind WHERE kind = 'job' AND key > ? ORDER BY key LIMIT ?"
_COPY_JOBS: Final = f"""{_ADD_JOB} FROM ({_NEXT_JOBS}) listed CROSS JOIN waits new ON new.key = listed.key
    CROSS JOIN elements e ON e.key = new.owner WHERE {_IS_JOB.format("new")}"""


def keeps_open_jobs(database: sqlite3.Connection) -> bool:
    """Return whether the filling has begun. A rebuild drops the triggers with the table `waits`."""
    return database.execute("SELECT 1 FROM sqlite_master WHERE name = 'add_open_job'").fetchone() is not None


def has_all_open_jobs(database: sqlite3.Connection) -> bool:
    """Return whether the filling has ended."""
    return keeps_open_jobs(database) and database.execute("SELECT 1 FROM open_jobs_filling").fetchone() is None


def add_some_open_jobs(database: sqlite3.Connection) -> None:
    """Take one step of the filling, in the caller's transaction. The triggers follow all changes in between."""
    if not keeps_open_jobs(database):
        for statement in (*_TRIGGERS, "INSERT INTO open_jobs_filling VALUES (0)"):
            database.execute(statement)
    (last_key,) = database.execute("SELECT last_key FROM open_jobs_filling").fetchone()
    values = last_key, _JOBS_AT_ONCE
    database.execute(_COPY_JOBS, values)
    database.execute(f"UPDATE open_jobs_filling SET last_key = (SELECT max(key) FROM ({_NEXT_JOBS}))", values)
    database.execute("DELETE FROM open_jobs_filling WHERE last_key IS NULL")
