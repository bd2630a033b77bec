"""What lets the everyday lists and fetches read only the rows that they return."""

from __future__ import annotations

from typing import Final

from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE

TABLES: Final = {
    # The jobs of `waits`, with what they are sorted by. `started_at` is that of the element.
    "open_jobs": """(key INTEGER PRIMARY KEY, name TEXT, definition INT, instance INT, is_ready INT, priority INT,
        created_at INT, started_at INT)"""
}
# A query has to repeat these conditions, or SQLite does not use the partial indexes.
IS_ON_OPEN_LIST: Final = "{0}state != 'COMPLETED' AND {0}state != 'CANCELED'"
_IS_OPEN_TASK: Final = "ended IS NULL AND is_native"

_IS_JOB: Final = f"{{0}}.kind = 'job' AND {{0}}.name != '{NATIVE_USER_TASK_TYPE}'"
_DEFINITION: Final = "(SELECT definition FROM steps WHERE id = new.step)"
_ADD_JOB: Final = f"""
INSERT INTO open_jobs SELECT new.key, new.name, {_DEFINITION}, e.instance, new.state = 'ready',
    coalesce((SELECT priority FROM job_priorities WHERE job = new.key), 0),
    coalesce((SELECT created_at FROM jobs WHERE key = new.key), e.started_at), e.started_at"""
_INDEXES: Final = {
    "open_jobs_by_start": "open_jobs (started_at)",
    "open_jobs_by_name": "open_jobs (name, started_at)",
    "open_jobs_by_instance": "open_jobs (instance)",
    "ready_jobs_by_time": "open_jobs (name, definition, created_at) WHERE is_ready",
    "oldest_urgent_jobs": "open_jobs (name, definition, priority DESC, created_at) WHERE is_ready",
    "newest_urgent_jobs": "open_jobs (name, definition, priority, created_at) WHERE is_ready",
    "open_tasks_by_time": f"user_tasks (created) WHERE {_IS_OPEN_TASK}",
    "open_tasks_by_assignee": f"user_tasks (assignee, created) WHERE {_IS_OPEN_TASK}",
    "open_tasks_by_step": f"user_tasks (step, created) WHERE {_IS_OPEN_TASK}",
    "open_tasks_by_priority": f"user_tasks (priority DESC, created) WHERE {_IS_OPEN_TASK}",
    "open_tasks_by_due": f"user_tasks (due, created) WHERE {_IS_OPEN_TASK}",
    "open_task_lists": f"task_lists (kind, name, created, task) WHERE {IS_ON_OPEN_LIST.format('')}",
    "event_waits_by_time": "waits (since) WHERE kind != 'job'",
    "event_waits_by_instance": "waits (instance) WHERE kind != 'job'",
    "messages_by_key": "messages (correlation_key, state, published_at)",
    "incidents_by_time": "incidents (raised_at)",
    "correlations_by_time": "correlations (correlated_at)",
}
# The triggers are stored, so that they also work after a rollback.
STATEMENTS: Final = (
    f"{_ADD_JOB} FROM waits new CROSS JOIN elements e ON e.key = new.owner WHERE {_IS_JOB.format('new')}",
    *(f"CREATE INDEX IF NOT EXISTS {name} ON {columns}" for name, columns in _INDEXES.items()),
    f"""CREATE TRIGGER IF NOT EXISTS add_open_job AFTER INSERT ON waits WHEN {_IS_JOB.format("new")}
        BEGIN {_ADD_JOB} FROM elements e WHERE e.key = new.owner; END""",
    """CREATE TRIGGER IF NOT EXISTS change_open_job AFTER UPDATE OF state ON waits
        BEGIN UPDATE open_jobs SET is_ready = new.state = 'ready' WHERE key = new.key; END""",
    f"""CREATE TRIGGER IF NOT EXISTS migrate_open_job AFTER UPDATE OF step ON waits
        BEGIN UPDATE open_jobs SET definition = {_DEFINITION} WHERE key = new.key; END""",
    """CREATE TRIGGER IF NOT EXISTS delete_open_job AFTER DELETE ON waits WHEN old.kind = 'job'
        BEGIN DELETE FROM open_jobs WHERE key = old.key; END""",
)
INDEX_OF_STARTS: Final = "CREATE INDEX IF NOT EXISTS elements_by_start ON elements (started_at)"
