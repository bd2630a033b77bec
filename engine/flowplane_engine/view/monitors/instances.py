"""Reads from the view's tables what an instance contributes to a monitor."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.support.key_paths import find_key, split_path
from flowplane_engine.view.history.tables.shared_values import select_value
from flowplane_engine.view.history.tables.shared_variables import variables_of
from flowplane_engine.view.monitors.cases import MAX_STEPS, Step
from flowplane_engine.view.monitors.names import CANCELLATION, Activity

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Sequence

_LAST_RANK: Final = 2**63 - 1
# An instance and its callers, the nearest first, each with one of its variables.
_CALLERS: Final = f"""
WITH RECURSIVE chain (key, process_id, caller, depth) AS (
    SELECT key, process_id, caller, 0 FROM instances WHERE key = ?
    UNION ALL SELECT i.key, i.process_id, i.caller, depth + 1
    FROM chain CROSS JOIN elements e ON e.key = chain.caller CROSS JOIN instances i ON i.key = e.instance
) SELECT depth, process_id,
    (SELECT {select_value("v")} FROM {variables_of("chain.key")} v WHERE scope = chain.key AND name = ?)
FROM chain ORDER BY depth"""
_INSTANCE: Final = """
SELECT i.started_at, i.is_partial, i.state, i.ended_at, d.name, coalesce(i.root, i.key),
    coalesce((SELECT started_at FROM instances WHERE key = coalesce(i.root, i.key) AND NOT is_partial), 0)
FROM instances i CROSS JOIN definitions d ON d.key = i.definition WHERE i.key = ?"""
# An element has the name that its latest version gives it. Its compensation ends it a second time.
_COMPLETED: Final = f"""
SELECT e.key, coalesce(e.completed_at, e.ended_at), s.process_id || '/' || s.element_id,
    (SELECT name FROM steps WHERE process_id = s.process_id AND element_id = s.element_id ORDER BY id DESC), s.kind
FROM elements e CROSS JOIN steps s ON s.id = e.step
WHERE e.instance = ? AND e.state IN ('completed', 'compensating') AND s.role NOT IN ('process', 'container', 'hidden')
    AND s.kind != '' AND s.kind NOT LIKE '%Gateway' ORDER BY e.key LIMIT {MAX_STEPS + 1}"""
_CALLED: Final = "SELECT i.key FROM elements e CROSS JOIN instances i ON i.caller = e.key WHERE e.instance = ?"


class Instance(NamedTuple):
    """An instance of one of the monitor's processes, or one that such an instance has called.

    Attributes:
        started_at: the view knows all that it has done after this time.
        is_partial: it may have done more before, or at any time if this is `SHORTENED`.
        completed: the id of each completed element's activity, by the element instance's key.
        steps: empty while it has no business key.
        root, root_started_at: its top-level instance, and the start of that, or 0 if it is not known.
    """

    business_key: str | None
    is_called: bool
    started_at: int
    is_partial: int
    completed: dict[int, str]
    steps: list[Step]
    state: str
    root: int
    root_started_at: int


class Instances:
    """The instances as one monitor sees them.

    Attributes:
        variable: the name of the one that holds the business key.
    """

    def __init__(self, database: sqlite3.Connection, processes: Sequence[str], variable_key: str) -> None:
        self._database = database
        self._processes = processes
        self.variable, *self._key_path = split_path(variable_key)

    def read(self, key: int) -> Instance | None:
        """Return an instance, unless it is none of the monitor's or the view has deleted it."""
        chain = self._database.execute(_CALLERS, (key, self.variable)).fetchall()
        if not (monitored := [row for row in chain if row[1] in self._processes]):
            return None
        keys = (find_key(value, self._key_path) for *_, value in monitored if value)
        business_key = next(filter(None, keys), None)
        system = monitored[0][1]
        is_called = monitored[-1][0] > 0
        started_at, is_partial, state, ended_at, name, *root = self._database.execute(_INSTANCE, (key,)).fetchone()
        rows = self._database.execute(_COMPLETED, (key,)).fetchall()
        if state == "canceled" and not is_called:
            rows.append((key, ended_at, f"{system}/(canceled)", f"{name} canceled", CANCELLATION))
        steps = [
            Step(business_key, time, _LAST_RANK if origin == key else origin, origin, Activity(*it), system, time, key)
            for origin, time, *it in rows
            if business_key and time is not None
        ]
        completed = {row[0]: row[2] for row in rows}
        return Instance(business_key, is_called, started_at, is_partial, completed, steps, state, *root)

    def list_called(self, key: int) -> list[int]:
        """Return the instances that an instance has called."""
        return [called for (called,) in self._database.execute(_CALLED, (key,))]
