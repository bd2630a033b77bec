"""External tasks, and those of them that a worker's filter lets it lock."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.protocol.camunda7.names import CANDIDATES_PATH
from flowplane_engine.protocol.searches.filters import MAX_CONDITIONS
from flowplane_engine.view.queries.camunda7.filters import (
    COMMON,
    EXACT_CASE,
    among,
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
    pick,
    sort_by,
)
from flowplane_engine.view.queries.searches.operators import NUMBER, Bindings, any_of
from flowplane_engine.view.queries.searches.places import of_step
from flowplane_engine.view.queries.searches.resource import column

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json

# Camunda 7 keeps the pause after a failure as a lock.
_IS_LOCKED: Final = "w.state IN ('activated', 'retrying')"
_PLACE: Final = locate("w.step", "e.instance", "w.owner")
_BY_VARIABLES: Final = of_variables(in_process_variables("e.instance"))
_TASK: Final = {
    "id": column("w.key", ID),
    "topicName": column("w.name", share=0.01),
    "workerId": column("iif(w.state = 'ready', NULL, coalesce(j.worker, e.worker))"),
    "lockExpirationTime": column("w.due", MOMENT),
    "createTime": column("coalesce(j.created_at, e.started_at)", MOMENT),
    "retries": column("iif(j.state != 'CREATED', w.retries, NULL)", NUMBER),
    "errorMessage": column("j.message"),
    "priority": column("coalesce((SELECT priority FROM job_priorities WHERE job = w.key), 0)", NUMBER),
    **_PLACE,
    "activityInstanceId": column(activity_instance_of("w.owner")),
    "processDefinitionVersionTag": of_step("dd.version_tag", "w.step"),
    "businessKey": business_key_of("e.instance"),
}
_TASKS: Final = Listing(
    "external task",
    "waits w JOIN elements e ON e.key = w.owner LEFT JOIN jobs j ON j.key = w.key",
    f"likelihood(w.kind = 'job', 0.9) AND w.name != '{NATIVE_USER_TASK_TYPE}'",
    "e.started_at, w.key",
    _TASK,
    constants={"suspended": False, "tenantId": None},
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
    },
    sorts=sort_by("id", "lockExpirationTime", "createTime", *_PLACE, taskPriority="priority"),
)


def _has_any_variable(variables: Json, values: Bindings) -> str:
    """In a fetch, Camunda 7 is content if one of the variables matches."""
    if len(variables) > MAX_CONDITIONS:
        raise ValueError(f"at most {MAX_CONDITIONS} variables")
    conditions = [{"name": name, "operator": "eq", "value": value} for name, value in variables.items()]
    return any_of(_BY_VARIABLES([condition], values) for condition in conditions)


_OUTSIDE_OF: Final = """NOT EXISTS (SELECT 1 FROM instances i CROSS JOIN instances r ON r.key IN (i.key, i.root)
    WHERE i.key = e.instance AND {})"""
_CANDIDATES: Final = replace(
    _TASKS,
    where=f"{_TASKS.where} AND w.state = 'ready'",
    members={
        "key": column("w.key", NUMBER),
        "priority": _TASK["priority"],
        "createTime": column(_TASK["createTime"].sql, NUMBER),
    },
    constants={},
    sorts=sort_by("priority", "createTime"),
    filters={
        **_TASKS.filters,
        **filter_by(pick(_TASK, "businessKey", "processDefinitionVersionTag")),
        "anyProcessVariable": _has_any_variable,
        "partitionIn": among(column(f"(w.key >> {PARTITION_SHIFT})", NUMBER)),
        "notPaused": inside(_OUTSIDE_OF, among(column("+r.process_id"))),
    },
)

route = make_router()
add_lists(route, "/external-task", _TASKS, "GET", "POST")
route.add("GET", "/external-task/{id}", partial(get_item, _TASKS))
route.add("POST", CANDIDATES_PATH, partial(list_items, _CANDIDATES), is_internal=True)
