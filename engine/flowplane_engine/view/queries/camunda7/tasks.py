"""Open user tasks."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.searches.task_states import OPEN_STATES
from flowplane_engine.view.history.tables.list_indexes import IS_ON_OPEN_LIST
from flowplane_engine.view.queries.camunda7.alternatives import of_alternatives
from flowplane_engine.view.queries.camunda7.filters import (
    ALL,
    COMMON,
    EXACT_CASE,
    among,
    by_suspension,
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
    suspension_of,
)
from flowplane_engine.view.queries.camunda7.models import describe_tasks
from flowplane_engine.view.queries.camunda7.task_variables import VARIABLE_OPTIONS, add_variables
from flowplane_engine.view.queries.searches.operators import NUMBER, FieldFilter, Related
from flowplane_engine.view.queries.searches.places import of_step
from flowplane_engine.view.queries.searches.resource import ResultMember, column
from flowplane_engine.view.queries.searches.user_tasks import FORM_KEY, USER_TASKS
from flowplane_engine.view.queries.searches.variables import in_variables

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.queries.request import ViewRequest

_PLACE: Final = locate("t.step", "t.instance", "t.owner")
_BUSINESS_KEY: Final = business_key_of("t.instance")
_LISTED: Final = "EXISTS (SELECT 1 FROM task_lists o WHERE o.task = t.key AND o.kind {} AND {{}})"
_IN_GROUP: Final = _LISTED.format("= 'candidateGroup'")
_FOR_USER: Final = _LISTED.format("= 'candidateUser'")
_NAME: Final = column("o.name")
_OPEN_LISTS: Final = "SELECT o.task FROM task_lists o WHERE o.kind {} AND o.state IN {} AND {{}}"
# By its name, SQLite would look through the lists of all tasks.
_OWN_LISTS: Final = "SELECT 1 FROM (SELECT +name AS name FROM task_lists WHERE task = t.key AND +kind {}) o WHERE {{}}"
# An index finds the few tasks that match a filter whose name begins like this.
_RARE: Final = ("taskId", "processInstance", "executionId", "activityInstanceId", "processVariables", "taskVariables")


def _on_lists(kinds: str) -> Related:
    return Related("t.key", _OPEN_LISTS.format(kinds, tuple(sorted(OPEN_STATES))), _OWN_LISTS.format(kinds))


_GROUPS: Final = _on_lists("= 'candidateGroup'")
_BY_CANDIDATE: Final = {
    "candidateGroup": inside(_GROUPS, equal(_NAME)),
    "candidateGroups": inside(_GROUPS, not_empty(among(_NAME))),
    "candidateGroupLike": inside(_GROUPS, like(_NAME)),
    "candidateUser": inside(_on_lists("= 'candidateUser'"), equal(_NAME)),
}
_ASSIGNEES: Final = _on_lists("= 'assignee'")
# Among alternatives, SQLite looks up a few tasks only if each alternative gives it their keys.
_BY_LISTED_ASSIGNEE: Final = {
    "assignee": inside(_ASSIGNEES, equal(_NAME)),
    "assigneeIn": inside(_ASSIGNEES, among(_NAME)),
}
_BY_ANY_CANDIDATE: Final = {
    "withCandidateGroups": only(_IN_GROUP.format("1")),
    "withoutCandidateGroups": only(f"NOT {_IN_GROUP.format('1')}"),
    "withCandidateUsers": only(_FOR_USER.format("1")),
    "withoutCandidateUsers": only(f"NOT {_FOR_USER.format('1')}"),
}
# A task that was migrated to a Camunda 8 model has kept its form, whichever one its element links.
_FORM_ID: Final = f"coalesce((SELECT id FROM forms WHERE key = {FORM_KEY}), t.form_id)"
# An imported process and its later versions count a form's versions as the source did.
_FORM: Final = f"""CASE WHEN {_FORM_ID} != '' THEN json_object('key', {_FORM_ID}, 'version', coalesce(
    (SELECT source_version FROM imported_forms WHERE key = t.form_key
        AND EXISTS (SELECT 1 FROM imported_models WHERE key = (SELECT definition FROM steps WHERE id = t.step))),
    (SELECT version FROM resources WHERE key = t.form_key))) END"""
_TASK: Final = {
    "id": column("t.key", ID, is_required=True),
    "name": USER_TASKS.members["name"],
    "description": column("(SELECT description FROM task_names WHERE key = t.key)"),
    "assignee": column("t.assignee", share=0.05),
    "created": column("t.created", DATE, is_required=True),
    "due": column("t.due", DATE),
    "followUp": column("t.follow_up", DATE),
    "priority": column("t.priority", NUMBER, is_required=True),
    **pick(_PLACE, "executionId", "processDefinitionId", "processInstanceId"),
    "taskDefinitionKey": _PLACE["activityId"],
    "formKey": column("t.external_form"),
    "suspended": suspension_of("t.instance"),
    "camundaFormRef": ResultMember(_FORM, msgspec.json.decode),
}


def _prepare(query: Json) -> None:
    """A search by candidates finds the tasks that they can claim, unless it asks for the others too."""
    for name in VARIABLE_OPTIONS:
        query.pop(name, None)
    flags = [read_option(query.get(name, False), name) for name in _BY_ANY_CANDIDATE]
    is_by_candidate = any(flags) or not query.keys().isdisjoint(_BY_CANDIDATE)
    includes_assigned = read_option(query.get("includeAssignedTasks", False), "includeAssignedTasks")
    if is_by_candidate and not includes_assigned:
        query["unassigned"] = True
    if includes_assigned and not is_by_candidate and query.get("orQueries"):
        raise Refused("includeAssignedTasks does not reach into orQueries. Put it beside the filter by candidates.")


def _choose_alternatives(group: Json) -> dict[str, FieldFilter]:
    """Return the filters for a group of `orQueries`. There, each filter by candidates excludes the assigned tasks."""
    filters = {name: test for name, test in TASKS.filters.items() if name not in (*_BY_ANY_CANDIDATE, "orQueries")}
    filters |= _BY_LISTED_ASSIGNEE
    if not read_option(group.pop("includeAssignedTasks", False), "includeAssignedTasks"):
        filters |= {name: inside("t.assignee IS NULL AND ({})", test) for name, test in _BY_CANDIDATE.items()}
    elif group.keys().isdisjoint(_BY_CANDIDATE):
        raise Refused("In orQueries, includeAssignedTasks needs a filter by candidates in its own group.")
    # Camunda 7 has one setting for both.
    if read_option(group.get("suspended", False), "suspended"):
        group.pop("active", None)
    return filters


def _finish(request: ViewRequest, tasks: list[Json]) -> None:
    describe_tasks(request, tasks)
    add_variables(request, tasks)


def _read_one_list(tasks: Listing, query: Json) -> Listing:
    """Read a candidate's own list, which is in the order of creation, however many other tasks there are."""
    kinds = [kind for kind in ("candidateUser", "candidateGroup") if kind in query]
    if not kinds or any(name.startswith(_RARE) for name in query):
        return tasks
    return replace(
        tasks,
        source="task_lists l CROSS JOIN user_tasks t ON t.key = l.task",
        where=f"{tasks.where} AND l.kind = '{kinds[0]}' AND {IS_ON_OPEN_LIST.format('l.')}",
        order="l.created, l.task",
        members={**tasks.members, "created": column("l.created", DATE, is_required=True)},
        filters={**tasks.filters, kinds[0]: equal(column("l.name"))},
    )


TASKS: Final = Listing(
    "open task",
    "user_tasks t",
    "t.ended IS NULL AND t.is_native",
    "t.created, t.key",
    _TASK,
    constants={
        **dict.fromkeys(("owner", "lastUpdated", "delegationState", "parentTaskId", "tenantId")),
        **dict.fromkeys(("caseExecutionId", "caseDefinitionId", "caseInstanceId")),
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
        "unassigned": only("likelihood(t.assignee IS NULL, 0.5)"),
        **_BY_CANDIDATE,
        **_BY_ANY_CANDIDATE,
        "includeAssignedTasks": ALL,
        "involvedUser": inside(_on_lists("IN ('assignee', 'candidateUser')"), equal(_NAME)),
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
        "taskVariables": of_variables(in_variables("t.instance", "t.owner")),
        "orQueries": of_alternatives(_choose_alternatives),
        **EXACT_CASE,
        **COMMON,
        **by_suspension("t.instance"),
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
    options=VARIABLE_OPTIONS,
    prepare=_prepare,
    narrow=_read_one_list,
    finish=_finish,
)

route = make_router(Scope.WORK_USER_TASKS)
add_lists(route, "/task", TASKS, "GET", "POST")
route.add("GET", "/task/{id}", partial(get_item, TASKS))
