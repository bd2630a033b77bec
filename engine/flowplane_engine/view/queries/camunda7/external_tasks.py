"""External tasks, and those of them that a worker's filter lets it lock."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.protocol.camunda7.names import CANDIDATES_PATH
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.searches.filters import MAX_CONDITIONS
from flowplane_engine.view.history.suspensions import is_suspended
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.history.tables.open_jobs import (
    BYTES_PER_JOB,
    add_some_open_jobs,
    has_all_open_jobs,
    keeps_open_jobs,
)
from flowplane_engine.view.queries.camunda7.filters import (
    COMMON,
    EXACT_CASE,
    among,
    by_suspension,
    equal,
    inside,
    of_variables,
    only,
    with_operator,
)
from flowplane_engine.view.queries.camunda7.listing import Listing, add_lists, get_item, list_items, make_router
from flowplane_engine.view.queries.camunda7.members import (
    ID,
    MOMENT,
    activity_instance_of,
    business_key_of,
    filter_by,
    in_process_variables,
    locate,
    sort_by,
    suspension_of,
)
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.operators import NUMBER, Bindings
from flowplane_engine.view.queries.searches.places import in_element, of_definition, of_step
from flowplane_engine.view.queries.searches.resource import column

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.protocol.types import Json

# Camunda 7 keeps the pause after a failure as a lock.
_IS_LOCKED: Final = "w.state IN ('activated', 'retrying')"
_PLACE: Final = locate("w.step", "q.instance", "w.owner") | {"executionId": in_element("w.owner", "q.instance", ID)}
_BY_VARIABLES: Final = of_variables(in_process_variables("q.instance"))
_TASK: Final = {
    "id": column("q.key", ID, is_required=True),
    "topicName": column("q.name", share=0.01),
    "workerId": column("iif(w.state = 'ready', NULL, coalesce(j.worker, e.worker))"),
    "lockExpirationTime": column("w.due", MOMENT),
    "createTime": column("q.created_at", MOMENT, is_required=True),
    "retries": column("iif(j.state != 'CREATED', w.retries, NULL)", NUMBER),
    "errorMessage": column("j.message"),
    "priority": column("q.priority", NUMBER, is_required=True),
    **_PLACE,
    "activityInstanceId": column(activity_instance_of("w.owner")),
    "processDefinitionVersionTag": of_step("dd.version_tag", "w.step"),
    "businessKey": business_key_of("q.instance"),
    "suspended": suspension_of("q.instance"),
}
_TASKS: Final = Listing(
    "external task",
    """open_jobs q CROSS JOIN waits w ON w.key = q.key CROSS JOIN elements e ON e.key = w.owner
        LEFT JOIN jobs j ON j.key = w.key""",
    "1",
    "q.started_at, q.key",
    _TASK,
    constants={"tenantId": None},
    filters={
        **filter_by({"externalTaskId": _TASK["id"], **_PLACE}),
        "topicName": equal(_TASK["topicName"]),
        "workerId": equal(_TASK["workerId"]),
        "locked": only(_IS_LOCKED),
        "notLocked": only(f"NOT {_IS_LOCKED}"),
        "withRetriesLeft": only("w.retries > 0"),
        "noRetriesLeft": only("w.retries = 0"),
        "lockExpirationAfter": with_operator(_TASK["lockExpirationTime"], "$gt"),
        "lockExpirationBefore": with_operator(_TASK["lockExpirationTime"], "$lt"),
        "priorityHigherThanOrEquals": with_operator(_TASK["priority"], "$gte"),
        "priorityLowerThanOrEquals": with_operator(_TASK["priority"], "$lte"),
        "processVariables": _BY_VARIABLES,
        **EXACT_CASE,
        **COMMON,
        **by_suspension("q.instance"),
    },
    sorts=sort_by("id", "lockExpirationTime", "createTime", *_PLACE, taskPriority="priority"),
)


def _has_any_variable(variables: Json, values: Bindings) -> str:
    """In a fetch, Camunda 7 is content if one of the variables matches."""
    if len(variables) > MAX_CONDITIONS:
        raise ValueError(f"at most {MAX_CONDITIONS} variables")
    conditions = [{"name": name, "operator": "eq", "value": value} for name, value in variables.items()]
    return values.join_alternatives(_BY_VARIABLES([condition], values) for condition in conditions)


_OUTSIDE_OF: Final = """NOT EXISTS (SELECT 1 FROM instances i CROSS JOIN instances r ON r.key IN (i.key, i.root)
    WHERE i.key = q.instance AND {})"""
_BY_DEFINITION: Final = filter_by(
    {
        "processDefinitionId": column("q.definition", ID),
        "processDefinitionKey": of_definition("d.process_id", "q.definition"),
        "processDefinitionVersionTag": of_definition("dd.version_tag", "q.definition"),
    }
)
# This jumps through the index from one definition to the next.
_WITH_READY_JOBS: Final = """q.definition IN (WITH RECURSIVE used (key) AS (SELECT 0 UNION ALL SELECT (
    SELECT min(definition) FROM open_jobs WHERE is_ready AND name = {} AND definition > used.key
) FROM used WHERE key NOT NULL) SELECT key FROM used
WHERE NOT EXISTS (SELECT 1 FROM definitions d WHERE d.key = used.key AND +d.process_id IN {}))"""


def _has_ready_jobs(query: Json, values: Bindings) -> str:
    return _WITH_READY_JOBS.format(values.add(query["topicName"]), values.add_all(query["notPaused"]))


def _choose_queues(candidates: Listing, query: Json) -> Listing:
    """Each definition has its own queue in the indexes. With their list, SQLite reads only the first jobs of each."""
    if "businessKey" in query:
        return replace(candidates, source=candidates.source_of_few)
    if query.keys().isdisjoint(_BY_DEFINITION):
        query["queuesOf"] = dict(query)
    orders = [(order["sortBy"], order["sortOrder"]) for order in query["sorting"]]
    if orders[0][0] == "createTime":
        index = "ready_jobs_by_time"
    elif ("createTime", "desc") in orders:
        index = "newest_urgent_jobs"
    else:
        index = "oldest_urgent_jobs"
    return replace(candidates, source=f"open_jobs q INDEXED BY {index}")


_CANDIDATES: Final = Listing(
    "external task",
    "open_jobs q",
    f"q.is_ready AND NOT {is_suspended('q.instance')}",
    "q.created_at, q.key",
    {
        "key": column("q.key", NUMBER),
        "priority": _TASK["priority"],
        "createTime": column("q.created_at", NUMBER, is_required=True),
    },
    constants={},
    sorts=sort_by("priority", "createTime"),
    filters={
        "topicName": equal(column("q.name", share=0.5)),
        **_BY_DEFINITION,
        "queuesOf": _has_ready_jobs,
        "businessKey": equal(_TASK["businessKey"]),
        "anyProcessVariable": _has_any_variable,
        "partitionIn": among(column(f"(q.key >> {PARTITION_SHIFT})", NUMBER)),
        "notPaused": inside(_OUTSIDE_OF, among(column("+r.process_id"))),
    },
    narrow=_choose_queues,
    source_of_few="open_jobs q INDEXED BY open_jobs_by_instance",
    ties_follow=True,
)


def _fill_open_jobs(request: ViewRequest) -> Iterator[None]:
    database = request.database
    while not has_all_open_jobs(database):
        if not keeps_open_jobs(database):
            _check_room(request)
        with transaction(database):
            add_some_open_jobs(database)
        yield


def _check_room(request: ViewRequest) -> None:
    (count,) = request.database.execute("SELECT count(*) FROM waits WHERE kind = 'job'").fetchone()
    if count * BYTES_PER_JOB > request.view.follower.progress.spare_bytes:
        detail = "The disk has no room to index the external tasks. Free some space, or fetch without filter and order."
        raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE")


route = make_router(prepare=_fill_open_jobs)
add_lists(route, "/external-task", _TASKS, "GET", "POST")
route.add("GET", "/external-task/{id}", partial(get_item, _TASKS))
route.add("POST", CANDIDATES_PATH, partial(list_items, _CANDIDATES), is_internal=True)
