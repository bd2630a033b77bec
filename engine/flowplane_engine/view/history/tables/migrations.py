"""Changes the history's tables, beginning with those of release 1.6.0.

A failed upgrade goes back to the earlier release, which must still write the file. So a migration only adds, and
readers expect rows without the addition. Release 1.6.0 inserts by position, so among its tables only `elements` can get
a column.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.view.history.tables import (
    failure_details,
    open_jobs,
    search_tables,
    shared_values,
    shared_variables,
    step_tables,
    sum_tables,
    task_inboxes,
    task_tables,
)
from flowplane_engine.view.history.tables.gaps import MAX_GAPS

if TYPE_CHECKING:
    import sqlite3

# Release 1.6.0 stored no gaps, but a snapshot has left its time: as the start of instances without a start event, as
# the end of what it lacked, or as the last position's. The gap began after the partition's last start before that.
_FIND_EARLIER_GAPS: Final = f"""
INSERT INTO gaps SELECT DISTINCT 'history', coalesce((
    SELECT max(started_at) FROM instances WHERE started_at < until
        AND key BETWEEN part << {PARTITION_SHIFT} AND (part + 1) << {PARTITION_SHIFT}
), 0), until FROM (
    SELECT key >> {PARTITION_SHIFT} AS part, started_at AS until FROM instances i WHERE is_partial = 1 AND NOT EXISTS (
        SELECT 1 FROM elements e CROSS JOIN steps s ON s.id = e.step WHERE e.instance = i.key AND s.kind = 'startEvent')
    UNION SELECT i.key >> {PARTITION_SHIFT}, e.ended_at FROM instances i CROSS JOIN elements e ON e.instance = i.key
        WHERE i.is_partial AND e.state = 'unknown'
    UNION SELECT id, time FROM partitions WHERE position AND NOT checksum AND EXISTS (SELECT 1 FROM definitions)
    ORDER BY 2 DESC LIMIT {MAX_GAPS}
)"""


@dataclass(frozen=True)
class Migration:
    """One change. It runs again after each rebuild, which drops its tables.

    Attributes:
        tables: the columns of each new table.
        element_columns: the type of each new column of `elements`.
        statements: these run last, to add indexes or fill rows.
    """

    tables: dict[str, str] = field(default_factory=dict)
    element_columns: dict[str, str] = field(default_factory=dict)
    statements: tuple[str, ...] = ()


MIGRATIONS: Final = {
    # `completed_at` is the end of an activity that was compensated afterwards. `is_final`: it has ended, and no
    # compensation can make it active again.
    1: Migration(element_columns=dict.fromkeys(("end_distance", "end_rank", "completed_at", "is_final"), "INT")),
    # A rebuild brings no outside events back, so this table outlasts it with their gaps.
    2: Migration(
        statements=(
            "CREATE TABLE IF NOT EXISTS gaps (kind TEXT, since INT, until INT)",
            "DELETE FROM gaps WHERE kind = 'history'",
            _FIND_EARLIER_GAPS,
        )
    ),
    # A called instance has a row too, because its history may outlive its caller's. The trigger is stored, so that it
    # also works when an earlier release deletes the instance.
    3: Migration(
        tables={"business_ids": "(instance INTEGER PRIMARY KEY, id TEXT)"},
        statements=(
            "CREATE INDEX instances_by_business_id ON business_ids (id)",
            """CREATE TRIGGER IF NOT EXISTS delete_business_id AFTER DELETE ON instances
                BEGIN DELETE FROM business_ids WHERE instance = old.key; END""",
        ),
    ),
    # The keys that have started an instance, or that it has waited with. Only erasures read them, so there is no index.
    4: Migration(
        tables={"correlation_keys": "(instance INT, id TEXT, since INT, PRIMARY KEY (instance, id)) WITHOUT ROWID"},
        statements=(
            """INSERT OR IGNORE INTO correlation_keys
                SELECT instance, correlation_key, since FROM waits WHERE correlation_key != ''""",
            """CREATE TRIGGER IF NOT EXISTS delete_correlation_keys AFTER DELETE ON instances
                BEGIN DELETE FROM correlation_keys WHERE instance = old.key; END""",
        ),
    ),
    5: Migration(search_tables.TABLES, {"job": "INT"}, search_tables.STATEMENTS),
    6: Migration(task_tables.TABLES, statements=task_tables.STATEMENTS),
    # `is_erased`: the engine is yet to delete it. A reference outlives its variable's value, for erasures.
    9: Migration(
        tables={
            "attachments": """(key INTEGER PRIMARY KEY, id TEXT, size INT, created_at INT, expires_at INT, instance INT,
                is_erased INT, process_id TEXT, file_name TEXT, content_type TEXT, content_hash TEXT,
                properties TEXT)""",
            "attachment_references": "(instance INT, id TEXT, PRIMARY KEY (instance, id)) WITHOUT ROWID",
        },
        statements=(
            *(f"CREATE INDEX attachments_by_{it} ON attachments ({it})" for it in ("id", "size", "instance")),
            "CREATE INDEX attachment_references_by_id ON attachment_references (id)",
            """CREATE TRIGGER IF NOT EXISTS delete_attachment_references AFTER DELETE ON instances
                BEGIN DELETE FROM attachment_references WHERE instance = old.key; END""",
        ),
    ),
    10: Migration(step_tables.TABLES, statements=step_tables.STATEMENTS),
    12: Migration(task_inboxes.TABLES, statements=task_inboxes.STATEMENTS),
    # The versions of DMN files and forms, for the list that has those of processes too.
    13: Migration(
        tables={
            "resources": """(key INTEGER PRIMARY KEY, kind TEXT, id TEXT, name TEXT, version INT, resource_name TEXT,
                deployed_at INT)"""
        },
        statements=("CREATE INDEX resources_by_id ON resources (kind, id)",),
    ),
    # See `view.history.output_collections`. `results` has JSON values with commas between them.
    17: Migration(
        tables={
            "collection_parts": """(instance INT, scope INT, number INT, name TEXT, results BLOB,
                PRIMARY KEY (instance, scope, number))"""
        },
        statements=(
            """CREATE TRIGGER IF NOT EXISTS delete_collection_parts AFTER DELETE ON instances
                BEGIN DELETE FROM collection_parts WHERE instance = old.key; END""",
        ),
    ),
    # The keys of the processes and DMN files that are read as Camunda 7, and the types of `core.variables.types`.
    30: Migration(
        tables={
            "camunda7_models": "(key INTEGER PRIMARY KEY)",
            "variable_types": """(instance INT, scope INT, name TEXT, type TEXT,
                PRIMARY KEY (instance, scope, name)) WITHOUT ROWID""",
        },
        statements=(
            """CREATE TRIGGER IF NOT EXISTS delete_variable_types AFTER DELETE ON instances
                BEGIN DELETE FROM variable_types WHERE instance = old.key; END""",
        ),
    ),
    24: Migration(
        tables={"job_priorities": "(job INTEGER PRIMARY KEY, priority INT)"},
        statements=(
            """CREATE TRIGGER IF NOT EXISTS delete_job_priority AFTER DELETE ON jobs
                BEGIN DELETE FROM job_priorities WHERE job = old.key; END""",
        ),
    ),
    # `taken_at`: when the present worker or assignee took the element's job or task. 0 and null say that none has.
    21: Migration(sum_tables.TABLES, {"taken_at": "INT"}, sum_tables.STATEMENTS),
    68: Migration(sum_tables.MONTH_TABLES, statements=sum_tables.MONTH_STATEMENTS),
    50: Migration(open_jobs.TABLES, statements=open_jobs.STATEMENTS),
    # What a Camunda 7 model has computed for a task, in place of its element's name and documentation.
    31: Migration(
        tables={"task_names": "(key INTEGER PRIMARY KEY, name TEXT, description TEXT)"},
        statements=(
            """CREATE TRIGGER IF NOT EXISTS delete_task_names AFTER DELETE ON user_tasks
                BEGIN DELETE FROM task_names WHERE key = old.key; END""",
        ),
    ),
    # The called instances whose business id is their own, and not inherited. It may be that of their caller.
    40: Migration(
        tables={"passed_business_ids": "(instance INTEGER PRIMARY KEY)"},
        statements=(
            """CREATE TRIGGER IF NOT EXISTS delete_passed_business_id AFTER DELETE ON instances
                BEGIN DELETE FROM passed_business_ids WHERE instance = old.key; END""",
        ),
    ),
    # See `view.history.deployments`. `other_files` is a JSON list of names, and `tenant` has at most one row.
    82: Migration(
        tables={
            "deployments": "(key INTEGER PRIMARY KEY, name TEXT, source TEXT, deployed_at INT, other_files TEXT)",
            "deployment_versions": """(version INT, deployment INT, is_borrowed INT,
                PRIMARY KEY (version, deployment)) WITHOUT ROWID""",
            "tenant": "(number INTEGER PRIMARY KEY, id TEXT)",
        },
        statements=("CREATE INDEX versions_by_deployment ON deployment_versions (deployment)",),
    ),
    # See `view.history.kept_files`.
    83: Migration(
        tables={
            "kept_files": """(number INTEGER PRIMARY KEY, ids TEXT, instance INT, until INT, signal_partition INT,
                sent_at INT, key INT UNIQUE)"""
        },
        statements=("CREATE INDEX kept_signals_by_time ON kept_files (signal_partition, sent_at)",),
    ),
    60: Migration(shared_values.TABLES, statements=shared_values.STATEMENTS),
    # Each instance of a suspended tree. A row may outlast its instance's end.
    64: Migration(
        tables={"suspensions": "(instance INTEGER PRIMARY KEY, since INT)"},
        statements=(
            """CREATE TRIGGER IF NOT EXISTS delete_suspension AFTER DELETE ON instances
                BEGIN DELETE FROM suspensions WHERE instance = old.key; END""",
        ),
    ),
    # A version of a process or a decision has no `instance`.
    85: Migration(
        tables={"former_ids": "(key INTEGER PRIMARY KEY, id TEXT, instance INT)"},
        statements=(
            "CREATE INDEX former_ids_by_id ON former_ids (id)",
            "CREATE INDEX former_ids_by_instance ON former_ids (instance)",
            """CREATE TRIGGER IF NOT EXISTS delete_former_ids AFTER DELETE ON instances
                BEGIN DELETE FROM former_ids WHERE instance = old.key; END""",
        ),
    ),
    86: Migration(failure_details.TABLES, statements=failure_details.STATEMENTS),
    # The instances that an import has discarded, until `retention.delete_discarded` deletes them.
    87: Migration(tables={"discarded_copies": "(instance INTEGER PRIMARY KEY, time INT)"}),
    # See `view.history.message_ids`.
    88: Migration(
        tables={"message_ids": "(key INTEGER PRIMARY KEY, digest BLOB)"},
        statements=(
            "CREATE INDEX message_ids_by_digest ON message_ids (digest)",
            """CREATE TRIGGER IF NOT EXISTS delete_message_id AFTER DELETE ON messages
                BEGIN DELETE FROM message_ids WHERE key = old.key; END""",
        ),
    ),
    # See `core.imports.forms`.
    89: Migration(
        tables={
            "imported_forms": "(key INTEGER PRIMARY KEY, source_version INT)",
            # The versions of processes that have an `imported_key`.
            "imported_models": "(key INTEGER PRIMARY KEY)",
        }
    ),
    # See `view.stalls.held_waits`.
    90: Migration(
        statements=(
            "CREATE INDEX IF NOT EXISTS held_backlogs ON waits (kind) WHERE kind = 'message' AND state = 'held'",
        )
    ),
    # See `view.history.deployments`. It has at most one row.
    97: Migration(tables={"time_zone": "(number INTEGER PRIMARY KEY, name TEXT)"}),
    98: Migration(shared_variables.TABLES, statements=shared_variables.STATEMENTS),
    # An instance's id is inexact if it has not had the text in `business_ids` from its start. Only erasures read the
    # ids of messages.
    104: Migration(
        tables={
            "inexact_business_ids": "(instance INTEGER PRIMARY KEY)",
            "message_business_ids": "(key INTEGER PRIMARY KEY, id TEXT)",
        },
        statements=(
            """CREATE TRIGGER IF NOT EXISTS delete_inexact_business_id AFTER DELETE ON instances
                BEGIN DELETE FROM inexact_business_ids WHERE instance = old.key; END""",
            """CREATE TRIGGER IF NOT EXISTS delete_message_business_id AFTER DELETE ON messages
                BEGIN DELETE FROM message_business_ids WHERE key = old.key; END""",
        ),
    ),
    # See `view.history.variable_types`. A change has the number of its write.
    105: Migration(
        tables={
            "type_changes": """(instance INT, scope INT, name TEXT, number INT, type TEXT,
                PRIMARY KEY (instance, scope, name, number)) WITHOUT ROWID""",
            "type_positions": "(id INTEGER PRIMARY KEY, position INT, earlier_key INT)",
        },
        statements=(
            """CREATE TRIGGER IF NOT EXISTS delete_type_changes AFTER DELETE ON instances
                BEGIN DELETE FROM type_changes WHERE instance = old.key; END""",
        ),
    ),
}
ADDED_TABLES: Final = ("migrations", *(name for migration in MIGRATIONS.values() for name in migration.tables))
# This index goes with its table, so it also reveals a rebuild by a release that knows no migrations.
_MARK: Final = "partitions_are_migrated"


def migrate(database: sqlite3.Connection, kept_tables: tuple[str, ...] = ()) -> None:
    """Apply the migrations that the file lacks, within the caller's transaction."""
    if not database.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (_MARK,)).fetchone():
        database.execute("DROP TABLE IF EXISTS migrations")
        database.execute("CREATE TABLE migrations (number INTEGER PRIMARY KEY)")
        database.execute(f"CREATE INDEX {_MARK} ON partitions (id) WHERE id < 0")
    applied = {number for (number,) in database.execute("SELECT number FROM migrations")}
    for number in sorted(MIGRATIONS.keys() - applied):
        _apply(database, MIGRATIONS[number], kept_tables)
        database.execute("INSERT INTO migrations VALUES (?)", (number,))


def _apply(database: sqlite3.Connection, migration: Migration, kept_tables: tuple[str, ...]) -> None:
    for name, columns in migration.tables.items():
        if name in kept_tables:
            continue
        database.execute(f"DROP TABLE IF EXISTS {name}")
        database.execute(f"CREATE TABLE {name} {columns}")
    present = {name for (name,) in database.execute("SELECT name FROM pragma_table_info('elements')")}
    for name, kind in migration.element_columns.items():
        if name not in present:
            database.execute(f"ALTER TABLE elements ADD COLUMN {name} {kind}")
    for statement in migration.statements:
        database.execute(statement)
