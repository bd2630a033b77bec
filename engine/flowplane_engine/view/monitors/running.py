"""Tracks which cases have a running instance, so that no request has to read all running instances.

The tables are in memory. After a restart they fill again, because a monitor then reads every running instance.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.tables.rows import to_json

if TYPE_CHECKING:
    import sqlite3

_COUNT: Final = """
INSERT INTO running_variants SELECT monitor, variant, last_activity, {change} FROM monitor_cases
WHERE number = {row}.number ON CONFLICT (monitor, variant) DO UPDATE SET count = count + excluded.count"""
_IS_ONLY_INSTANCE: Final = """
NOT EXISTS (SELECT 1 FROM running_cases WHERE number = {row}.number AND instance != {row}.instance)"""
RUNNING_TABLES: Final = f"""
CREATE TABLE IF NOT EXISTS notes.running_cases (number INT, instance INT, PRIMARY KEY (number, instance)) WITHOUT ROWID;
-- A case counts once, however many of its instances run.
CREATE TABLE IF NOT EXISTS notes.running_variants (monitor INT, variant INT, last_activity INT, count INT,
    PRIMARY KEY (monitor, variant)) WITHOUT ROWID;
CREATE TEMP TRIGGER IF NOT EXISTS count_running_case AFTER INSERT ON running_cases
WHEN {_IS_ONLY_INSTANCE.format(row="new")} BEGIN {_COUNT.format(row="new", change=1)}; END;
CREATE TEMP TRIGGER IF NOT EXISTS subtract_running_case AFTER DELETE ON running_cases
WHEN {_IS_ONLY_INSTANCE.format(row="old")} BEGIN {_COUNT.format(row="old", change=-1)}; END;
CREATE TEMP TRIGGER IF NOT EXISTS move_running_case AFTER UPDATE OF variant ON monitor_cases
WHEN EXISTS (SELECT 1 FROM running_cases WHERE number = new.number) BEGIN
    UPDATE running_variants SET count = count - 1 WHERE monitor = old.monitor AND variant = old.variant;
    {_COUNT.format(row="new", change=1)};
END;
CREATE TEMP TRIGGER IF NOT EXISTS leave_running_case AFTER DELETE ON monitor_steps BEGIN
    DELETE FROM running_cases WHERE number = old.case_number AND instance = old.instance;
END;
"""
_CASES_OF_INSTANCES: Final = """
SELECT DISTINCT case_number, instance FROM json_each(?) CROSS JOIN monitor_steps ON instance = value
    CROSS JOIN monitor_cases c ON c.number = case_number WHERE c.monitor = ?"""


def mark_running(database: sqlite3.Connection, monitor: int, instances: list[int], running: set[int]) -> None:
    """Note which of these instances run. Their steps must be stored already."""
    rows = database.execute(_CASES_OF_INSTANCES, (to_json(instances), monitor)).fetchall()
    marked = [(case, instance) for case, instance in rows if instance in running]
    ended = [(case, instance) for case, instance in rows if instance not in running]
    database.executemany("INSERT OR IGNORE INTO running_cases VALUES (?, ?)", marked)
    database.executemany("DELETE FROM running_cases WHERE number = ? AND instance = ?", ended)


def list_running(database: sqlite3.Connection, monitor: int) -> list[int]:
    """Return the instances that were running when a monitor last read them."""
    query = "SELECT instance FROM running_cases CROSS JOIN monitor_cases USING (number) WHERE monitor = ?"
    return [instance for (instance,) in database.execute(query, (monitor,))]
