"""What the first cell remembers of the other cells' instances, for as long as a monitor has anything of them.

For its own instances, the history answers these questions. Erasures need them also while the other cell is down.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.view.monitors.tables import IS_IN_MONITOR

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Mapping

    from flowplane_engine.view.monitors.instances import Instance

# The columns of a `Lineage`, after its key.
LINEAGES: Final = "CASE WHEN is_partial THEN 0 ELSE started_at END, root, root_started_at FROM other_instances"
_STORE: Final = f"REPLACE INTO other_instances SELECT ?1, ?2, ?3, ?4, ?5, ?6 WHERE {IS_IN_MONITOR.format('?1')}"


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
