"""Reads the spans that have ended. They have no variable, and no message of an incident, which may quote one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias

from flowplane_engine.core.flow.tracing import NO_PARENT
from flowplane_engine.view.history.definitions import Role

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.core.flow.tracing import Tracer

Attributes: TypeAlias = dict[str, str | int]

_MAX_INCIDENTS: Final = 32
# An element of an ad hoc subprocess is in a hidden scope, and a called instance has only its caller.
_SPAN: Final = f"""
SELECT t.traceparent, CASE ps.role WHEN '{Role.HIDDEN}' THEN p.parent ELSE coalesce(u.parent, i.caller) END,
    CASE s.role WHEN '{Role.PROCESS}' THEN d.name ELSE s.name END, u.element, u.instance, e.started_at, u.ended_at,
    s.process_id, d.version, CAST(u.instance AS TEXT), s.element_id, s.kind, u.state, e.worker, nullif(e.attempts, 0)
FROM unsent_spans u CROSS JOIN traced_instances t USING (instance) CROSS JOIN instances i ON i.key = u.instance
    CROSS JOIN elements e ON e.key = u.element CROSS JOIN steps s ON s.id = e.step
    CROSS JOIN definitions d ON d.key = s.definition
    LEFT JOIN elements p ON p.key = u.parent LEFT JOIN steps ps ON ps.id = p.step
WHERE u.number <= ? AND u.ended_at >= ? AND s.role != '{Role.HIDDEN}' ORDER BY u.number"""
# The last columns of that.
_ATTRIBUTES: Final = (
    *("bpmn.process.id", "bpmn.process.version", "bpmn.instance.key"),
    *("bpmn.element.id", "bpmn.element.kind", "bpmn.element.state"),
    *("bpmn.job.worker", "bpmn.job.attempts"),
)
_FAILURES: Final = "SELECT failed_at, worker, retries FROM failed_attempts WHERE instance = ? AND element = ?"
_INCIDENTS: Final = f"""
SELECT raised_at, key, reason FROM incidents
WHERE instance = ? AND owner = ? AND raised_at <= ? LIMIT {_MAX_INCIDENTS}"""


class SpanEvent(NamedTuple):
    """A failed attempt or an incident. Times are in ms since 1970."""

    time: int
    name: str
    attributes: Attributes


class Span(NamedTuple):
    """An element instance. Ids are hexadecimal. A root has no `parent_id`, and only an incident gives an `error`."""

    trace_id: str
    id: str
    parent_id: str
    name: str
    started_at: int
    ended_at: int
    attributes: Attributes
    events: list[SpanEvent]
    error: str


def read_spans(database: sqlite3.Connection, tracer: Tracer, last_number: int, since: int) -> list[Span]:
    """Return the unsent spans up to a number, without those that ended before a time."""
    spans = []
    rows = database.execute(_SPAN, (last_number, since)).fetchall()
    for traceparent, parent, name, key, instance, started_at, ended_at, *values in rows:
        _, trace_id, caller_id, _ = traceparent.split("-")
        if parent:
            parent_id = tracer.derive_span_id(parent)
        elif caller_id == NO_PARENT:
            parent_id = ""
        else:
            parent_id = caller_id
        attributes = {name: value for name, value in zip(_ATTRIBUTES, values, strict=True) if value}
        events, error = _read_events(database, instance, key, ended_at)
        # The clock may have moved backwards.
        times = min(started_at, ended_at), ended_at
        spans.append(Span(trace_id, tracer.derive_span_id(key), parent_id, name, *times, attributes, events, error))
    return spans


def _read_events(database: sqlite3.Connection, instance: int, key: int, ended_at: int) -> tuple[list[SpanEvent], str]:
    events = []
    error = ""
    for time, worker, retries in database.execute(_FAILURES, (instance, key)):
        events.append(SpanEvent(time, "failed_attempt", {"bpmn.job.worker": worker or "", "bpmn.job.retries": retries}))
    for time, incident, reason in database.execute(_INCIDENTS, (instance, key, ended_at)):
        events.append(SpanEvent(time, "incident", {"bpmn.incident.key": str(incident), "bpmn.incident.reason": reason}))
        error = f"incident: {reason}"
    return sorted(events, key=lambda event: event.time), error
