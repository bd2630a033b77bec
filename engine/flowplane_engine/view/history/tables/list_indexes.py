"""Indexes that only speed up lists. An upgraded history gets each at the first start that has room for it."""

from __future__ import annotations

import logging
import sqlite3
from contextlib import closing
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from pathlib import Path

logger = logging.getLogger(__name__)

# A query has to repeat these conditions, or SQLite does not use the partial indexes.
IS_ON_OPEN_LIST: Final = "{0}state != 'COMPLETED' AND {0}state != 'CANCELED'"
# The second part always holds. It keeps the index from queries that are better off in the order of the keys.
IS_LISTED_JOB: Final = "kind = 'job' AND +key > 0"
_IS_OPEN_TASK: Final = "ended IS NULL AND is_native"
LIST_INDEXES: Final = {
    "open_tasks_by_time": f"user_tasks (created) WHERE {_IS_OPEN_TASK}",
    "open_tasks_by_assignee": f"user_tasks (assignee, created) WHERE {_IS_OPEN_TASK}",
    "open_tasks_by_step": f"user_tasks (step, created) WHERE {_IS_OPEN_TASK}",
    "open_tasks_by_priority": f"user_tasks (priority DESC, created) WHERE {_IS_OPEN_TASK}",
    "open_tasks_by_due": f"user_tasks (due, created) WHERE {_IS_OPEN_TASK}",
    "open_task_lists": f"task_lists (kind, name, created, task, state) WHERE {IS_ON_OPEN_LIST.format('')}",
    "job_waits_by_name": f"waits (kind, name) WHERE {IS_LISTED_JOB}",
    "event_waits_by_time": "waits (since) WHERE kind != 'job'",
    "event_waits_by_instance": "waits (instance) WHERE kind != 'job'",
    "messages_by_key": "messages (correlation_key, state, published_at)",
    "incidents_by_time": "incidents (raised_at)",
    "correlations_by_time": "correlations (correlated_at)",
    "elements_by_start": "elements (started_at)",
}
# An entry is in the sorter's file, in the write-ahead log and in the file itself.
_BYTES_PER_ROW: Final = 200


def write_limit(count: int) -> str:
    """Return the clause that ends a sorted page.

    If a recent SQLite knows the number, it sorts all rows rather than use an index that gives only the first part of
    the order. It does not know the value of a sum.
    """
    return f"LIMIT {count} + 0"


def add_list_indexes(file: Path, spare_bytes: int) -> None:
    """Build the missing ones, each in its own transaction. It may take minutes, during which nobody may write."""
    max_size = file.stat().st_size + spare_bytes
    with closing(sqlite3.connect(file, isolation_level=None)) as database:
        present = {name for (name,) in database.execute("SELECT name FROM sqlite_master")}
        missing = {name: columns for name, columns in LIST_INDEXES.items() if name not in present}
        if not missing:
            return
        folder = str(file.parent).replace("'", "''")
        try:
            # The rows may not fit into memory.
            database.executescript(f"PRAGMA temp_store = FILE; PRAGMA temp_store_directory = '{folder}';")
            for name, columns in missing.items():
                (rows,) = database.execute(f"SELECT count(*) FROM {columns.split()[0]}").fetchone()
                if file.stat().st_size + rows * _BYTES_PER_ROW < max_size:
                    database.execute(f"CREATE INDEX {name} ON {columns}")
        except sqlite3.OperationalError as error:
            logger.warning("view_index_postponed code=%s", error.sqlite_errorname)
        finally:
            database.execute("PRAGMA temp_store_directory = ''")
