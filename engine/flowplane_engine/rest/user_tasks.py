"""The routes of a task list."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.bpmn.assignments import write_attributes
from flowplane_engine.gateway.arguments import invalid_argument
from flowplane_engine.gateway.own_protocol import PartitionSearch, UserTaskChange, VariableSearch, VariablesFor
from flowplane_engine.gateway.user_task_rows import TASK_COLUMNS, TASK_FILTERS, VARIABLE_COLUMNS, VARIABLE_FILTERS
from flowplane_engine.rest.bodies import Body, BodyWithVariables, Int32, Part
from flowplane_engine.rest.deployments import look_up
from flowplane_engine.rest.searches import describe_page, read_search

if TYPE_CHECKING:
    from flowplane_engine.rest.request import RestRequest, RestRoutes


# An `action` is a word for task listeners.
class _AssignmentBody(Body):
    assignee: str
    allow_override: bool = True
    action: str = ""


class _TaskResultBody(BodyWithVariables):
    action: str = ""


class _TaskChanges(Part):
    """What is null stays as it is. An empty string or list removes a value."""

    due_date: str | None = None
    follow_up_date: str | None = None
    candidate_users: list[str] | None = None
    candidate_groups: list[str] | None = None
    priority: Int32 | None = None


class _TaskChangeBody(Body):
    changeset: _TaskChanges = msgspec.field(default_factory=_TaskChanges)
    action: str = ""


async def _search(request: RestRequest) -> dict[str, Any]:
    search = read_search(request, TASK_FILTERS, TASK_COLUMNS)
    partitions = request.topology.layout.partition_ids
    calls = [request.call("SearchUserTasks", PartitionSearch(partition, search)) for partition in partitions]
    return describe_page(await asyncio.gather(*calls), search)


async def _search_variables(request: RestRequest) -> dict[str, Any]:
    search = read_search(request, VARIABLE_FILTERS, VARIABLE_COLUMNS)
    return describe_page([await request.call("SearchUserTaskVariables", VariableSearch(request.key, search))], search)


async def _assign(request: RestRequest) -> None:
    body = request.read(_AssignmentBody)
    if not body.assignee.strip():
        raise invalid_argument("The assignee is empty. To unassign a task, delete its assignee.")
    change = UserTaskChange(request.key, {"assignee": body.assignee}, not body.allow_override, body.action)
    await request.call("ChangeUserTask", change)


async def _unassign(request: RestRequest) -> None:
    await request.call("ChangeUserTask", UserTaskChange(request.key, {"assignee": ""}))


async def _change(request: RestRequest) -> None:
    body = request.read(_TaskChangeBody)
    changes = write_attributes(msgspec.to_builtins(body.changeset))
    await request.call("ChangeUserTask", UserTaskChange(request.key, changes, action=body.action))


async def _complete(request: RestRequest) -> None:
    body = request.read(_TaskResultBody)
    await request.call("CompleteUserTask", VariablesFor(request.key, body.document, body.action))


ROUTES: Final[RestRoutes] = {
    "POST /user-tasks/search": _search,
    "GET /user-tasks/{key}": look_up("GetUserTask"),
    "GET /user-tasks/{key}/form": look_up("GetUserTaskForm"),
    "POST /user-tasks/{key}/variables/search": _search_variables,
    "POST /user-tasks/{key}/effective-variables/search": _search_variables,
    "POST /user-tasks/{key}/assignment": _assign,
    "DELETE /user-tasks/{key}/assignee": _unassign,
    "PATCH /user-tasks/{key}": _change,
    # The REST client of @camunda8/sdk uses this path.
    "PATCH /user-tasks/{key}/update": _change,
    "POST /user-tasks/{key}/completion": _complete,
}
