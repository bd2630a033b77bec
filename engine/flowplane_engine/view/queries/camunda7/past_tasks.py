"""The user tasks in the history, open or not."""

from __future__ import annotations

from typing import Final

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS
from flowplane_engine.view.queries.camunda7.filters import EXACT_CASE, among, equal, inside, like, only, with_operator
from flowplane_engine.view.queries.camunda7.listing import Listing, add_lists, make_router
from flowplane_engine.view.queries.camunda7.members import DATE, ID, activity_instance_of, pick, root_of, sort_by
from flowplane_engine.view.queries.camunda7.models import describe_tasks
from flowplane_engine.view.queries.camunda7.tasks import TASKS
from flowplane_engine.view.queries.searches.operators import NUMBER, FieldFilter, Related
from flowplane_engine.view.queries.searches.places import in_element, of_step
from flowplane_engine.view.queries.searches.resource import column

_OUTCOME: Final = "CASE t.state WHEN 'COMPLETED' THEN '{}' WHEN 'CANCELED' THEN '{}' ELSE {} END"
_EXECUTION: Final = in_element("t.owner", "t.instance", ID)
_RUNS: Final = "EXISTS (SELECT 1 FROM instances i WHERE i.key = t.instance AND +i.state = 'active')"
# The filters that mean the same as for open tasks: first those with the same names.
_SHARED_FILTERS: Final = (
    *("taskId", "taskDefinitionKey", "taskDefinitionKeyIn"),
    *("processInstanceId", "processDefinitionId", "processDefinitionKey", "processDefinitionName"),
    *("processInstanceBusinessKey", "processInstanceBusinessKeyIn", "processInstanceBusinessKeyLike"),
    *("assigned", "unassigned", "withCandidateGroups", "withoutCandidateGroups", "taskVariables", "processVariables"),
)
_RENAMED_FILTERS: Final = {
    "taskName": "name",
    "taskNameLike": "nameLike",
    "taskAssigneeLike": "assigneeLike",
    "taskPriority": "priority",
    "taskDueDate": "dueDate",
    "taskDueDateBefore": "dueBefore",
    "taskDueDateAfter": "dueAfter",
    "withoutTaskDueDate": "withoutDueDate",
    "taskFollowUpDate": "followUpDate",
    "taskFollowUpDateBefore": "followUpBefore",
    "taskFollowUpDateAfter": "followUpAfter",
}


def _is_on_list(kinds: str) -> FieldFilter:
    listed = f"SELECT o.task FROM task_lists o WHERE o.kind IN ({kinds}) AND {{}}"
    own = f"SELECT 1 FROM (SELECT +name AS name FROM task_lists WHERE task = t.key AND +kind IN ({kinds})) o WHERE {{}}"
    return inside(Related("t.key", listed, own), equal(column("o.name")))


_TASK: Final = {
    **pick(TASKS.members, "id", "name", "description", "assignee", "priority", "due", "followUp"),
    **pick(TASKS.members, "taskDefinitionKey", "executionId", "processInstanceId", "processDefinitionId"),
    "processDefinitionKey": of_step("s.process_id", "t.step"),
    "rootProcessInstanceId": root_of("t.instance"),
    "activityInstanceId": column(activity_instance_of("t.owner")),
    "startTime": TASKS.members["created"],
    "endTime": column("t.ended", DATE),
    "duration": column("CAST(round((julianday(t.ended) - julianday(t.created)) * 86400000) AS INT)", NUMBER),
    "deleteReason": column(_OUTCOME.format("completed", "deleted", "NULL")),
    "taskState": column(_OUTCOME.format("Completed", "Deleted", "'Created'")),
}
_HISTORIC: Final = Listing(
    "task in the history",
    "user_tasks t",
    "t.is_native",
    "t.key",
    _TASK,
    constants={
        **dict.fromkeys(("owner", "parentTaskId", "tenantId", "removalTime")),
        **dict.fromkeys(("caseDefinitionKey", "caseDefinitionId", "caseInstanceId", "caseExecutionId")),
    },
    filters={
        **{name: TASKS.filters[name] for name in _SHARED_FILTERS},
        **{name: TASKS.filters[of_open] for name, of_open in _RENAMED_FILTERS.items()},
        "executionId": equal(_EXECUTION),
        "activityInstanceIdIn": among(_EXECUTION),
        "rootProcessInstanceId": equal(_TASK["rootProcessInstanceId"]),
        "taskAssignee": _is_on_list("'assignee'"),
        "taskInvolvedUser": _is_on_list("'assignee', 'candidateUser'"),
        "taskHadCandidateUser": _is_on_list("'candidateUser'"),
        **dict.fromkeys(("taskHadCandidateGroup", "taskInvolvedGroup"), _is_on_list("'candidateGroup'")),
        "taskDeleteReason": equal(_TASK["deleteReason"]),
        "taskDeleteReasonLike": like(_TASK["deleteReason"]),
        "finished": only("t.ended NOT NULL"),
        "unfinished": only("t.ended IS NULL"),
        "processFinished": only(f"NOT {_RUNS}"),
        "processUnfinished": only(_RUNS),
        "startedBefore": with_operator(_TASK["startTime"], "$lte"),
        "startedAfter": with_operator(_TASK["startTime"], "$gte"),
        "finishedBefore": with_operator(_TASK["endTime"], "$lte"),
        "finishedAfter": with_operator(_TASK["endTime"], "$gte"),
        **EXACT_CASE,
    },
    sorts=sort_by(
        *("startTime", "endTime", "duration", "assignee", "priority", "deleteReason", "taskDefinitionKey"),
        *("executionId", "activityInstanceId", "processInstanceId", "processDefinitionId"),
        taskId="id",
        taskName="name",
        dueDate="due",
        followUpDate="followUp",
    ),
    finish=describe_tasks,
)

route = make_router(Scope.WORK_USER_TASKS, since=FIRST_APPLICATIONS)
add_lists(route, "/history/task", _HISTORIC, "GET", "POST")
