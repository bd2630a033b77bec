"""The log of external tasks. Nothing is stored for it but the details of failures: jobs and attempts have the rest."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Final

from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.protocol.camunda7.names import LOGGED_DETAILS_PATH, read_id
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS
from flowplane_engine.view.history.tables.failure_details import OF_ATTEMPT
from flowplane_engine.view.queries.camunda7.filters import among, equal, only, with_operator
from flowplane_engine.view.queries.camunda7.listing import Listing, add_lists, get_item, make_router
from flowplane_engine.view.queries.camunda7.members import (
    ID,
    MOMENT,
    activity_instance_of,
    filter_by,
    locate,
    root_of,
    sort_by,
)
from flowplane_engine.view.queries.searches.jobs import select_owners
from flowplane_engine.view.queries.searches.operators import NUMBER, Bindings
from flowplane_engine.view.queries.searches.resource import column, flag

# Of the row `attempts f`. An id ends with the key of its element instance, by which its cell and its rows are found.
FAILURE_ID: Final = "'failure-' || f.ended_at || '-' || coalesce(f.number, 0) || ':' || f.element"
IS_FAILURE: Final = "f.outcome != 'released' AND f.listener_event IS NULL"

_CREATION: Final = "k.phase = 0"
_FAILURE: Final = "k.phase = 1"
_END: Final = "k.phase = 2"
# A plain job has no row in `jobs` (`view.history.jobs`). After a migration, an element may have had several.
_SOURCE: Final = f"""elements e CROSS JOIN step_details p ON p.id = e.step
    LEFT JOIN jobs j ON j.owner = e.key AND j.kind = 'BPMN_ELEMENT'
    CROSS JOIN (SELECT 0 AS phase UNION ALL SELECT 1 UNION ALL SELECT 2) k
    LEFT JOIN attempts f ON {_FAILURE} AND f.instance = e.instance AND f.element = e.key AND {IS_FAILURE}
        AND f.ended_at BETWEEN j.created_at AND coalesce(j.ended_at, f.ended_at)
    LEFT JOIN failure_details g ON (g.instance, g.element, g.failed_at, g.number) = {OF_ATTEMPT.format("f")}"""
_JOB: Final = "coalesce(j.key, e.key + e.job)"
_TOPIC: Final = "coalesce(j.type, p.job_type)"
_ENDED_AT: Final = "coalesce(j.ended_at, e.completed_at, iif(e.state = 'unknown', NULL, e.ended_at))"
_HAS_SUCCEEDED: Final = "iif(j.ended_at, j.state = 'COMPLETED', e.state != 'terminated' OR e.completed_at NOT NULL)"
_KINDS: Final = {
    "creationLog": _CREATION,
    "failureLog": _FAILURE,
    "successLog": f"{_END} AND {_HAS_SUCCEEDED}",
    "deletionLog": f"{_END} AND NOT {_HAS_SUCCEEDED}",
}


def _by_phase(creation: str, failure: str, end: str) -> str:
    return f"CASE WHEN {_CREATION} THEN {creation} WHEN {_FAILURE} THEN {failure} ELSE {end} END"


_TIME: Final = _by_phase("coalesce(j.created_at, e.started_at)", "f.ended_at", _ENDED_AT)
_OF_JOB: Final = f"({_JOB} - e.key) || ':' || e.key"
_ID: Final = _by_phase(f"'creation-' || {_OF_JOB}", FAILURE_ID, f"'end-' || {_OF_JOB}")


def _has_id(ids: list[str], values: Bindings) -> str:
    return f"e.key IN {values.add_all(list(map(read_id, ids)))} AND {_ID} IN {values.add_all(ids)}"


def _has_task(keys: list[int], values: Bindings) -> str:
    return f"e.key IN ({select_owners(keys, values)}) AND {_JOB} IN {values.add_all(keys)}"


_PLACE: Final = locate("e.step", "e.instance", "e.key")
_ENTRY: Final = {
    "id": column(_ID, equals=_has_id),
    "timestamp": column(_TIME, MOMENT, is_required=True),
    "externalTaskId": column(_JOB, ID, equals=_has_task),
    "topicName": column(_TOPIC),
    "workerId": column(_by_phase("NULL", "coalesce(f.worker, g.worker)", "iif(j.key, j.worker, e.worker)")),
    "retries": column(_by_phase("NULL", "g.retries", "iif(j.changed_at, j.retries, NULL)"), NUMBER),
    "priority": column("coalesce((SELECT priority FROM job_priorities WHERE job = j.key), 0)", NUMBER),
    "errorMessage": column("f.message"),
    **_PLACE,
    "activityInstanceId": column(activity_instance_of("e.key")),
    "rootProcessInstanceId": root_of("e.instance"),
    **{name: flag(sql) for name, sql in _KINDS.items()},
}
_SEARCHED: Final = ("externalTaskId", "topicName", "workerId", "errorMessage")
_LOG: Final = Listing(
    "entry in the log of external tasks",
    _SOURCE,
    f"(j.key OR e.job) AND {_TOPIC} != '{NATIVE_USER_TASK_TYPE}' AND {_TIME} NOT NULL",
    "e.key, j.key, k.phase, f.ended_at, f.number",
    _ENTRY,
    constants=dict.fromkeys(("tenantId", "removalTime")),
    filters={
        "logId": equal(_ENTRY["id"]),
        **{name: equal(_ENTRY[name]) for name in _SEARCHED},
        **filter_by(_PLACE),
        "activityInstanceIdIn": among(_PLACE["executionId"]),
        "priorityHigherThanOrEquals": with_operator(_ENTRY["priority"], "$gte"),
        "priorityLowerThanOrEquals": with_operator(_ENTRY["priority"], "$lte"),
        **{name: only(sql) for name, sql in _KINDS.items()},
    },
    sorts=sort_by(
        "timestamp", "externalTaskId", "topicName", "workerId", "retries", "priority", "activityInstanceId", *_PLACE
    ),
)
_DETAILS: Final = replace(_LOG, members={"id": _ENTRY["id"], "details": column("g.details")}, constants={})

route = make_router(since=FIRST_APPLICATIONS)
add_lists(route, "/history/external-task-log", _LOG, "GET", "POST")
route.add("GET", "/history/external-task-log/{id}", partial(get_item, _LOG))
route.add("GET", LOGGED_DETAILS_PATH, partial(get_item, _DETAILS), is_internal=True)
