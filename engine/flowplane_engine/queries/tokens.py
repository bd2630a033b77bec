"""Describes where an instance's tokens stand, and what each waits for."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.projection.jobs import ATTEMPTS, JOIN_LISTENER
from flowplane_engine.projection.rows import read_rows
from flowplane_engine.stalls.holds import is_held

if TYPE_CHECKING:
    from flowplane_engine.queries.request import ViewRequest
    from flowplane_engine.queries.schemas import Token

# The innermost open elements, those with an incident first. A scope counts if it has an incident or a job.
_TOKENS: Final = """
SELECT e.key, e.step, s.element_id, s.name AS element_name, s.kind AS element_kind, s.role, e.started_at, e.worker,
    e.attempts, e.failure,
    (SELECT key FROM instances WHERE caller = e.key AND +state = 'active') AS called_instance_key
FROM elements e INDEXED BY elements_by_instance CROSS JOIN steps s ON s.id = e.step
WHERE e.instance = ?1 AND e.ended_at IS NULL AND (e.waiting_since IS NULL OR NOT EXISTS (
    SELECT 1 FROM elements WHERE parent = e.key AND ended_at IS NULL)
    OR EXISTS (SELECT 1 FROM waits WHERE owner = e.key AND +kind = 'job'))
ORDER BY e.waiting_since IS NOT NULL, e.key LIMIT ?2"""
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
    tokens = read_rows(database, _TOKENS, (instance_key, limit))
    stands_still = is_held(database, request.view.follower.progress, instance_key)
    for token in tokens:
        key, step = int(token["key"]), token.pop("step")
        for listener in read_rows(database, _LISTENER, (key,)):
            token.update(listener)
        token["waits"] = read_rows(database, _WAITS, (key, step))
        token["incidents"] = read_rows(database, _INCIDENTS, (key,))
        stall = request.view.stalls.find_for_token(key, step)
        token["stall_id"] = stall.id if stall else None
        token["is_held"] = stands_still
    return tokens
