"""The routes that change a task. Its partition decides each of them, however far the view lags."""

import asyncio
from datetime import datetime
from typing import Annotated, TypedDict

import msgspec
from msgspec import UNSET, UnsetType

from flowplane_engine.core.commands.task_work import TaskAction, TaskWork
from flowplane_engine.languages.bpmn.assignments import MAX_PRIORITY
from flowplane_engine.languages.forms.rules import check_submission
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_TASKS, Router, Spread
from flowplane_engine.protocol.task_callers import read_caller
from flowplane_engine.protocol.task_forms import TaskContent
from flowplane_engine.protocol.types import Input, about
from flowplane_engine.protocol.variables import FormData, ValidateForm, VariablesInput, read_variables_input
from flowplane_engine.support.times import to_ms
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.interventions import record_intervention
from flowplane_engine.view.queries.request import ViewRequest, refusing_invalid
from flowplane_engine.view.tasks.comments import CommentText, commenting

route = Router[ViewRequest](FIRST_TASKS, spread=Spread.BY_KEY)


class TaskRelease(Input, kw_only=True):
    """Takes a task from its assignee."""

    expected_assignee: (
        Annotated[str, about("Returns 409 if the task has another one by now. Empty for none.", blank=True)] | None
    ) = None


class TaskAssignment(TaskRelease, kw_only=True):
    """Who gets a task."""

    assignee: Annotated[str, msgspec.Meta(max_length=254), about("A member's verified e-mail address.")]
    comment: Annotated[CommentText, about("For the new assignee.", blank=True, since="1.9.0")] = ""


class CandidateReplacement(Input, kw_only=True):
    """Replaces one of a task's candidate users, if the task has that one."""

    user: Annotated[str, msgspec.Meta(max_length=254), about("The candidate to replace, as the task names them.")]
    successor: Annotated[str, msgspec.Meta(max_length=254), about("Empty only removes the user.", blank=True)] = ""


class TaskUpdate(Input, kw_only=True):
    """What is left out stays as it is."""

    due_at: Annotated[datetime, about("Null removes it.", nullable=True)] | UnsetType | None = UNSET
    follow_up_at: (
        Annotated[datetime, about("Postpones the task. Null ends that.", nullable=True, since="1.9.0")]
        | UnsetType
        | None
    ) = UNSET
    priority: (
        Annotated[
            int,
            msgspec.Meta(ge=0, le=MAX_PRIORITY),
            about("From 0 to 100. Lists show the tasks with higher numbers first."),
        ]
        | UnsetType
    ) = UNSET
    replace_candidate: Annotated[CandidateReplacement, about("Needs `tasks:manage`.", since="1.9.0")] | None = None


class TaskCompletion(Input, kw_only=True):
    """A task's result."""

    variables: VariablesInput = msgspec.Raw(b"{}")
    form_data: FormData = ""
    validate_form: ValidateForm = False


class ChangedTask(TypedDict):
    """The change is on disk."""

    key: Annotated[str, about("The user task's key, by which routes name it.")]


async def read_open_task(request: ViewRequest, action: TaskAction = TaskAction.READ) -> TaskContent:
    """Return the form and variables of the task in the path, if it is open and the caller may do this."""
    work = TaskWork(read_caller(request), action)
    content = await request.view.node.fetch(commands.read_task(request.key, work))
    return msgspec.msgpack.decode(content, type=TaskContent)


@route("POST", "tasks/{task_key}/claim", scopes=(Scope.WORK_TASKS,), audit_name=None)
async def claim_task(request: ViewRequest) -> ChangedTask:
    """Claim an unassigned task.

    Of two members who claim it at once, one gets 409.
    """
    if not (caller := read_caller(request)).address:
        raise Refused("Only a member with a verified e-mail address can claim a task. Assign it to one instead.")
    return await _send(request, TaskWork(caller, TaskAction.CLAIM))


@route("POST", "tasks/{task_key}/release", scopes=(Scope.WORK_TASKS,), audit_name=None)
async def release_task(request: ViewRequest, body: TaskRelease) -> ChangedTask:
    """Give a task back to its candidates."""
    return await _change(request, {"assignee": ""}, body.expected_assignee)


@route("POST", "tasks/{task_key}/assignment", scopes=(Scope.WORK_TASKS,), audit_name=None)
async def assign_task(request: ViewRequest, body: TaskAssignment) -> ChangedTask:
    """Hand a task over."""
    if not body.assignee.strip():
        raise Refused("The assignee is empty. To unassign a task, release it.")
    with commenting(request, request.key, body.comment):
        return await _change(request, {"assignee": body.assignee.strip()}, body.expected_assignee)


@route("PATCH", "tasks/{task_key}", scopes=(Scope.WORK_TASKS,), audit_name=None)
async def change_task(request: ViewRequest, body: TaskUpdate) -> ChangedTask:
    """Change a task's dates, priority or candidate users."""
    if body.priority is UNSET:
        changes = {}
    else:
        changes = {"priority": str(body.priority)}
    if body.due_at is not UNSET:
        changes["dueDate"] = write_date(body.due_at, "due date")
    if body.follow_up_at is not UNSET:
        changes["followUpDate"] = write_date(body.follow_up_at, "follow-up date")
    if replacement := body.replace_candidate:
        request.require(Scope.MANAGE_TASKS)
        names = replacement.user, replacement.successor.strip()
        return await _send(
            request, TaskWork(read_caller(request), TaskAction.CHANGE, changes, replaced_candidate=names)
        )
    if not changes:
        raise Refused("Give due_at, follow_up_at or priority.")
    return await _change(request, changes)


@route("POST", "tasks/{task_key}/completion", scopes=(Scope.WORK_TASKS,), audit_name=None)
async def complete_task(request: ViewRequest, body: TaskCompletion) -> ChangedTask:
    """Complete a task.

    A member claims an unassigned one with this, and gets 409 for another person's. Without `workflows:write`, or with
    `validate_form`, `variables` count as `form_data`.
    """
    caller = read_caller(request)
    variables = read_variables_input(body.variables)
    if body.form_data and variables != b"{}":
        raise Refused("Give either variables or the form's data, but not both.")
    is_from_form = bool(body.form_data) or body.validate_form or not request.may(Scope.WRITE)
    work = TaskWork(caller, TaskAction.COMPLETE, {}, body.form_data.encode() or variables, is_from_form=is_from_form)
    if body.validate_form:
        await _check_form(request, work.variables)
    # A command of its own, because the task's listeners may deny it. Invalid variables refuse it too.
    if caller.address:
        claim = msgspec.structs.replace(work, action=TaskAction.CLAIM)
        await request.view.node.fetch(commands.work_on_task(request.key, claim))
    return await _send(request, work)


def write_date(moment: datetime | None, noun: str) -> str:
    """Return a date as a task's attribute. Raises `Refused`."""
    # A browser sends a typed "27" as the year 0027, which the lists would show as 1970.
    if moment and to_ms(moment) < 0:
        raise Refused(f"The {noun} is before 1970. Enter all four digits of its year.")
    return moment.isoformat() if moment else ""


async def _check_form(request: ViewRequest, submission: bytes) -> None:
    """The view checks, so that a form's expressions and patterns cannot hold up the task's partition."""
    task = await read_open_task(request)
    if task.form.schema:
        with refusing_invalid():
            await asyncio.to_thread(check_submission, task.form.schema, task.variables, submission, request.now)


async def _change(request: ViewRequest, changes: dict[str, str], expected: str | None = None) -> ChangedTask:
    return await _send(request, TaskWork(read_caller(request), TaskAction.CHANGE, changes, expected_assignee=expected))


async def _send(request: ViewRequest, work: TaskWork) -> ChangedTask:
    await send_work(request, request.key, work)
    return {"key": str(request.key)}


async def send_work(request: ViewRequest, key: int, work: TaskWork) -> None:
    """Have a task's partition do the work, and note who has asked for it. Raises `Refused`."""
    await request.view.node.fetch(commands.work_on_task(key, work))
    kind = f"{work.action}_task"
    if work.action is TaskAction.CHANGE:
        kind = {None: "update_task", "": "unassign_task"}.get(work.changes.get("assignee"), "assign_task")
    if place := request.database.execute("SELECT instance, owner FROM user_tasks WHERE key = ?", (key,)).fetchone():
        record_intervention(request, kind, *place)
