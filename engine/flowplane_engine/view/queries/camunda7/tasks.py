"""Open user tasks."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.view.queries.camunda7.filters import (
    ALL,
    COMMON,
    EXACT_CASE,
    among,
    equal,
    inside,
    like,
    not_empty,
    of_variables,
    only,
    with_operator,
)
from flowplane_engine.view.queries.camunda7.listing import Listing, add_lists, get_item, make_router, read_option
from flowplane_engine.view.queries.camunda7.members import (
    DATE,
    ID,
    business_key_of,
    filter_by,
    in_process_variables,
    locate,
    pick,
    sort_by,
)
from flowplane_engine.view.queries.camunda7.models import describe_tasks
from flowplane_engine.view.queries.searches.operators import NUMBER
from flowplane_engine.view.queries.searches.places import of_step
from flowplane_engine.view.queries.searches.resource import column
from flowplane_engine.view.queries.searches.user_tasks import USER_TASKS

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json

_PLACE: Final = locate("t.step", "t.instance", "t.owner")
_BUSINESS_KEY: Final = business_key_of("t.instance")
_LISTED: Final = "EXISTS (SELECT 1 FROM task_lists o WHERE o.task = t.key AND o.kind {} AND {{}})"
_IN_GROUP: Final = _LISTED.format("= 'candidateGroup'")
_FOR_USER: Final = _LISTED.format("= 'candidateUser'")
_NAME: Final = column("+o.name")
_BY_CANDIDATE: Final = {
    "candidateGroup": inside(_IN_GROUP, equal(_NAME)),
    "candidateGroups": inside(_IN_GROUP, not_empty(among(_NAME))),
    "candidateGroupLike": inside(_IN_GROUP, like(_NAME)),
    "candidateUser": inside(_FOR_USER, equal(_NAME)),
}
_BY_ANY_CANDIDATE: Final = {
    "withCandidateGroups": only(_IN_GROUP.format("1")),
    "withoutCandidateGroups": only(f"NOT {_IN_GROUP.format('1')}"),
    "withCandidateUsers": only(_FOR_USER.format("1")),
    "withoutCandidateUsers": only(f"NOT {_FOR_USER.format('1')}"),
}
_TASK: Final = {
    "id": column("t.key", ID),
    "name": USER_TASKS.members["name"],
    "description": column("(SELECT description FROM task_names WHERE key = t.key)"),
    "assignee": column("t.assignee"),
    "created": column("t.created", DATE),
    "due": column("t.due", DATE),
    "followUp": column("t.follow_up", DATE),
    "priority": column("t.priority", NUMBER),
    **pick(_PLACE, "executionId", "processDefinitionId", "processInstanceId"),
    "taskDefinitionKey": _PLACE["activityId"],
    "formKey": column("t.external_form"),
    "camundaFormRef": column("nullif(t.form_id, '')"),
}


def _exclude_assigned(query: Json) -> None:
    """A search by candidates finds the tasks that they can claim, unless it asks for the others too."""
    flags = [read_option(query.get(name, False), name) for name in _BY_ANY_CANDIDATE]
    is_by_candidate = any(flags) or not query.keys().isdisjoint(_BY_CANDIDATE)
    if is_by_candidate and not read_option(query.get("includeAssignedTasks", False), "includeAssignedTasks"):
        query["unassigned"] = True


_TASKS: Final = Listing(
    "open task",
    "user_tasks t",
    "t.ended IS NULL AND t.is_native",
    "t.created, t.key",
    _TASK,
    constants={
        **dict.fromkeys(("owner", "lastUpdated", "delegationState", "parentTaskId", "tenantId")),
        **dict.fromkeys(("caseExecutionId", "caseDefinitionId", "caseInstanceId")),
        "suspended": False,
        "taskState": "Created",
    },
    filters={
        **filter_by({"taskId": _TASK["id"], "processInstanceBusinessKey": _BUSINESS_KEY}),
        **filter_by(pick(_PLACE, "processInstanceId", "processDefinitionId", "processDefinitionKey", "executionId")),
        **filter_by(pick(_TASK, "assignee", "taskDefinitionKey")),
        "processInstanceBusinessKeyLike": like(_BUSINESS_KEY),
        "processDefinitionName": equal(of_step("dd.name", "t.step")),
        "activityInstanceIdIn": among(_PLACE["executionId"]),
        "taskDefinitionKeyLike": like(_TASK["taskDefinitionKey"]),
        "name": equal(_TASK["name"]),
        "nameLike": like(_TASK["name"]),
        "assigneeLike": like(_TASK["assignee"]),
        "assigned": only("t.assignee NOT NULL"),
        "unassigned": only("t.assignee IS NULL"),
        **_BY_CANDIDATE,
        **_BY_ANY_CANDIDATE,
        "includeAssignedTasks": ALL,
        "involvedUser": inside(_LISTED.format("IN ('assignee', 'candidateUser')"), equal(_NAME)),
        "priority": equal(_TASK["priority"]),
        "minPriority": with_operator(_TASK["priority"], "$gte"),
        "maxPriority": with_operator(_TASK["priority"], "$lte"),
        "dueDate": equal(_TASK["due"]),
        "dueAfter": with_operator(_TASK["due"], "$gt"),
        "dueBefore": with_operator(_TASK["due"], "$lt"),
        "withoutDueDate": only("t.due IS NULL"),
        "followUpDate": equal(_TASK["followUp"]),
        "followUpAfter": with_operator(_TASK["followUp"], "$gt"),
        "followUpBefore": with_operator(_TASK["followUp"], "$lt"),
        "followUpBeforeOrNotExistent": inside("t.follow_up IS NULL OR {}", with_operator(_TASK["followUp"], "$lt")),
        "createdOn": equal(_TASK["created"]),
        "createdAfter": with_operator(_TASK["created"], "$gt"),
        "createdBefore": with_operator(_TASK["created"], "$lt"),
        "processVariables": of_variables(in_process_variables("t.instance")),
        "taskVariables": of_variables("t.owner IN (SELECT v.scope FROM variables v WHERE {})"),
        **EXACT_CASE,
        **COMMON,
    },
    sorts=sort_by(
        "id",
        "name",
        "assignee",
        "created",
        "priority",
        "executionId",
        instanceId="processInstanceId",
        dueDate="due",
        followUpDate="followUp",
    ),
    prepare=_exclude_assigned,
    finish=describe_tasks,
)

route = make_router(Scope.WORK_USER_TASKS)
add_lists(route, "/task", _TASKS, "GET", "POST")
route.add("GET", "/task/{id}", partial(get_item, _TASKS))
