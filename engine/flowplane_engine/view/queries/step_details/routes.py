"""One step of an instance, and the variables of its start."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.view.history.calls import WITH_CALLED
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.queries.instance import ELEMENT, STEPS, describe_path, find_instance
from flowplane_engine.view.queries.interventions import list_interventions
from flowplane_engine.view.queries.request import ViewRequest, not_found
from flowplane_engine.view.queries.step_details import schemas
from flowplane_engine.view.queries.step_details.settings import list_settings
from flowplane_engine.view.queries.step_details.variables import VariableHistory

if TYPE_CHECKING:
    from flowplane_engine.view.queries.schemas import Element

_MODEL: Final = """
SELECT d.key, d.xml, e.started_at FROM elements e CROSS JOIN steps s ON s.id = e.step
CROSS JOIN definitions d ON d.key = s.definition WHERE e.key = ?"""
# Release 1.6.0 has stored only the time of an end. In which order a join's tokens came is not stored at all.
_EARLIER_PATH: Final = """
SELECT s.element_id, s.incoming_flows, sum(NOT has_ended),
    sum(has_ended AND (state = 'completed' OR completed_at NOT NULL)),
    sum(NOT has_ended AND key IN (
        SELECT owner FROM incidents WHERE instance = ?1 AND key < ?2 AND coalesce(ended_at > ?3, 1))),
    group_concat(DISTINCT iif(has_ended OR NOT flows & (flows - 1), flows, 0))
FROM (SELECT *, key != ?2 AND coalesce(key + end_distance < ?2, ended_at <= ?3, 0) AS has_ended
    FROM elements WHERE instance = ?1 AND key <= ?2) e
CROSS JOIN steps s ON s.id = e.step WHERE s.role NOT IN ('process', 'hidden') GROUP BY e.step ORDER BY e.step"""
# A called instance is in its caller's partition, so their keys are in the order of time.
_EARLIER_CALLED_INCIDENTS: Final = f"""
SELECT s.element_id, (SELECT count(*) FROM incidents WHERE +key < ?2 AND coalesce(ended_at > ?3, 1)
    AND instance IN {WITH_CALLED.format("SELECT called.key")})
FROM elements e CROSS JOIN instances called ON called.caller = e.key CROSS JOIN steps s ON s.id = e.step
WHERE e.instance = ?1 AND e.key < ?2 AND coalesce(e.ended_at > ?3, 1)"""
_ATTEMPTS: Final = """
SELECT number, listener_event, outcome, worker, started_at, ended_at, retries, message FROM attempts
WHERE instance = ? AND element = ? ORDER BY rowid"""
# The attempt that runs, or has ended its job, has no row.
_LAST_ATTEMPT: Final = """
SELECT e.attempts AS number, NULL AS listener_event, e.worker, NULL AS retries,
    CASE WHEN w.state = 'activated' THEN 'running' WHEN w.key OR e.state = 'unknown' THEN 'unknown'
        WHEN j.state = 'ERROR_THROWN' THEN 'error'
        WHEN j.state = 'COMPLETED' OR e.state = 'completed' OR completed_at THEN 'completed'
        WHEN j.state = 'CANCELED' OR e.state = 'terminated' THEN 'interrupted' ELSE 'unknown' END AS outcome,
    iif(w.state = 'activated', w.since, NULL) AS started_at, coalesce(j.ended_at, completed_at, e.ended_at) AS ended_at,
    iif(j.state = 'ERROR_THROWN' AND w.key IS NULL, error_code || coalesce(': ' || j.message, ''), NULL) AS message
FROM elements e LEFT JOIN jobs j ON j.owner = e.key AND j.listener_event = 'UNSPECIFIED'
LEFT JOIN waits w ON w.key = coalesce(j.key, e.key + e.job) WHERE e.key = ? ORDER BY j.key DESC LIMIT 1"""
_INCIDENTS: Final = """
SELECT message, raised_at, ended_at FROM incidents WHERE instance = ? AND owner = ? ORDER BY key DESC LIMIT 20"""

route = Router[ViewRequest](Since("1.7.0", "keeps no earlier variables or attempts"), spread=Spread.BY_KEY)


@route("GET", "instances/{instance_key}/step", may_scan=True)
def get_step(request: ViewRequest, query: schemas.ElementQuery) -> schemas.ElementDetail:
    """Read a step of an instance, with its variables, attempts and interventions."""
    database = request.database
    instance = find_instance(request)
    keys = request.key, (key := _find_step(request, query))
    element: Element = read_rows(database, ELEMENT, (key,))[0]
    definition, xml, started_at = database.execute(_MODEL, (key,)).fetchone()
    elements, taken_flows = describe_path(database.execute(_EARLIER_PATH, (*keys, started_at)))
    for element_id, count in database.execute(_EARLIER_CALLED_INCIDENTS, (*keys, started_at)):
        elements[element_id]["incident_count"] += count
    attempts = read_rows(database, _ATTEMPTS, keys)
    numbers = {it["number"] for it in attempts if it["number"] and not it["listener_event"]}
    if element["attempts"] and element["attempts"] not in numbers:
        attempts += read_rows(database, _LAST_ATTEMPT, (key,))
        numbers.add(element["attempts"])
    may_read = request.may(Scope.READ_VARIABLES)
    return {
        **element,
        "number": database.execute(f"SELECT count(*) {STEPS} AND key <= ?", keys).fetchone()[0],
        "definition_key": str(definition),
        "is_path_known": not instance["is_partial"],
        "elements": elements,
        "taken_flows": taken_flows,
        "settings": list_settings(xml, element["element_id"], may_write=request.may(Scope.WRITE)) if may_read else [],
        "variables": VariableHistory(database, request.key).describe_step(key) if may_read else None,
        "job_attempts": attempts,
        "unknown_attempt_count": element["attempts"] - len(numbers),
        "incidents": read_rows(database, _INCIDENTS, keys)[::-1],
        "interventions": list_interventions(database, *keys),
    }


@route("GET", "instances/{instance_key}/first-variables", needs=Scope.READ_VARIABLES)
def get_first_variables(request: ViewRequest) -> schemas.FirstVariables:
    """Read the variables that an instance has started with."""
    find_instance(request)
    return VariableHistory(request.database, request.key).describe_first()


def _find_step(request: ViewRequest, query: schemas.ElementQuery) -> int:
    choices = {
        "AND ?2 > 0 ORDER BY key LIMIT 1 OFFSET ?2 - 1": query.number,
        "AND key = ?": query.element_key,
        "AND element_id = ? ORDER BY key DESC LIMIT 1": query.element_id or None,
    }
    given = {rest: value for rest, value in choices.items() if value is not None}
    if len(given) > 1:
        raise Refused("Give only one of number, element_key and element_id.")
    rest = next(iter(given), "ORDER BY key DESC LIMIT 1")
    if found := request.database.execute(f"SELECT key {STEPS} {rest}", (request.key, *given.values())).fetchone():
        return int(found[0])
    raise not_found("The history of this instance has no such step.")
