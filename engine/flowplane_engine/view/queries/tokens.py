"""Describes where an instance's tokens stand, and what each waits for."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.calls import RUNNING_BELOW
from flowplane_engine.view.history.jobs import ATTEMPTS, JOIN_LISTENER
from flowplane_engine.view.history.suspensions import SUSPENDED
from flowplane_engine.view.history.tables.rows import JOIN_PLACE, PLACE, read_rows, to_json
from flowplane_engine.view.stalls.holds import is_held

if TYPE_CHECKING:
    from flowplane_engine.view.queries.request import ViewRequest
    from flowplane_engine.view.queries.schemas import Cause, Token

# Each call activity gets one cause before any gets a second one.
_EXTRA_CAUSES: Final = 3
# The tokens of called instances that may be stuck: first those with an incident, then those that have waited longest.
_SUSPECTS: Final = f"""
SELECT call, e.key, e.step, e.waiting_since IS NULL FROM {RUNNING_BELOW.format("?")}
    CROSS JOIN elements e INDEXED BY elements_by_instance ON e.instance = called
WHERE e.ended_at IS NULL AND (e.waiting_since IS NULL OR e.step IN (SELECT value FROM json_each(?)))
ORDER BY row_number() OVER (PARTITION BY call ORDER BY e.waiting_since, e.key), e.waiting_since, call LIMIT ?"""
_CAUSE: Final = f"""
SELECT e.key, e.instance AS instance_key, {PLACE} FROM elements e {JOIN_PLACE.format(step="e.step")} WHERE e.key = ?"""
# The innermost open elements. Those with an incident come first, and then the call activities that are held.
# A scope counts if it has an incident or a job.
_TOKENS: Final = """
SELECT e.key, e.step, s.element_id, s.name AS element_name, s.kind AS element_kind, s.role, e.started_at, e.worker,
    e.attempts, e.failure,
    (SELECT key FROM instances WHERE caller = e.key AND +state = 'active') AS called_instance_key
FROM elements e INDEXED BY elements_by_instance CROSS JOIN steps s ON s.id = e.step
WHERE e.instance = ?1 AND e.ended_at IS NULL AND (e.waiting_since IS NULL OR NOT EXISTS (
    SELECT 1 FROM elements WHERE parent = e.key AND ended_at IS NULL)
    OR EXISTS (SELECT 1 FROM waits WHERE owner = e.key AND +kind = 'job'))
ORDER BY e.waiting_since IS NOT NULL, e.key NOT IN (SELECT value FROM json_each(?3)), e.key LIMIT ?2"""
# While a listener runs, the token waits for that job, whatever its element is.
_LISTENER: Final = f"""
SELECT 'job' AS role, {ATTEMPTS} FROM waits w CROSS JOIN elements e ON e.key = w.owner {JOIN_LISTENER}
WHERE w.owner = ? AND l.key"""
_WAITS: Final = f"""
SELECT w.key, w.kind, w.name, w.correlation_key, w.state, w.retries, w.due AS due_at, s.element_id,
    s.name AS element_name
FROM waits w CROSS JOIN steps s ON s.id = w.step {JOIN_LISTENER}
WHERE w.owner = ? ORDER BY l.key IS NULL, w.step != ?, w.key LIMIT 10"""
_INCIDENTS: Final = (
    "SELECT key, reason, message, raised_at FROM incidents WHERE owner = ? AND ended_at IS NULL LIMIT 10"
)


def describe_tokens(request: ViewRequest, instance_key: int, limit: int) -> list[Token]:
    """Return the first tokens of an instance, each with its waits, incidents, and the id of its stall."""
    database = request.database
    causes = _find_causes(request, instance_key, limit)
    tokens = read_rows(database, _TOKENS, (instance_key, limit, to_json(list(causes)[:limit])))
    stands_still = is_held(database, request.view.follower.progress, instance_key)
    is_suspended = bool(database.execute(f"{SUSPENDED} WHERE instance = ?", (instance_key,)).fetchone())
    for token in tokens:
        key = int(token["key"])
        step = token.pop("step")
        for listener in read_rows(database, _LISTENER, (key,)):
            token.update(listener)
        token["waits"] = read_rows(database, _WAITS, (key, step))
        for wait in token["waits"]:
            if wait["state"] == "ready" and wait["name"] in request.view.follower.progress.at_limit:
                wait["waits_for_limit"] = True
        token["incidents"] = read_rows(database, _INCIDENTS, (key,))
        stall = request.view.stalls.find_for_token(key, step)
        token["stall_id"] = stall.id if stall else None
        token["is_held"] = stands_still or is_suspended
        token["is_suspended"] = is_suspended
        token["causes"] = causes.get(key, [])
    return tokens


def _find_causes(request: ViewRequest, instance_key: int, token_count: int) -> dict[int, list[Cause]]:
    """Return the first stuck tokens in called instances, by the key of the call activity that waits for them."""
    database = request.database
    stalls = request.view.stalls
    causes: dict[int, list[Cause]] = {}
    values = instance_key, to_json(stalls.list_steps()), token_count + _EXTRA_CAUSES
    for call, key, step, has_incident in database.execute(_SUSPECTS, values).fetchall():
        stall = stalls.find_for_token(key, step)
        if stall or has_incident:
            (cause,) = read_rows(database, _CAUSE, (key,))
            cause["stall_id"] = stall.id if stall else None
            cause["incidents"] = read_rows(database, _INCIDENTS, (key,))
            causes.setdefault(call, []).append(cause)
    return causes
