"""Changes the history's tables, beginning with those of release 1.6.0.

A failed upgrade goes back to the earlier release, which must still write the file. So a migration only adds, and
readers expect rows without the addition. Release 1.6.0 inserts by position, so only `elements` can get a column.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    import sqlite3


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
        )
    ),
}
ADDED_TABLES: Final = ("migrations", *(name for migration in MIGRATIONS.values() for name in migration.tables))
# This index goes with its table, so it also reveals a rebuild by a release that knows no migrations.
_MARK: Final = "partitions_are_migrated"


def migrate(database: sqlite3.Connection) -> None:
    """Apply the migrations that the file lacks, within the caller's transaction."""
    if not database.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (_MARK,)).fetchone():
        database.execute("DROP TABLE IF EXISTS migrations")
        database.execute("CREATE TABLE migrations (number INTEGER PRIMARY KEY)")
        database.execute(f"CREATE INDEX {_MARK} ON partitions (id) WHERE id < 0")
    applied = {number for (number,) in database.execute("SELECT number FROM migrations")}
    for number in sorted(MIGRATIONS.keys() - applied):
        _apply(database, MIGRATIONS[number])
        database.execute("INSERT INTO migrations VALUES (?)", (number,))


def _apply(database: sqlite3.Connection, migration: Migration) -> None:
    for name, columns in migration.tables.items():
        database.execute(f"DROP TABLE IF EXISTS {name}")
        database.execute(f"CREATE TABLE {name} {columns}")
    present = {name for (name,) in database.execute("SELECT name FROM pragma_table_info('elements')")}
    for name, kind in migration.element_columns.items():
        if name not in present:
            database.execute(f"ALTER TABLE elements ADD COLUMN {name} {kind}")
    for statement in migration.statements:
        database.execute(statement)
