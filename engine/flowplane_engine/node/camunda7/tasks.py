"""The commands of a task list, and the forms of its tasks."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.state.formats import INBOX_FORMAT
from flowplane_engine.languages.bpmn.assignments import MAX_PRIORITY
from flowplane_engine.node.camunda7.deployed_files import download_form, name_form_file
from flowplane_engine.node.camunda7.former_ids import find_definition_key
from flowplane_engine.node.camunda7.request import Body, Camunda7Request, Variables, make_router
from flowplane_engine.node.gateway.calls.user_tasks import change_user_task, get_user_task, get_user_task_form
from flowplane_engine.node.gateway.camunda7.commands import ChangeCandidate, CompleteTask, ReadVariables, UpdateTask
from flowplane_engine.node.gateway.own_protocol import Found, Lookup, UserTaskChange
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.protocol.camunda7.names import read_date
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS, FIRST_TASK_UPDATES
from flowplane_engine.support.reply_chains import follow_outcome

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.protocol.types import Json
    from flowplane_engine.support.replies import Reply

_READERS: Final = (Scope.READ_INSTANCES, Scope.WORK_USER_TASKS)

route = make_router(Scope.WORK_USER_TASKS)


class _UserBody(Body):
    unfollowed = ()

    user_id: str = ""


class _CompletionBody(Body):
    unfollowed = ()

    variables: Variables = {}
    with_variables_in_return: bool = False


class _TaskBody(Body):
    """A whole task. As in Camunda 7, a member that is missing loses its value."""

    unfollowed = ("owner", "delegationState", "parentTaskId", "caseInstanceId")

    name: str = ""
    description: str = ""
    assignee: str = ""
    priority: int = 0
    due: str = ""
    follow_up: str = ""
    tenant_id: str = ""


class _LinkBody(Body):
    unfollowed = ()

    type: str = ""
    user_id: str | None = None
    group_id: str | None = None


@route("PUT", "/task/{id}", since=FIRST_TASK_UPDATES)
def _update(request: Camunda7Request) -> Reply[bytes]:
    request.cluster.check_release(INBOX_FORMAT)
    body = request.read(_TaskBody)
    if not 0 <= body.priority <= MAX_PRIORITY:
        raise Refused(f"In this engine, a task's priority is from 0 to {MAX_PRIORITY}. Nothing was changed.")
    attributes = {
        "name": body.name,
        "description": body.description,
        "assignee": body.assignee,
        "priority": str(body.priority),
        "dueDate": _read_optional_date("due", body.due),
        "followUpDate": _read_optional_date("followUp", body.follow_up),
    }
    return request.cluster.run(request.key, UpdateTask(attributes, body.tenant_id))


def _read_optional_date(name: str, text: str) -> str:
    try:
        return text and read_date(text)
    except ValueError as expected:
        raise Refused(f"A task's {name} must be {expected}.") from None


@route("POST", "/task/{id}/identity-links", since=FIRST_TASK_UPDATES)
def _add_identity_link(request: Camunda7Request, *, is_added: bool = True) -> Reply[bytes]:
    request.cluster.check_release(INBOX_FORMAT)
    link = request.read(_LinkBody)
    if (link.user_id is None) == (link.group_id is None):
        raise Refused("An identity link needs either a userId or a groupId.")
    name = link.user_id or link.group_id or ""
    if not name or name != name.strip():
        raise Refused("The id of a user or a group cannot be empty, or have spaces around it.")
    if link.type == "candidate":
        attribute = "candidateUsers" if link.user_id else "candidateGroups"
        return request.cluster.run(request.key, ChangeCandidate(attribute, name, is_added))
    if link.type == "assignee" and link.user_id:
        # Camunda 7 removes the assignee, whichever user the link names.
        return request.cluster.run(request.key, UpdateTask({"assignee": name if is_added else ""}, ""))
    raise Refused("In this engine, an identity link has the type candidate, or for a user the type assignee.")


@route("POST", "/task/{id}/identity-links/delete", since=FIRST_TASK_UPDATES)
def _delete_identity_link(request: Camunda7Request) -> Reply[bytes]:
    return _add_identity_link(request, is_added=False)


@route("POST", "/task/{id}/claim")
def _claim(request: Camunda7Request) -> Reply[None]:
    user = request.read(_UserBody).user_id
    change = UserTaskChange(request.key, {"assignee": user}, only_if_unassigned=bool(user))
    return follow_outcome(request.call(change_user_task, change), partial(_finish_claim, request, user))


def _finish_claim(request: Camunda7Request, user: str, read: Callable[[], object]) -> Reply[None] | None:
    try:
        read()
    except Refused as error:
        if error.rpc_status is not RpcStatus.FAILED_PRECONDITION or not user:
            raise
        return request.call(get_user_task, Lookup(request.key)).convert(partial(_refuse_claim, error, user))
    return None


def _refuse_claim(error: Refused, user: str, task: Found) -> None:
    """A listener's denial has the same status. Task lists recognize a lost race by Camunda 7's status and type."""
    if msgspec.json.decode(task.content)["assignee"] in (None, user):
        raise error
    raise Refused(error.detail, HTTPStatus.INTERNAL_SERVER_ERROR, "TaskAlreadyClaimedException")


@route("POST", "/task/{id}/unclaim")
def _unclaim(request: Camunda7Request) -> Reply[None]:
    return request.call_for_no_content(change_user_task, UserTaskChange(request.key, {"assignee": ""}))


@route("POST", "/task/{id}/assignee")
def _assign(request: Camunda7Request) -> Reply[None]:
    user = request.read(_UserBody).user_id
    return request.call_for_no_content(change_user_task, UserTaskChange(request.key, {"assignee": user}))


@route("POST", "/task/{id}/complete")
def _complete(request: Camunda7Request, *, is_from_form: bool = False) -> Awaitable[bytes]:
    body = request.read(_CompletionBody)
    completion = CompleteTask(body.with_variables_in_return, is_from_form)
    return request.run_with_stored(partial(request.cluster.run, request.key, completion), body.variables)


@route("POST", "/task/{id}/submit-form")
def _submit_form(request: Camunda7Request) -> Awaitable[bytes]:
    return _complete(request, is_from_form=True)


@route("GET", "/task/{id}/identity-links", scopes=_READERS, parameters=("type",), since=FIRST_APPLICATIONS)
def _list_identity_links(request: Camunda7Request) -> Reply[bytes]:
    describe = partial(_describe_identity_links, request.parameters.get("type"))
    return request.call(get_user_task, Lookup(request.key)).convert(describe)


def _describe_identity_links(wanted_type: str | None, found: Found) -> bytes:
    task = msgspec.json.decode(found.content)
    links = [{"userId": user, "groupId": None, "type": "candidate"} for user in task["candidateUsers"]]
    links += [{"userId": None, "groupId": group, "type": "candidate"} for group in task["candidateGroups"]]
    if task["assignee"]:
        links.append({"userId": task["assignee"], "groupId": None, "type": "assignee"})
    return msgspec.json.encode([link for link in links if wanted_type in (None, link["type"])])


@route("GET", "/task/{id}/form", scopes=_READERS)
async def _get_form(request: Camunda7Request) -> Json:
    task = await request.cluster.read_view("GET /task/{id}", request.names[0])
    return {"key": task["formKey"], "camundaFormRef": task["camundaFormRef"], "contextPath": None}


@route("GET", "/task/{id}/deployed-form", scopes=_READERS, is_transfer=True)
async def _get_deployed_form(request: Camunda7Request) -> bytes | HttpResponse:
    found: Found = await request.call(get_user_task_form, Lookup(request.key))
    if not found.content:
        task = await request.cluster.read_view("GET /task/{id}", request.names[0])
        if name_form_file(task["formKey"] or ""):
            version = await find_definition_key(request.cluster, task["processDefinitionId"])
            return await download_form(request.cluster, version, task["formKey"])
        raise Refused(f"The task {request.key} refers to no deployed form.", HTTPStatus.NOT_FOUND)
    return str(msgspec.json.decode(found.content)["schema"]).encode()


@route("GET", "/task/{id}/form-variables", scopes=_READERS, parameters=("variableNames", "deserializeValues"))
def _get_form_variables(request: Camunda7Request) -> Reply[bytes]:
    names = tuple(filter(None, request.parameters.get("variableNames", "").split(",")))
    deserializes = request.read_flag("deserializeValues", default=True)
    command = ReadVariables(of_task=True, is_local=False, deserializes=deserializes, names=names, of_form=True)
    return request.cluster.run(request.key, command)
