"""Keeps jobs after their end, at almost no cost for a plain one.

A plain job begins and ends with its element, and has the type, retries and headers of the model. So `elements.job` only
says how far its key is from the element's. Any other job has a row in `jobs`, as a plain one gets when it fails.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.view.history.tables.database import key_range

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.core.records import events as e
    from flowplane_engine.core.records.causes import ThrownError
    from flowplane_engine.view.history.definitions import StoredStep
    from flowplane_engine.view.history.row_buffer import RowBuffer

# A search for a plain job's key reads this many elements at most.
MAX_DISTANCE: Final = 100
_ADD: Final = """
INSERT OR IGNORE INTO jobs (key, owner, instance, type, retries, created_at, kind, listener_event, headers)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)"""
_SEPARATE: Final = """
INSERT OR IGNORE INTO jobs (key, owner, instance, type, retries, created_at, headers, worker, state, ended_at)
SELECT e.key + job, e.key, e.instance, job_type, sd.retries, started_at, headers, worker,
    iif(w.key, 'CREATED', 'COMPLETED'), iif(w.key, NULL, coalesce(completed_at, ended_at, ?2))
FROM elements e CROSS JOIN step_details sd ON sd.id = e.step LEFT JOIN waits w ON w.key = e.key + job WHERE job AND """
_BY_JOB: Final = f"{_SEPARATE} e.key BETWEEN ?1 - {MAX_DISTANCE} AND ?1 AND e.key + job = ?1"
_END: Final = "UPDATE jobs SET state = 'COMPLETED', ended_at = ? WHERE key = ? AND ended_at IS NULL"
_THROW: Final = "UPDATE jobs SET state = 'ERROR_THROWN', ended_at = ?, message = ?, error_code = ? WHERE key = ?"
# For a wait `w` of the element `e`: joins its job if that is a listener's, and selects what is known of either kind.
JOIN_LISTENER: Final = "LEFT JOIN jobs l ON l.key = w.key AND l.listener_event != 'UNSPECIFIED'"
ATTEMPTS: Final = """iif(l.key, l.worker, e.worker) AS worker, iif(l.key, l.attempts, e.attempts) AS attempts,
    iif(l.key, l.message, e.failure) AS failure"""
# For the open jobs that an earlier release has stored.
ADD_MISSING_JOBS: Final = f"""
INSERT OR IGNORE INTO jobs (key, owner, instance, type, retries, created_at, worker, message, state)
SELECT w.key, owner, w.instance, name, retries, started_at, worker, failure,
    iif(failure NOT NULL OR w.state IN ('blocked', 'retrying'), 'FAILED', 'CREATED')
FROM waits w CROSS JOIN elements e ON e.key = owner
WHERE kind = 'job' AND w.key BETWEEN ? AND ? AND name != '{NATIVE_USER_TASK_TYPE}' AND e.key + job IS NOT w.key"""


class JobHistory:
    """Writes the table `jobs` and the column `elements.job`.

    Attributes:
        last_key_before: elements with higher keys have begun in the current batch.
        workers, ends: each wait's last worker and its end, by its key, until `store` looks which of them have a row.
    """

    def __init__(self, database: sqlite3.Connection, buffer: RowBuffer, last_key: int, partition: int) -> None:
        self.last_key_before = last_key
        self.workers: dict[int, str] = {}
        self.ends: dict[int, int] = {}
        self._execute = database.execute
        self._buffer = buffer
        # No listener's job has a higher key, so other models' jobs need no statement.
        query = "SELECT coalesce(max(key), 0) FROM jobs WHERE key BETWEEN ? AND ?"
        self._last_listener: int = self._execute(query, key_range(partition)).fetchone()[0]

    def add(self, event: e.JobCreated, instance: int | None, step: StoredStep | None, now: int) -> None:
        """Note a new job. One from a snapshot comes without its step, because it may have changed since it began."""
        owner = event.owner_key
        distance = event.key - event.owner_key
        is_as_modelled = step and step.job_type == event.type and step.retries == event.retries and not event.headers
        is_plain = is_as_modelled and not event.kind and not event.priority
        if is_plain and distance <= MAX_DISTANCE and owner > self.last_key_before:
            if (row := self._buffer.elements.get(owner)) is not None:
                row.job = distance
            else:
                self._execute("UPDATE elements SET job = ? WHERE key = ?", (distance, owner))
        elif event.type != NATIVE_USER_TASK_TYPE:
            details = event.kind.name, event.listener_event.name, event.headers.decode() or None
            self._execute(_ADD, (event.key, owner, instance, event.type, event.retries, now, *details))
            if event.priority:
                self._execute("INSERT OR IGNORE INTO job_priorities VALUES (?, ?)", (event.key, event.priority))
            if event.listener_event:
                self._last_listener = max(self._last_listener, event.key)

    def is_listener(self, key: int) -> bool:
        """Return whether a job is a listener's. Its worker, attempts and failures are not those of its element."""
        query = "SELECT 1 FROM jobs WHERE key = ? AND listener_event != 'UNSPECIFIED'"
        return key <= self._last_listener and self._execute(query, (key,)).fetchone() is not None

    def separate(self, owner: int, now: int) -> None:
        """Give a stored element's plain job a row, because the element will no longer describe it."""
        self._execute(f"{_SEPARATE} e.key = ?1", (owner, now))

    def change(self, key: int, now: int, **columns: object) -> None:
        """Set columns of a job whose element is stored."""
        assignments = ", ".join(f"{name} = ?" for name in columns)
        self._execute(_BY_JOB, (key, now))
        self._execute(f"UPDATE jobs SET {assignments} WHERE key = ?", (*columns.values(), key))

    def fail(self, event: e.JobFailed, message: str, now: int) -> None:
        """Note a failure, or an error that nothing has caught."""
        if event.cause:
            state = "ERROR_THROWN"
            code = event.cause.code
        else:
            state = "FAILED"
            code = None
        self.change(event.key, now, state=state, changed_at=now, message=message or None, error_code=code)

    def end_by_error(self, key: int, error: ThrownError, now: int) -> None:
        """End a job whose error was caught. A plain job's element may still be in the buffer."""
        self._buffer.defer(_BY_JOB, (key, now))
        self._buffer.defer(_THROW, (now, error.message or None, error.code, key))

    def store(self) -> None:
        """Store the workers and ends."""
        for key in self._find_rows(list(self.workers)):
            self._execute("UPDATE jobs SET worker = ? WHERE key = ?", (self.workers[key], key))
        for key in self._find_rows(list(self.ends)):
            self._execute(_END, (self.ends[key], key))
        self.workers.clear()
        self.ends.clear()

    def _find_rows(self, keys: list[int]) -> list[int]:
        if not keys or not self._execute("SELECT 1 FROM jobs WHERE key >= ? LIMIT 1", (min(keys),)).fetchone():
            return []
        query = "SELECT jobs.key FROM json_each(?) it CROSS JOIN jobs ON jobs.key = it.value"
        return [key for (key,) in self._execute(query, (str(keys),))]
