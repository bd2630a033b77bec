"""What the first cell remembers of the other cells' instances, for as long as a monitor has anything of them.

For its own instances, the history answers these questions. Erasures need them also while the other cell is down.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Mapping

    from flowplane_engine.view.monitors.instances import Instance

_IS_USED: Final = """(EXISTS (SELECT 1 FROM monitor_steps WHERE instance = {0}) OR EXISTS (
    SELECT 1 FROM monitor_positions p CROSS JOIN monitor_keyless k ON k.monitor = p.monitor AND k.instance = {0}))"""
_FORGET: Final = f"""
WHEN EXISTS (SELECT 1 FROM other_instances WHERE key = old.instance) AND NOT {_IS_USED.format("old.instance")}
BEGIN DELETE FROM other_instances WHERE key = old.instance; END"""
OTHER_INSTANCE_TABLES: Final = f"""
CREATE TABLE IF NOT EXISTS other_instances (key INTEGER PRIMARY KEY, state TEXT, started_at INT, is_partial INT,
    root INT, root_started_at INT);
CREATE INDEX IF NOT EXISTS partial_other_instances ON other_instances (started_at) WHERE is_partial;
CREATE TEMP TRIGGER IF NOT EXISTS forget_instance_of_step AFTER DELETE ON monitor_steps {_FORGET};
CREATE TEMP TRIGGER IF NOT EXISTS forget_keyless_instance AFTER DELETE ON monitor_keyless {_FORGET};
"""
# The columns of a `Lineage`, after its key.
LINEAGES: Final = "CASE WHEN is_partial THEN 0 ELSE started_at END, root, root_started_at FROM other_instances"
_STORE: Final = f"REPLACE INTO other_instances SELECT ?1, ?2, ?3, ?4, ?5, ?6 WHERE {_IS_USED.format('?1')}"


class Lineage(NamedTuple):
    """An instance and its top-level instance. A restore gives keys out again, so each has its start, or 0."""

    key: int
    started_at: int
    root: int
    root_started_at: int


def find_lineage(key: int, instance: Instance) -> Lineage:
    """Return what identifies an instance to an erasure."""
    return Lineage(key, 0 if instance.is_partial else instance.started_at, instance.root, instance.root_started_at)


def store(database: sqlite3.Connection, instances: Mapping[int, Instance]) -> None:
    """Remember instances. Their steps must be stored already."""
    rows = [(key, it.state, it.started_at, it.is_partial, it.root, it.root_started_at) for key, it in instances.items()]
    database.executemany(_STORE, rows)
