"""The monitors' tables, in the file of the outside events. Times are in ms since 1970.

The column `monitor` is a number in `monitor_positions`. A monitor that begins again gets a new one, so that its earlier
rows can be deleted bit by bit.
"""

from __future__ import annotations

import math
from itertools import product
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.monitors.running import RUNNING_TABLES

if TYPE_CHECKING:
    import sqlite3

STEP_ORDER: Final = "time, rank, origin"
# A case has passed none of the activities in a JSON list.
PASSED_NONE: Final = (
    "NOT EXISTS (SELECT 1 FROM json_each(?) WHERE instr(',' || activities || ',', ',' || value || ','))"
)
_BUCKETS_PER_DOUBLING: Final = 4
_TABLES: Final = """
-- `selection` says whose steps these are, and is null once they are to be deleted. The monitor has read the events up
-- to the number `event`, and the engine's records up to the time `as_of`.
CREATE TABLE IF NOT EXISTS monitor_positions (monitor INTEGER PRIMARY KEY AUTOINCREMENT, selection TEXT UNIQUE,
    event INT DEFAULT 0, as_of INT DEFAULT 0, keyless_count INT DEFAULT 0, excess_count INT DEFAULT 0);
-- The same `as_of` for each other cell, and the periods whose instances one has deleted before the monitor read them.
CREATE TABLE IF NOT EXISTS monitor_cell_positions (monitor INT, cell INT, as_of INT, PRIMARY KEY (monitor, cell))
    WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS monitor_gaps (monitor INT, since INT, until INT, PRIMARY KEY (monitor, since)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS monitor_activities (number INTEGER PRIMARY KEY AUTOINCREMENT, monitor INT, id TEXT,
    name TEXT, kind TEXT, UNIQUE (monitor, id));
CREATE TABLE IF NOT EXISTS monitor_systems (number INTEGER PRIMARY KEY AUTOINCREMENT, monitor INT, id TEXT,
    UNIQUE (monitor, id));

-- `activities` and `systems` list those of its steps, as in "3,1,4". `changed_at` is when its newest step became known.
CREATE TABLE IF NOT EXISTS monitor_cases (number INTEGER PRIMARY KEY, monitor INT, key TEXT, activities TEXT DEFAULT '',
    systems TEXT DEFAULT '', variant INT, step_count INT DEFAULT 0, return_count INT, first_at INT, last_at INT,
    last_activity INT, changed_at INT, is_truncated INT DEFAULT 0, UNIQUE (monitor, key));
CREATE INDEX IF NOT EXISTS cases_by_time ON monitor_cases (monitor, last_at);
CREATE INDEX IF NOT EXISTS cases_by_change ON monitor_cases (monitor, changed_at);
CREATE INDEX IF NOT EXISTS cases_by_activity ON monitor_cases (last_activity, last_at);
CREATE INDEX IF NOT EXISTS truncated_cases ON monitor_cases (monitor) WHERE is_truncated;
-- `rank` orders equal times. `origin` is the event's number or, with an `instance`, the element instance's key.
CREATE TABLE IF NOT EXISTS monitor_steps (case_number INT, time INT, rank INT, origin INT, activity INT, system INT,
    instance INT, PRIMARY KEY (case_number, time, rank, origin)) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS steps_by_instance ON monitor_steps (instance) WHERE instance IS NOT NULL;
CREATE TABLE IF NOT EXISTS monitor_keyless (monitor INT, instance INT, changed_at INT,
    PRIMARY KEY (monitor, instance)) WITHOUT ROWID;

-- The counts. Each is a sum over the cases, so that a case can be subtracted. The source of a first step is 0.
CREATE TABLE IF NOT EXISTS monitor_edges (monitor INT, source INT, target INT, bucket INT, count INT, total_ms INT,
    PRIMARY KEY (monitor, source, target, bucket)) WITHOUT ROWID;
-- The waits after an activity that ended in one hour. `total_offset_ms` sums how far into the hour they ended.
CREATE TABLE IF NOT EXISTS monitor_pace (source INT, hour INT, bucket INT, count INT, total_ms INT, total_offset_ms INT,
    PRIMARY KEY (source, hour, bucket)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS monitor_variants (id INTEGER PRIMARY KEY, monitor INT, activities TEXT, count INT,
    total_ms INT);
CREATE INDEX IF NOT EXISTS variants_by_count ON monitor_variants (monitor, count);
CREATE TABLE IF NOT EXISTS monitor_places (monitor INT, activity INT, system INT, count INT,
    PRIMARY KEY (monitor, activity, system)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS monitor_returns (monitor INT, system INT, via INT, count INT, case_count INT,
    PRIMARY KEY (monitor, system, via)) WITHOUT ROWID;

-- Within one transaction: the cases that change from a time on, and the edges that they lose (-1) and gain (1).
CREATE TEMP TABLE IF NOT EXISTS touched_cases (number INTEGER PRIMARY KEY, since INT, changed_at INT);
CREATE TEMP TABLE IF NOT EXISTS touched_edges (sign INT, source INT, target INT, time INT, wait_ms INT, bucket INT);
-- The result of the last search for stalls. `is_in_engine`: the stall of an instance reports the case.
CREATE TABLE IF NOT EXISTS notes.stuck_cases (monitor INT, number INT, activity INT, since INT, is_in_engine INT,
    PRIMARY KEY (monitor, number)) WITHOUT ROWID;
"""
# A row of `other_instances` stays for as long as some monitor has a step of that instance, or counts it as keyless.
IS_IN_MONITOR: Final = """(EXISTS (SELECT 1 FROM monitor_steps WHERE instance = {0}) OR EXISTS (
    SELECT 1 FROM monitor_positions p CROSS JOIN monitor_keyless k ON k.monitor = p.monitor AND k.instance = {0}))"""
_FORGET: Final = f"""
WHEN EXISTS (SELECT 1 FROM other_instances WHERE key = old.instance) AND NOT {IS_IN_MONITOR.format("old.instance")}
BEGIN DELETE FROM other_instances WHERE key = old.instance; END"""
_OTHER_INSTANCE_TABLES: Final = f"""
CREATE TABLE IF NOT EXISTS other_instances (key INTEGER PRIMARY KEY, state TEXT, started_at INT, is_partial INT,
    root INT, root_started_at INT);
CREATE INDEX IF NOT EXISTS partial_other_instances ON other_instances (started_at) WHERE is_partial;
CREATE TEMP TRIGGER IF NOT EXISTS forget_instance_of_step AFTER DELETE ON monitor_steps {_FORGET};
CREATE TEMP TRIGGER IF NOT EXISTS forget_keyless_instance AFTER DELETE ON monitor_keyless {_FORGET};
"""
# A row whose count falls to 0 is deleted.
_KEYS_OF_COUNTS: Final = {
    "monitor_edges": ("monitor", "source", "target", "bucket"),
    "monitor_pace": ("source", "hour", "bucket"),
    "monitor_variants": ("id",),
    "running_variants": ("monitor", "variant"),
    "monitor_places": ("monitor", "activity", "system"),
    "monitor_returns": ("monitor", "system", "via"),
}


def create_tables(database: sqlite3.Connection) -> None:
    """Create what is missing, and the functions that the queries use."""
    database.executescript(_TABLES + RUNNING_TABLES + _OTHER_INSTANCE_TABLES)
    for (table, key), change in product(_KEYS_OF_COUNTS.items(), ("INSERT", "UPDATE")):
        is_same = " AND ".join(f"{column} = new.{column}" for column in key)
        database.execute(
            f"CREATE TEMP TRIGGER IF NOT EXISTS {table}_{change} AFTER {change} ON {table} WHEN new.count = 0 "
            f"BEGIN DELETE FROM {table} WHERE {is_same}; END"
        )
    add_wait_functions(database)


def add_wait_functions(database: sqlite3.Connection) -> None:
    """Give a connection the monitors' SQL functions. Not every SQLite has logarithms."""
    database.create_function("wait_bucket", 1, _find_bucket, deterministic=True)
    database.create_function("log_of_wait", 1, lambda wait_ms: math.log(max(wait_ms, 1)), deterministic=True)


def split_numbers(text: str) -> list[int]:
    """Return the numbers in a case's or a variant's `activities` or `systems`."""
    return list(map(int, text.split(",")))


def _find_bucket(wait_ms: int) -> int:
    return int(_BUCKETS_PER_DOUBLING * math.log2(wait_ms + 1))
