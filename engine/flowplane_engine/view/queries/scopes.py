"""Which scopes' variables an element instance of the history sees, by the rules of `core.variables.scopes`."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.reading.draft import FLOW_SUFFIX
from flowplane_engine.view.history.definitions import read_step_xml

if TYPE_CHECKING:
    import sqlite3

_ANCESTORS: Final = """
WITH RECURSIVE up (key, parent, step, completed_at) AS (SELECT key, parent, step, NULL FROM elements WHERE key = ?
    UNION SELECT e.key, e.parent, e.step, e.completed_at FROM up CROSS JOIN elements e ON e.key = up.parent)
SELECT key, name, element_id, step, completed_at, parent FROM up CROSS JOIN steps ON id = step"""
# Only a handler that runs by Camunda 7's rules has a position.
_INNER: Final = "SELECT flows, state = 'active' FROM elements WHERE key = ?"


def name_scopes(database: sqlite3.Connection, key: int) -> dict[int, str]:
    """Return the names of an element instance's scopes by their keys, the innermost first."""
    names: dict[int, str] = {}
    around: set[str] | None = None
    inner_key = 0
    inner_step = 0
    inner_id = ""
    is_in_handler = False
    rows = database.execute(_ANCESTORS, (key,)).fetchall()
    for scope, name, element_id, step, completed_at, parent in rows:
        # Above a compensated activity, the rows follow the compensation, so only the model tells the scopes.
        if completed_at and around is None and (inner := read_step_xml(database, inner_step)) is not None:
            around = {document.attribute(it, "id") for it in inner.iterancestors()}
            around.add(document.attribute(inner, "id"))
            is_in_handler = document.flag(inner, "isForCompensation")
            has_position, is_open = database.execute(_INNER, (inner_key,)).fetchone()
            # What else is open in a completed subprocess has been started by the error of such a handler.
            if has_position if is_in_handler else is_open:
                return _name_camunda7_scopes(database, rows)
        # A multi-instance activity has the id of its items. Once completed, it has passed its collection on.
        is_completed_loop = is_in_handler and completed_at and element_id == inner_id
        inner_key = scope
        inner_step = step
        inner_id = element_id
        if is_completed_loop:
            continue
        if around is None or parent is None or element_id.removesuffix(FLOW_SUFFIX) in around:
            names[scope] = name
    return names


def _name_camunda7_scopes(database: sqlite3.Connection, rows: list[Any]) -> dict[int, str]:
    """A compensation handler sees all that is around it, except for its own activity, unless that is a loop."""
    names = {rows[0][0]: rows[0][1]}
    for (_, _, _, inner_step, _, _), (scope, name, element_id, step, completed_at, _) in pairwise(rows):
        activity = read_step_xml(database, step) if completed_at else None
        inner = read_step_xml(database, inner_step) if completed_at else None
        if (
            activity is None
            or inner is None
            or document.child(activity, "multiInstanceLoopCharacteristics") is not None
            or any(document.attribute(it, "id") == element_id for it in inner.iterancestors())
        ):
            names[scope] = name
    return names
