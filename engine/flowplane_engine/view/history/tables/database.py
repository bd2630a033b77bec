"""The view's SQLite file and its tables. Times are in ms since 1970.

The tables are defined as release 1.6.0 has them. Every change belongs in `migrations.py`.
"""

from __future__ import annotations

import sqlite3
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.support.files import sync
from flowplane_engine.support.key_paths import find_key, split_path
from flowplane_engine.view.history.tables import sum_tables
from flowplane_engine.view.history.tables.list_indexes import LIST_INDEXES
from flowplane_engine.view.history.tables.migrations import ADDED_TABLES, migrate
from flowplane_engine.view.history.tables.shared_values import INDEXED_VALUE
from flowplane_engine.view.history.tables.topics import hash_key
from flowplane_engine.view.history.tables.values import compact_json
from flowplane_shared.folding import fold

if TYPE_CHECKING:
    from collections.abc import Iterator

# Every column has a type. Without one, SQLite uses no index to compare it with a key.
_TABLES: Final = {
    # The last record that is stored, its checksum, which is 0 after a snapshot, and its time.
    "partitions": "(id INTEGER PRIMARY KEY, position INT, checksum INT, time INT)",
    "definitions": """(key INTEGER PRIMARY KEY, process_id TEXT, version INT, name TEXT, deployed_at INT,
        first_step INT, xml BLOB)""",
    # An element of one definition. Its id is the definition's `first_step` plus the element's index in the log.
    "steps": """(id INTEGER PRIMARY KEY, definition INT, process_id TEXT, element_id TEXT, name TEXT, kind TEXT,
        role TEXT, incoming_flows TEXT)""",
    # `caller` is a call activity. `is_partial`: some of its past was no longer in the log.
    "instances": """(key INTEGER PRIMARY KEY, definition INT, process_id TEXT, state TEXT, started_at INT,
        ended_at INT, caller INT, root INT, is_partial INT)""",
    # An element instance, including the process instance itself. `waiting_since` is null during an incident, and
    # begins again after it. `flows` has a bit for each incoming flow that a token has taken.
    # Without such flows, it is 1 if the element instance has a position.
    "elements": """(key INTEGER PRIMARY KEY, instance INT, parent INT, step INT, state TEXT, started_at INT,
        ended_at INT, waiting_since INT, flows INT, worker TEXT, attempts INT DEFAULT 0, failure TEXT)""",
    "variables": """(instance INT, scope INT, name TEXT, changed_at INT, size INT, value TEXT,
        PRIMARY KEY (instance, scope, name))""",
    # Open jobs, timers and subscriptions. `step` is the element that they belong to, such as a boundary event. The
    # owner of a start event's wait is its definition.
    "waits": """(key INTEGER PRIMARY KEY, kind TEXT, owner INT, instance INT, step INT, name TEXT,
        correlation_key TEXT, since INT, due INT, state TEXT, retries INT)""",
    "incidents": """(key INTEGER PRIMARY KEY, owner INT, instance INT, step INT, reason TEXT, raised_at INT,
        ended_at INT, message TEXT)""",
    "messages": """(key INTEGER PRIMARY KEY, name TEXT, correlation_key TEXT, state TEXT, published_at INT,
        expires_at INT, ended_at INT)""",
    # The names and hashed correlation keys that an instance has waited for, or that have started one (`tables.topics`).
    "topics": "(name TEXT, correlation_key TEXT, seen_at INT, PRIMARY KEY (name, correlation_key)) WITHOUT ROWID",
    "workers": "(job_type TEXT, name TEXT, seen_at INT, PRIMARY KEY (job_type, name)) WITHOUT ROWID",
    # The periods in which a job type had any worker.
    "presence": "(job_type TEXT, since INT, until INT, PRIMARY KEY (job_type, since)) WITHOUT ROWID",
    "activity": """(minute INT, process_id TEXT, started INT, ended INT, raised INT, resolved INT,
        PRIMARY KEY (minute, process_id)) WITHOUT ROWID""",
    # The waits at a step that ended in one minute, or later on in one hour: the longest, and their logarithms' sum.
    "pace": """(step INT, slot INT, count INT, log_sum REAL, longest INT, longest_ended_at INT,
        PRIMARY KEY (step, slot)) WITHOUT ROWID""",
}
_INDEXES: Final = {
    "definitions_by_process": "definitions (process_id, version)",
    "steps_by_element": "steps (process_id, element_id)",
    "instances_by_state": "instances (state, started_at)",
    "instances_by_process": "instances (process_id, state, started_at)",
    "instances_by_definition": "instances (definition, state, started_at)",
    "instances_by_caller": "instances (caller) WHERE caller IS NOT NULL",
    "instances_by_root": "instances (root) WHERE root IS NOT NULL",
    "elements_by_instance": "elements (instance)",
    "open_children": "elements (parent) WHERE ended_at IS NULL",
    "open_elements": "elements (step, waiting_since, instance, ended_at) WHERE ended_at IS NULL",
    "variables_by_value": f"variables (name, {INDEXED_VALUE}, instance)",
    "waits_by_owner": "waits (owner)",
    "waits_by_kind": "waits (kind)",
    "waits_by_name": "waits (kind, name, state, step, since, instance)",
    "timers_by_due": "waits (kind, due) WHERE kind = 'timer'",
    "incidents_by_instance": "incidents (instance)",
    "open_incidents": "incidents (owner) WHERE ended_at IS NULL",
    "open_incidents_by_time": "incidents (raised_at) WHERE ended_at IS NULL",
    "open_incidents_by_step": "incidents (step, reason, raised_at, instance, ended_at) WHERE ended_at IS NULL",
    "messages_by_name": "messages (name, state, published_at)",
    "messages_by_state": "messages (state, published_at)",
    "topics_by_time": "topics (seen_at)",
}
# Releases up to 1.6.0 delete the history unless the stored identity begins with this value.
_LAYOUT: Final = "1c9f806b"
# What the spans of sampled instances need.
TRACE_TABLES: Final = {
    "traced_instances": "(instance INTEGER PRIMARY KEY, traceparent TEXT)",
    # In the order in which they ended. A compensation changes the element's own `parent`, `state` and `ended_at`.
    "unsent_spans": """(number INTEGER PRIMARY KEY AUTOINCREMENT, instance INT, element INT, parent INT, state TEXT,
        ended_at INT, noted_at INT, UNIQUE (instance, element))""",
    "failed_attempts": "(instance INT, element INT, failed_at INT, worker TEXT, retries INT)",
}
# All tables that come from the log or describe it.
HISTORY_TABLES: Final = (*_TABLES, *TRACE_TABLES, *ADDED_TABLES, "gaps", "losses", "source", "tree_sizes")
_MAX_UNUSED_BYTES: Final = 4 * 1024 * 1024
_RELEASED_PAGES: Final = 1000
_SETTINGS: Final = """
PRAGMA auto_vacuum = INCREMENTAL;
PRAGMA journal_mode = WAL;
PRAGMA journal_size_limit = 8388608;
PRAGMA synchronous = NORMAL;
PRAGMA cache_size = -6000;
PRAGMA temp_store = MEMORY;
PRAGMA secure_delete = FAST;
CREATE TABLE IF NOT EXISTS source (identity);
CREATE TABLE IF NOT EXISTS tree_sizes (root INTEGER PRIMARY KEY, size INT, has_changed INT);
CREATE TABLE IF NOT EXISTS losses (day INT, kind TEXT, cause TEXT, count INT, last_at INT,
    PRIMARY KEY (day, kind, cause)) WITHOUT ROWID;
CREATE TEMP TABLE omitted_elements (key INTEGER PRIMARY KEY, ended_at INT);
ATTACH ':memory:' AS notes;
"""


class HistoryDamaged(Exception):
    """SQLite can read the file, but its rows fit neither the log nor a snapshot."""


def connect(file: Path | str) -> sqlite3.Connection:
    """Return a connection with the view's settings and SQL functions. `open_database` also creates the tables."""
    database = sqlite3.connect(file, isolation_level=None, cached_statements=256)
    database.executescript(_SETTINGS)
    return add_functions(database)


def add_functions(database: sqlite3.Connection) -> sqlite3.Connection:
    """Give a connection the SQL functions that queries of the history use, and return it."""
    database.create_function("contains_text", 2, _contains_text, deterministic=True)
    database.create_function("compact_json", 1, compact_json, deterministic=True)
    database.create_function("hash_key", -1, hash_key, deterministic=True)
    database.create_function("key_at", 2, lambda value, path: find_key(value, split_path(path)[1:]), deterministic=True)
    return database


def open_database(file: Path | str, origin: str | None = "") -> sqlite3.Connection:
    """Open and migrate the file. Its tables start empty unless they hold this origin's log. `None` accepts any."""
    database = connect(file)
    for name, columns in TRACE_TABLES.items():
        database.execute(f"CREATE TABLE IF NOT EXISTS {name} {columns}")
    database.execute("CREATE INDEX IF NOT EXISTS failed_attempts_by_element ON failed_attempts (instance, element)")
    stored = read_origin(database)
    if stored is None or origin not in (None, stored):
        clear_tables(database)
        write_origin(database, origin or "")
    with transaction(database):
        migrate(database)
    return database


def read_origin(database: sqlite3.Connection) -> str | None:
    """Return which log the tables hold, or `None` if the file has no history that this release can read."""
    (identity,) = database.execute("SELECT identity FROM source").fetchone() or ("",)
    layout, _, origin = str(identity).partition(" ")
    return origin if layout == _LAYOUT else None


def write_origin(database: sqlite3.Connection, origin: str) -> None:
    """Store which log the tables hold. This works inside and outside a transaction."""
    identity = (f"{_LAYOUT} {origin}",)
    if not database.execute("UPDATE source SET identity = ?", identity).rowcount:
        database.execute("INSERT INTO source VALUES (?)", identity)


def _contains_text(text: str | None, part: str) -> bool:
    """SQLite ignores the case of ASCII letters only. A line break counts as a space, as which a page shows it."""
    return " ".join(fold(part).split()) in " ".join(fold(text or "").split())


@contextmanager
def transaction(database: sqlite3.Connection) -> Iterator[None]:
    """Store all changes of the block or none. It must not await anything, because all tasks share the connection."""
    database.execute("BEGIN IMMEDIATE")
    with database:
        yield


def clear_tables(database: sqlite3.Connection, *, keeps_sums: bool = False) -> None:
    """Forget everything that came from the log, and give the space back. Keep the sums only for the same log."""
    with transaction(database):
        kept_tables: tuple[str, ...] = ()
        if keeps_sums:
            kept_tables = sum_tables.LASTING_TABLES
            for statement in sum_tables.BEFORE_REBUILD:
                database.execute(statement)
        database.execute(f"PRAGMA user_version = {count_rebuilds(database) + 1}")
        for name, columns in _TABLES.items():
            database.execute(f"DROP TABLE IF EXISTS {name}")
            database.execute(f"CREATE TABLE {name} {columns}")
        for name, columns in _INDEXES.items():
            database.execute(f"CREATE INDEX {name} ON {columns}")
        for name in (*TRACE_TABLES, "tree_sizes"):
            database.execute(f"DELETE FROM {name}")
        migrate(database, kept_tables)
        for name, columns in LIST_INDEXES.items():
            database.execute(f"CREATE INDEX {name} ON {columns}")
    shrink_file(database)


def count_rebuilds(database: sqlite3.Connection) -> int:
    """Return how often the tables were cleared."""
    return int(database.execute("PRAGMA user_version").fetchone()[0])


def is_damage(error: Exception) -> bool:
    """Return whether an error says that the file is damaged."""
    if isinstance(error, HistoryDamaged):
        return True
    return str(getattr(error, "sqlite_errorname", "")).startswith(("SQLITE_CORRUPT", "SQLITE_NOTADB"))


def shrink_file(database: sqlite3.Connection, pages: int = 0) -> bool:
    """Give all unused pages back to the file system, or so many. Return False if a reader still holds them.

    A backup or a scrub may read for minutes, and the view answers nobody while it waits.
    """
    (patience_ms,) = database.execute("PRAGMA busy_timeout").fetchone()
    database.executescript(f"PRAGMA incremental_vacuum({pages}); PRAGMA busy_timeout = 0;")
    try:
        ((is_busy, *_),) = database.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()
    finally:
        database.executescript(f"PRAGMA busy_timeout = {patience_ms}")
    return not is_busy


def release_unused(database: sqlite3.Connection, tolerated_bytes: int = _MAX_UNUSED_BYTES) -> Iterator[None]:
    """Shrink the file in steps, because the pages that move pass through the write-ahead log on a short disk."""
    if measure_bytes(database)[1] <= tolerated_bytes:
        return
    while measure_bytes(database)[1] and shrink_file(database, _RELEASED_PAGES):
        yield


def measure_bytes(database: sqlite3.Connection) -> tuple[int, int]:
    """Return the file's used and unused bytes."""
    pages, unused, size = (
        database.execute(f"PRAGMA {it}").fetchone()[0] for it in ("page_count", "freelist_count", "page_size")
    )
    return (pages - unused) * size, unused * size


def key_range(partition: int) -> tuple[int, int]:
    """Return a partition's lowest and highest key."""
    return partition << PARTITION_SHIFT, (partition + 1 << PARTITION_SHIFT) - 1


def sync_commits(database: sqlite3.Connection) -> None:
    """Put the commits so far on the disk, for which they do not wait by themselves. Raises `OSError`."""
    (file,) = database.execute("SELECT file FROM pragma_database_list WHERE name = 'main'").fetchone()
    if file:
        sync(f"{file}-wal")
