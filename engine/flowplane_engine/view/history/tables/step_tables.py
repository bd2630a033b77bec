"""The tables of an instance's earlier variables and attempts. A plain order adds one row for each write."""

from __future__ import annotations

from typing import Final

# A longer value is stored once: in `variables`, and after its replacement in `earlier_values`.
SHORT_BYTES: Final = 256
# Of a variable's longer values, and of a step's attempts. The first one stays besides.
MAX_KEPT: Final = 20

TABLES: Final = {
    # For each partition: its last record and its last write. No write after `gap_number` is missing.
    # An earlier release has stored a part of the instances up to `earlier_key`.
    "write_positions": "(id INTEGER PRIMARY KEY, position INT, number INT, gap_number INT, earlier_key INT)",
    # A write comes before the elements whose keys are above `last_key`. `long_values` has the size and checksum of
    # those that the column `document` lacks. NULL in that column says that writes up to here are missing.
    "variable_writes": """(instance INT, number INT, last_key INT, scope INT, source INT, written_at INT,
        document BLOB, long_values TEXT, PRIMARY KEY (instance, number)) WITHOUT ROWID""",
    "earlier_values": "(instance INT, scope INT, name TEXT, size INT, value TEXT)",
    # Those that have not ended their job.
    "attempts": """(instance INT, element INT, listener_event TEXT, number INT, started_at INT, ended_at INT,
        worker TEXT, outcome TEXT, retries INT, message TEXT)""",
    # From the time that a restore has returned to, until that restore.
    "undone_periods": "(since INT, until INT)",
}
_OF_INSTANCES: Final = ("variable_writes", "earlier_values", "attempts")


def _bound(table: str, *columns: str) -> str:
    rows = f"FROM {table} WHERE {' AND '.join(f'{it} = new.{it}' for it in columns)}"
    return f"""CREATE TRIGGER bound_{table} AFTER INSERT ON {table} BEGIN
        DELETE FROM {table} WHERE rowid = (SELECT rowid {rows} ORDER BY rowid DESC LIMIT 1 OFFSET {MAX_KEPT})
            AND rowid != (SELECT min(rowid) {rows}); END"""


# The triggers are stored, so that they also work after a rollback.
STATEMENTS: Final = (
    "CREATE INDEX earlier_values_by_name ON earlier_values (instance, scope, name)",
    "CREATE INDEX attempts_by_element ON attempts (instance, element)",
    _bound("earlier_values", "instance", "scope", "name"),
    _bound("attempts", "instance", "element"),
    f"""CREATE TRIGGER IF NOT EXISTS keep_earlier_value AFTER UPDATE ON variables WHEN old.size > {SHORT_BYTES}
        BEGIN INSERT INTO earlier_values VALUES (old.instance, old.scope, old.name, old.size, old.value); END""",
    f"""CREATE TRIGGER IF NOT EXISTS delete_story AFTER DELETE ON instances
        BEGIN {" ".join(f"DELETE FROM {table} WHERE instance = old.key;" for table in _OF_INSTANCES)} END""",
)
