"""Stores the variables that several calls of a tree inherit once, and reads them as if each had its rows.

`shared_variables` has lists that never change, and `inheritances` says which list a called instance has begun with.
A row of `variables` hides the list's variable of its name. So that table alone lacks variables of called instances,
and a query must read one of the sources that are declared here. Each has the table's columns and its `rowid`.

The rowid orders a scope's variables, and names one in an export's journal. An inheritance therefore reserves a rowid
for each variable of the call. The last variable always has its own row, so SQLite gives none of them out again.

Design: docs/design/node.md#copied-values
"""

from __future__ import annotations

from typing import Final

from flowplane_engine.view.history.tables.shared_values import INDEXED_VALUE, count_joint_use, select_value

TABLES: Final = {
    # A list has the key of the first instance that used it. `place` counts all variables of the call, from 0.
    "shared_variables": """(list INT, place INT, name TEXT, size INT, value TEXT,
        PRIMARY KEY (list, place)) WITHOUT ROWID""",
    # `write` is the number of the row of `variable_writes` that has the call's other variables.
    "inheritances": "(instance INTEGER PRIMARY KEY, list INT, first_row INT, last_row INT, changed_at INT, write INT)",
    # The data format of each partition's log, as far as the view has read it.
    "data_formats": "(id INTEGER PRIMARY KEY, format INT)",
}
VARIABLE_COLUMNS: Final = "rowid, instance, scope, name, changed_at, size, value"

_OWN: Final = "SELECT rowid AS rowid, instance, scope, name, changed_at, size, value FROM variables"
# SQLite merges a union into the query around it only if the columns of its parts have the same types.
_INHERITED: Final = """
SELECT CAST(heir.first_row + shared.place AS INT) AS rowid, heir.instance, heir.instance AS scope, shared.name,
    heir.changed_at, shared.size, shared.value
FROM inheritances heir {join} shared_variables shared ON shared.list = heir.list
WHERE NOT EXISTS (SELECT 1 FROM variables own
    WHERE own.instance = heir.instance AND own.scope = heir.instance AND own.name = shared.name)"""
_BY_ANY_INDEX: Final = _INHERITED.format(join="JOIN")
_BY_INSTANCE: Final = _INHERITED.format(join="CROSS JOIN")

# Each variable is in exactly one of these. A query that joins or sorts the variables of many instances reads both.
VARIABLE_SOURCES: Final = ("variables", f"({_BY_ANY_INDEX})")
# In a query with a join, an aggregate or DISTINCT, only a comparison with parameters can use an index of this.
ALL_VARIABLES: Final = f"({_OWN} UNION ALL {_BY_ANY_INDEX})"
# The variables below a process's own scope, none of which is shared.
INNER_VARIABLES: Final = f"({_OWN} WHERE scope != instance)"
# The variable whose rowid is the first parameter.
VARIABLE_AT_ROW: Final = f"""({_OWN} WHERE rowid = ?1 UNION ALL {_BY_INSTANCE} AND shared.place = ?1 - heir.first_row
    AND heir.last_row = (SELECT min(last_row) FROM inheritances WHERE last_row >= ?1))"""


def variables_of(instance: str) -> str:
    """Return the source of one instance's variables. Those of one name come in the order of their scopes."""
    # By a name and a value, SQLite would look through the variables of all instances.
    own = f"{_OWN} INDEXED BY sqlite_autoindex_variables_1 WHERE instance = {instance}"
    return f"({_BY_INSTANCE} AND heir.instance = {instance} UNION ALL {own})"


def variables_after_row(count: int) -> str:
    """Return a source that includes the next `count` variables after the rowid in the first parameter."""
    own = f"{_OWN} WHERE rowid > ?1 ORDER BY rowid"
    inherited = f"""{_BY_INSTANCE} AND heir.last_row > ?1 AND shared.place > ?1 - heir.first_row
        ORDER BY heir.last_row, shared.place"""
    return f"(SELECT * FROM ({own} LIMIT {count}) UNION ALL SELECT * FROM ({inherited} LIMIT {count}))"


# A trigger that needs each new variable once, in the log's order, is declared for both of these events.
# At the second, all of `INHERITED_VARIABLES` are new.
ON_NEW_VARIABLE: Final = """INSERT ON variables
    WHEN new.rowid > coalesce((SELECT last_row FROM inheritances WHERE instance = new.instance), 0)"""
ON_INHERITANCE: Final = """INSERT ON variables
    WHEN new.rowid = (SELECT last_row FROM inheritances WHERE instance = new.instance)"""
INHERITED_VARIABLES: Final = f"{variables_of('new.instance')} v WHERE v.scope = new.instance ORDER BY v.rowid"

_REPLACED: Final = f"FROM ({_BY_INSTANCE} AND heir.instance = new.instance AND shared.name = new.name) v"
_LAST_USED: Final = """FROM shared_variables WHERE list = (SELECT list FROM inheritances heir WHERE instance = old.key
    AND NOT EXISTS (SELECT 1 FROM inheritances WHERE list = heir.list AND instance != old.key))"""
# No trigger is on a new table. After a rollback, a restore would copy such a trigger before its table, and fail.
STATEMENTS: Final = (
    "CREATE UNIQUE INDEX shared_variables_by_name ON shared_variables (list, name)",
    f"CREATE INDEX shared_variables_by_value ON shared_variables (name, {INDEXED_VALUE})",
    "CREATE INDEX inheritances_by_list ON inheritances (list)",
    "CREATE UNIQUE INDEX inheritances_by_row ON inheritances (last_row)",
    # A write that changes a shared variable first gives it its own row. The write and all triggers then see an update.
    f"""CREATE TRIGGER IF NOT EXISTS unshare_variable BEFORE INSERT ON variables
        WHEN new.scope = new.instance AND EXISTS (SELECT 1 {_REPLACED}) BEGIN
        SELECT RAISE(IGNORE) {_REPLACED} WHERE v.size = new.size AND {select_value("v")} = {select_value("new")};
        INSERT INTO variables ({VARIABLE_COLUMNS}) SELECT * {_REPLACED}; END""",
    f"""CREATE TRIGGER IF NOT EXISTS delete_inheritance AFTER DELETE ON instances
        WHEN EXISTS (SELECT 1 FROM inheritances WHERE instance = old.key) BEGIN
        {count_joint_use(f"SELECT value {_LAST_USED}", -1)};
        DELETE {_LAST_USED};
        DELETE FROM inheritances WHERE instance = old.key; END""",
)
