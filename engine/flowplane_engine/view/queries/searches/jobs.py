"""Jobs: the open ones, those that have ended with a row of their own, and the plain ones (`view.history.jobs`)."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_SEARCHES, SEARCH, Router
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.searches.operators import choose_words
from flowplane_engine.view.history.jobs import MAX_DISTANCE
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.operators import KEY, NUMBER, TIME
from flowplane_engine.view.queries.searches.pages import IN_ALL_CELLS, search
from flowplane_engine.view.queries.searches.places import business_id_of, in_instance, in_model
from flowplane_engine.view.queries.searches.resource import ResultMember, Searchable, column, flag, json_value, word

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.view.queries.searches.operators import Bindings, FieldFilter

_COMMON: Final = """coalesce(j.created_at, e.started_at) AS created_at, j.changed_at, j.headers,
    coalesce(j.kind, 'BPMN_ELEMENT') AS kind, coalesce(j.listener_event, 'UNSPECIFIED') AS listener_event,
    coalesce(iif(j.key, j.worker, e.worker), '') AS worker, j.message, j.error_code, j.denied_reason"""
_OPEN: Final = f"""(SELECT 1 AS is_open, 0 AS is_plain, w.key, w.owner, e.instance, w.step, w.name AS type,
    w.retries, NULL AS ended_at, coalesce(j.state, 'CREATED') AS state,
    iif(w.state = 'activated', w.due, NULL) AS deadline, {_COMMON}
FROM waits w JOIN elements e ON e.key = w.owner LEFT JOIN jobs j ON j.key = w.key
WHERE likelihood(w.kind = 'job', 0.9) AND (+e.key + e.job = +w.key OR j.key)) x"""
_ENDED: Final = f"""0 AS is_open, coalesce(j.ended_at, e.completed_at, e.ended_at) AS ended_at, NULL AS deadline,
    CASE WHEN j.ended_at THEN j.state WHEN e.state = 'terminated' AND e.completed_at IS NULL THEN 'CANCELED'
        WHEN j.kind != 'BPMN_ELEMENT' THEN 'CANCELED' ELSE 'COMPLETED' END AS state, e.step, {_COMMON}"""
_WITH_ROW: Final = f"""(SELECT 0 AS is_plain, j.key, j.owner, j.instance, j.type, j.retries, {_ENDED}
FROM jobs j CROSS JOIN elements e ON e.key = j.owner
WHERE (j.ended_at OR e.state != 'unknown') AND NOT EXISTS (SELECT 1 FROM waits WHERE key = j.key)) x"""
_PLAIN: Final = f"""(SELECT 1 AS is_plain, e.key + e.job AS key, e.key AS owner, e.instance,
    p.job_type AS type, p.retries, {_ENDED}
FROM elements e CROSS JOIN step_details p ON p.id = e.step LEFT JOIN jobs j ON j.key = e.key + e.job
WHERE e.job AND j.key IS NULL AND e.state != 'unknown'
    AND (e.ended_at OR NOT EXISTS (SELECT 1 FROM waits WHERE key = e.key + e.job))) x"""
_OPEN_STATES: Final = (
    "CREATED",
    "FAILED",
    "RETRIES_UPDATED",
    "TIMED_OUT",
    "TIMEOUT_UPDATED",
    "PRIORITY_UPDATED",
    "MIGRATED",
)
_ENDED_STATES: Final = ("COMPLETED", "CANCELED", "ERROR_THROWN")
_LISTENER_EVENTS: Final = tuple(dict.fromkeys((*ListenerEvent.__members__, "BEFORE_ALL", "CANCEL")))


def select_owners(keys: list[int], values: Bindings) -> str:
    """Return the query for the element instances of some jobs."""
    return f"""SELECT owner FROM jobs WHERE key IN {values.add_all(keys)} UNION ALL
        SELECT c.key FROM json_each({values.add(str(keys))}) it CROSS JOIN elements c
        WHERE c.key BETWEEN it.value - {MAX_DISTANCE} AND it.value AND c.key + c.job = it.value"""


def _has_key(keys: list[int], values: Bindings) -> str:
    return f"+x.key IN {values.add_all(keys)} AND x.owner IN ({select_owners(keys, values)})"


def _has_state(condition: object, values: Bindings) -> str:
    """A search for open jobs does not read the history."""
    states = choose_words(condition, (*_OPEN_STATES, *_ENDED_STATES))
    sql = f"x.state IN {values.add_all(states)}"
    if set(states) <= set(_OPEN_STATES):
        sql += " AND x.is_open"
    return sql


def _skip_plain(words: Iterable[str], *plain: str) -> FieldFilter:
    """The plain jobs are nearly all of the history, and only have these values."""

    def imply(condition: object, _values: Bindings) -> str:
        if set(plain).isdisjoint(choose_words(condition, words)):
            return "NOT x.is_plain"
        return "1"

    return imply


JOBS: Final = Searchable(
    "job",
    (_OPEN, _WITH_ROW, _PLAIN),
    ("x.owner", "x.key"),
    {
        "jobKey": column("x.key", KEY, equals=_has_key),
        "type": column("x.type", share=0.01),
        "state": ResultMember("x.state", str, _has_state),
        "kind": word("x.kind", tuple(JobKind.__members__)),
        "listenerEventType": word("x.listener_event", _LISTENER_EVENTS),
        "worker": column("x.worker"),
        "retries": column("x.retries", NUMBER),
        "priority": column("coalesce((SELECT priority FROM job_priorities WHERE job = x.key), 0)", NUMBER),
        "customHeaders": json_value("coalesce(x.headers, (SELECT headers FROM step_details WHERE id = x.step))"),
        "hasFailedWithRetriesLeft": flag("x.is_open AND x.state = 'FAILED' AND x.retries > 0"),
        "errorCode": column("x.error_code"),
        "errorMessage": column("x.message"),
        "isDenied": flag("x.denied_reason NOT NULL"),
        "deniedReason": column("nullif(x.denied_reason, '')"),
        "creationTime": column("x.created_at", TIME, is_required=True),
        "lastUpdateTime": column("coalesce(x.ended_at, x.changed_at, x.created_at)", TIME),
        "deadline": column("x.deadline", TIME),
        "endTime": column("x.ended_at", TIME),
        "elementInstanceKey": column("x.owner", KEY),
        **in_model("x.step"),
        **in_instance("x.instance"),
        "businessId": business_id_of("x.instance"),
    },
    implied={
        "state": _skip_plain((*_OPEN_STATES, *_ENDED_STATES), "COMPLETED", "CANCELED"),
        "kind": _skip_plain(JobKind.__members__, "BPMN_ELEMENT"),
        "listenerEventType": _skip_plain(_LISTENER_EVENTS, "UNSPECIFIED"),
    },
)

route = Router[ViewRequest](FIRST_SEARCHES, dialect=Dialect.REST, may_scan=True, scopes=(Scope.READ_INSTANCES,))
route.add("POST", "/jobs/search", partial(search, JOBS), forwarding=SEARCH, **IN_ALL_CELLS)
