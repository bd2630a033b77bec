"""Running and historic process instances, and their activities."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Final

from flowplane_engine.protocol.types import Json
from flowplane_engine.view.queries.camunda7.filters import (
    COMMON,
    EXACT_CASE,
    among,
    equal,
    inside,
    like,
    of_variables,
    only,
    only_with,
    with_operator,
)
from flowplane_engine.view.queries.camunda7.listing import Listing, add_lists, get_item, make_router
from flowplane_engine.view.queries.camunda7.members import (
    DEFINITION_ID,
    ID,
    MOMENT,
    activity_instance_of,
    business_key_of,
    filter_by,
    in_process_variables,
    locate,
    root_of,
    shown_as,
    sort_by,
    suspension_of,
)
from flowplane_engine.view.queries.camunda7.models import name_activity_types
from flowplane_engine.view.queries.searches.instances import (
    ELEMENT_STATES,
    ELEMENTS,
    INSTANCES,
    OPEN_INCIDENTS,
    RUNNING_STATES,
)
from flowplane_engine.view.queries.searches.operators import NUMBER, Bindings, FieldFilter, Related
from flowplane_engine.view.queries.searches.places import has_root, of_definition, of_step
from flowplane_engine.view.queries.searches.resource import ResultMember, choice, column, flag, lookup

_RUNS: Final = "likelihood(i.state = 'active', 0.1)"
_ID: Final = column("i.key", ID, is_required=True)
_DEFINITION: Final = shown_as(column("i.definition", ID, share=0.05), of_definition(DEFINITION_ID, "i.definition").sql)
_PROCESS: Final = column("i.process_id", share=0.1)
_BUSINESS_KEY: Final = business_key_of("i.key")
_PARENT: Final = lookup("c.instance", ID, "elements c", "c.key", "i.caller")
_ROOT: Final = column("coalesce(i.root, i.key)", ID, equals=partial(has_root, "i"))
_WITH_ELEMENT: Final = (
    "EXISTS (SELECT 1 FROM elements e INDEXED BY elements_by_instance WHERE e.instance = i.key AND {})"
)
_ACTIVITY_IN: Final = among(of_step("sd.element_id", "e.step"))
_IS_AT: Final = inside(_WITH_ELEMENT.format("e.ended_at IS NULL AND {}"), _ACTIVITY_IN)
_HAS_CALLED: Final = inside(
    "i.key IN (SELECT c.instance FROM instances u CROSS JOIN elements c ON c.key = u.caller WHERE {})",
    equal(column("u.key", ID)),
)
_INCIDENTS: Final = "SELECT instance FROM incidents WHERE {}"
_FILTERS: Final = {
    "processInstanceIds": among(_ID),
    **filter_by({"processDefinitionId": _DEFINITION, "processDefinitionKey": _PROCESS}),
    "processDefinitionKeyNotIn": among(_PROCESS, "$notIn"),
    "rootProcessInstances": only("i.caller IS NULL"),
    "rootProcessInstanceId": equal(_ROOT),
    "variables": of_variables(in_process_variables("i.key")),
    **EXACT_CASE,
    **COMMON,
    "active": only(RUNNING_STATES["ACTIVE"]),
    "suspended": only(RUNNING_STATES["SUSPENDED"]),
}


def _describe_period(start: str, end: str) -> dict[str, ResultMember]:
    return {
        "startTime": column(start, MOMENT, is_required=True),
        "endTime": column(end, MOMENT),
        "durationInMillis": column(f"{end} - {start}", NUMBER),
    }


def _filter_period(members: dict[str, ResultMember]) -> dict[str, FieldFilter]:
    return {
        "startedBefore": with_operator(members["startTime"], "$lte"),
        "startedAfter": with_operator(members["startTime"], "$gte"),
        "finishedBefore": with_operator(members["endTime"], "$lte"),
        "finishedAfter": with_operator(members["endTime"], "$gte"),
        "finished": only(f"{members['endTime'].sql} NOT NULL"),
    }


RUNNING: Final = Listing(
    "running process instance",
    "instances i",
    _RUNS,
    "i.started_at, i.key",
    {
        "id": _ID,
        "definitionId": _DEFINITION,
        "definitionKey": _PROCESS,
        "businessKey": _BUSINESS_KEY,
        "suspended": suspension_of("i.key"),
    },
    constants={"links": (), "caseInstanceId": None, "ended": False, "tenantId": None},
    filters={
        "businessKey": equal(_BUSINESS_KEY),
        "businessKeyLike": like(_BUSINESS_KEY),
        "superProcessInstance": equal(_PARENT),
        "subProcessInstance": _HAS_CALLED,
        "activityIdIn": _IS_AT,
        "withIncident": only_with(OPEN_INCIDENTS),
        "incidentId": inside(OPEN_INCIDENTS, equal(column("n.key", ID))),
        "incidentMessage": inside(OPEN_INCIDENTS, equal(column("n.message"))),
        "incidentMessageLike": inside(OPEN_INCIDENTS, like(column("n.message"))),
        **_FILTERS,
    },
    sorts=sort_by("definitionId", "definitionKey", "businessKey", instanceId="id"),
)

_STATES: Final = {
    **RUNNING_STATES,
    "COMPLETED": "likelihood(i.state = 'completed', 0.1)",
    "EXTERNALLY_TERMINATED": "likelihood(i.state = 'canceled', 0.1)",
}
_HISTORIC_MEMBERS: Final = {
    "id": _ID,
    "businessKey": _BUSINESS_KEY,
    "processDefinitionId": _DEFINITION,
    "processDefinitionKey": _PROCESS,
    "processDefinitionName": INSTANCES.members["processDefinitionName"],
    "processDefinitionVersion": INSTANCES.members["processDefinitionVersion"],
    "rootProcessInstanceId": _ROOT,
    "superProcessInstanceId": _PARENT,
    "startActivityId": column(
        """(SELECT s.element_id FROM elements e CROSS JOIN steps s ON s.id = e.step
        WHERE e.instance = i.key AND e.key != i.key AND NOT i.is_partial ORDER BY e.key LIMIT 1)"""
    ),
    "state": choice(_STATES),
    **_describe_period("i.started_at", "i.ended_at"),
}


def _skip_running(instances: Listing, query: Json) -> Listing:
    if str(query.get("finished")).lower() != "true":
        return instances
    del query["finished"]
    return replace(instances, where="likelihood(i.state IN ('completed', 'canceled'), 0.2)")


_HISTORIC: Final = Listing(
    "process instance in the history",
    "instances i",
    INSTANCES.where,
    "i.started_at, i.key",
    _HISTORIC_MEMBERS,
    constants={
        **dict.fromkeys(("superCaseInstanceId", "caseInstanceId", "removalTime", "startUserId")),
        **dict.fromkeys(("deleteReason", "tenantId", "restartedProcessInstanceId")),
    },
    filters={
        "processInstanceId": equal(_ID),
        **filter_by({"processInstanceBusinessKey": _BUSINESS_KEY}),
        "processInstanceBusinessKeyLike": like(_BUSINESS_KEY),
        "processDefinitionName": equal(_HISTORIC_MEMBERS["processDefinitionName"]),
        "processDefinitionNameLike": like(_HISTORIC_MEMBERS["processDefinitionName"]),
        "superProcessInstanceId": equal(_PARENT),
        "subProcessInstanceId": _HAS_CALLED,
        "activeActivityIdIn": _IS_AT,
        "executedActivityIdIn": inside(_WITH_ELEMENT.format("e.ended_at NOT NULL AND {}"), _ACTIVITY_IN),
        "withIncidents": only_with(Related("i.key", _INCIDENTS, f"{_INCIDENTS} AND instance = i.key")),
        **_filter_period(_HISTORIC_MEMBERS),
        **_FILTERS,
        "unfinished": only(_RUNS),
        "completed": only(_STATES["COMPLETED"]),
        "externallyTerminated": only(_STATES["EXTERNALLY_TERMINATED"]),
    },
    sorts=sort_by(
        "businessKey",
        "startTime",
        "endTime",
        instanceId="id",
        duration="durationInMillis",
        definitionId="processDefinitionId",
        definitionKey="processDefinitionKey",
        definitionName="processDefinitionName",
        definitionVersion="processDefinitionVersion",
    ),
    narrow=_skip_running,
    indexed_times=("i.started_at", "i.ended_at"),
)

_PLACE: Final = locate("e.step", "e.instance", "e.key") | {
    "activityId": of_step("sd.element_id || iif(sd.type = 'MULTI_INSTANCE_BODY', '#multiInstanceBody', '')", "e.step")
}
_OF_TASK: Final = "(SELECT t.{} FROM user_tasks t WHERE t.instance = e.instance AND t.owner = e.key AND t.is_native)"
_KIND: Final = of_step("iif(sd.type = 'MULTI_INSTANCE_BODY', 'multiInstanceBody', s.kind)", "e.step")
# For these, Camunda 7's type is the name of the BPMN element. That of an event is only known from its file.
_PLAIN_TYPES: Final = ("Task", "task", "Gateway", "callActivity", "subProcess", "multiInstanceBody")
_ACTIVITY: Final = {
    "id": shown_as(column("e.key", ID, is_required=True), activity_instance_of("e.key")),
    "parentActivityInstanceId": column(activity_instance_of("e.parent"), ID),
    **_PLACE,
    "activityName": of_step("sd.name", "e.step"),
    "activityType": _KIND,
    "taskId": column(_OF_TASK.format("key"), ID),
    "assignee": column(_OF_TASK.format("assignee")),
    "calledProcessInstanceId": lookup("u.key", ID, "instances u", "u.caller", "e.key"),
    "rootProcessInstanceId": root_of("e.instance"),
    "canceled": flag(ELEMENT_STATES["TERMINATED"]),
    "completeScope": flag(f"{_KIND.sql} = 'endEvent' AND e.state = 'completed'"),
    **_describe_period("e.started_at", "coalesce(e.completed_at, e.ended_at)"),
}


def _has_type(given: object, values: Bindings) -> str:
    if not str(given).endswith(_PLAIN_TYPES):
        raise ValueError("the type of an activity or a gateway. Find an event by its activityId")
    return equal(_KIND)(given, values)


ACTIVITIES: Final = Listing(
    "activity instance in the history",
    "elements e",
    ELEMENTS.where,
    "e.key",
    _ACTIVITY,
    constants=dict.fromkeys(("calledCaseInstanceId", "tenantId", "removalTime")),
    filters={
        "activityInstanceId": equal(_ACTIVITY["id"]),
        **filter_by(_PLACE),
        "activityName": equal(_ACTIVITY["activityName"]),
        "activityType": _has_type,
        "taskAssignee": equal(_ACTIVITY["assignee"]),
        **_filter_period(_ACTIVITY),
        "unfinished": only(ELEMENT_STATES["ACTIVE"]),
        "canceled": only(ELEMENT_STATES["TERMINATED"]),
    },
    sorts=sort_by(
        "executionId",
        "activityId",
        "activityName",
        "startTime",
        "endTime",
        activityInstanceId="id",
        occurrence="id",
        instanceId="processInstanceId",
        definitionId="processDefinitionId",
        duration="durationInMillis",
    ),
    finish=name_activity_types,
)

route = make_router()
add_lists(route, "/process-instance", RUNNING, "GET", "POST")
route.add("GET", "/process-instance/{id}", partial(get_item, RUNNING))
add_lists(route, "/history/process-instance", _HISTORIC, "GET", "POST")
route.add("GET", "/history/process-instance/{id}", partial(get_item, _HISTORIC))
add_lists(route, "/history/activity-instance", ACTIVITIES, "GET", "POST")
route.add("GET", "/history/activity-instance/{id}", partial(get_item, ACTIVITIES))
