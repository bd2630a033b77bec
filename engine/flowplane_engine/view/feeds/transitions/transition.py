"""Something that has happened to an instance, with all that explains it."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.history.definitions import Role
from flowplane_engine.view.history.tables.rows import JOIN_PLACE, PLACE, read_rows

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.feeds.transitions.journal import Note

_OF_INSTANCE: Final = {
    "started": "instance.started",
    "completed": "instance.completed",
    "terminated": "instance.canceled",
    "unknown": "instance.ended",
}
_OF_ELEMENT: Final = {
    "started": "element.started",
    "completed": "element.completed",
    "terminated": "element.terminated",
}
_OF_OTHERS: Final = {"raised": "incident.raised", "resolved": "incident.resolved", "set": "variable.set"}

_CONTEXT: Final = f"""
SELECT i.key AS instance_key, (SELECT instance FROM elements WHERE key = i.caller) AS parent_key, i.root AS root_key,
    i.is_partial, d.key AS definition_key, {PLACE}, s.kind AS element_kind, s.role
FROM instances i {JOIN_PLACE.format(step="?")} WHERE i.key = ?"""
_END: Final = "SELECT started_at, worker, nullif(attempts, 0) FROM elements WHERE key = ?"
_INCIDENT: Final = "SELECT key AS incident_key, owner AS element_key, reason, message FROM incidents WHERE key = ?"


class Transition(NamedTuple):
    """Its `id` is the same whenever it is read, within one timeline of one cluster."""

    id: str
    type: str
    time: int
    members: dict[str, Any]
    traceparent: str = ""


def read_transition(database: sqlite3.Connection, note: Note) -> Transition | None:
    """Return a note's transition, unless the view has deleted its instance, or the model does not show it."""
    if not (found := read_rows(database, _CONTEXT, (note.step, note.instance))):
        return None
    members = found[0]
    if (kind := _find_type(note.change, role := members.pop("role"))) is None:
        return None
    if role == Role.PROCESS:
        members |= dict.fromkeys(("element_id", "element_name", "element_kind"))
    else:
        members["element_key"] = str(note.key)
    members |= _read_details(database, note)
    known = {name: value for name, value in members.items() if value is not None}
    return Transition(_name(note), kind, note.time, known)


def _find_type(change: str, role: str) -> str | None:
    if role == Role.HIDDEN:
        of_role = {}
    elif role == Role.PROCESS:
        of_role = _OF_INSTANCE
    else:
        of_role = _OF_ELEMENT
    return of_role.get(change) or _OF_OTHERS.get(change)


def _read_details(database: sqlite3.Connection, note: Note) -> dict[str, Any]:
    match note.change:
        case "started":
            return {}
        case "set":
            return {"name": note.name, "value": note.value}
        case "raised" | "resolved":
            return dict(read_rows(database, _INCIDENT, (note.key,))[0])
        case _:
            if (end := database.execute(_END, (note.key,)).fetchone()) is None:
                # The instance was shortened while its history was being copied.
                return {}
            started_at, worker, attempts = end
            duration_ms = max(note.time - started_at, 0)
            return {
                "started_at": to_datetime(started_at),
                "duration_ms": duration_ms,
                "worker": worker,
                "attempts": attempts,
            }


def _name(note: Note) -> str:
    if note.change != "set":
        return f"{note.key}-{note.change}"
    return f"{note.key}-{note.time}-{hashlib.sha256(repr((note.name, note.value)).encode()).hexdigest()[:20]}"
