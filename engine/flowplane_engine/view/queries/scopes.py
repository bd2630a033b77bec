"""Which scopes' variables an element instance of the history sees, by the rules of `core.variables.scopes`."""

from __future__ import annotations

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
_IS_CAMUNDA7: Final = "SELECT definition IN camunda7_models FROM steps WHERE id = ?"


def name_scopes(database: sqlite3.Connection, key: int) -> dict[int, str]:
    """Return the names of an element instance's scopes by their keys, the innermost first."""
    names: dict[int, str] = {}
    around: set[str] | None = None
    inner_step = 0
    inner_id = ""
    is_in_handler = False
    rows = database.execute(_ANCESTORS, (key,)).fetchall()
    for scope, name, element_id, step, completed_at, parent in rows:
        if completed_at and database.execute(_IS_CAMUNDA7, (step,)).fetchone()[0]:
            return _name_camunda7_scopes(database, rows)
        # Above a compensated activity, the rows follow the compensation, so only the model tells the scopes.
        if completed_at and around is None and (inner := read_step_xml(database, inner_step)) is not None:
            around = {document.attribute(it, "id") for it in inner.iterancestors()}
            around.add(document.attribute(inner, "id"))
            is_in_handler = document.flag(inner, "isForCompensation")
        # A multi-instance activity has the id of its items. Once completed, it has passed its collection on.
        is_completed_loop = is_in_handler and completed_at and element_id == inner_id
        inner_step = step
        inner_id = element_id
        if is_completed_loop:
            continue
        if around is None or parent is None or element_id.removesuffix(FLOW_SUFFIX) in around:
            names[scope] = name
    return names


def _name_camunda7_scopes(database: sqlite3.Connection, rows: list[Any]) -> dict[int, str]:
    """A compensation handler sees all that is around it, except for its own activity, unless that is a loop."""
    names = {}
    is_in_handler = True
    for scope, name, _, step, completed_at, _ in rows:
        activity = read_step_xml(database, step) if completed_at and is_in_handler else None
        if activity is None or document.child(activity, "multiInstanceLoopCharacteristics") is not None:
            names[scope] = name
        is_in_handler = not completed_at
    return names
