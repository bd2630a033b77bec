"""Hands over, releases or postpones many tasks. Each cell changes its own, and each task has its own outcome."""

import asyncio
from contextlib import suppress
from datetime import datetime
from http import HTTPStatus
from typing import Annotated, Final, TypedDict

import msgspec
from msgspec import UNSET, UnsetType

from flowplane_engine.core.commands.task_work import TaskAction, TaskWork
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_TASK_QUEUES, Router
from flowplane_engine.protocol.task_callers import read_caller
from flowplane_engine.protocol.types import Input, Key, about
from flowplane_engine.view.queries.merges import combine_lists
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.tasks.changes import TaskRelease, send_work, write_date
from flowplane_engine.view.tasks.comments import CommentText, commenting

# A task's listener may never answer, and the caller must still learn what has happened to the others.
_SECONDS: Final = 5.0
_AT_ONCE: Final = 25
_NOT_TRIED: Final = "The other tasks took all the time, so this one was left as it is. Try it again."
_UNCONFIRMED: Final = "The change is not confirmed yet, and may still take effect. Check this task."

route = Router[ViewRequest](FIRST_TASK_QUEUES, scopes=(Scope.WORK_TASKS,), audit_name=None)


class ChosenTask(TaskRelease, kw_only=True):
    """A task to change."""

    key: Annotated[Key, about("The user task's key, by which routes name it.")]


class TaskBulkChange(Input, kw_only=True):
    """Give either `assignee` or `follow_up_at`."""

    tasks: Annotated[
        list[ChosenTask],
        msgspec.Meta(min_length=1, max_length=200),
        about("Which tasks to change. A failure of one does not stop the others."),
    ]
    assignee: (
        Annotated[str, msgspec.Meta(max_length=254), about("A member's address. Null releases them.", nullable=True)]
        | UnsetType
        | None
    ) = UNSET
    follow_up_at: Annotated[datetime, about("Postpones them. Null ends that.", nullable=True)] | UnsetType | None = (
        UNSET
    )
    comment: Annotated[CommentText, about("For each task that is changed.", blank=True)] = ""


class TaskFailure(TypedDict):
    """Why a task's change was refused, or is not confirmed."""

    key: Annotated[str, about("The user task's key, by which routes name it.")]
    problem: Annotated[str, about("Why its change was refused or is not confirmed, for people.")]


class TaskBulkResult(TypedDict):
    """What has happened to the tasks."""

    count: Annotated[int, about("Of those that were changed.")]
    failures: Annotated[list[TaskFailure], about("The tasks whose change was refused or is not confirmed.")]


def _merge_results(_request: ViewRequest, parts: list[TaskBulkResult]) -> TaskBulkResult:
    failures = combine_lists((part["failures"] for part in parts), "key")
    return {"count": sum(part["count"] for part in parts), "failures": failures}


@route("POST", "task-changes", merge=_merge_results)
async def change_tasks(request: ViewRequest, body: TaskBulkChange) -> TaskBulkResult:
    """Hand over, release or postpone many tasks.

    A task that cannot be changed does not stop the others. Check `failures`.
    """
    changes = _read_changes(body)
    caller = read_caller(request)
    cells = request.view.cells
    tasks = {it.key: it for it in body.tasks if cells.find_cell(it.key) == cells.own}
    problems = dict.fromkeys(tasks, _NOT_TRIED)
    waiting = iter(tasks.values())

    async def change_waiting() -> None:
        for task in waiting:
            problems[task.key] = _UNCONFIRMED
            work = TaskWork(caller, TaskAction.CHANGE, changes, expected_assignee=task.expected_assignee)
            try:
                with commenting(request, task.key, body.comment):
                    await send_work(request, task.key, work)
                del problems[task.key]
            except Refused as refusal:
                if refusal.status < HTTPStatus.INTERNAL_SERVER_ERROR:
                    problems[task.key] = refusal.detail

    with suppress(TimeoutError):
        await asyncio.wait_for(asyncio.gather(*(change_waiting() for _ in range(_AT_ONCE))), _SECONDS)
    return {
        "count": len(tasks) - len(problems),
        "failures": [{"key": str(key), "problem": problem} for key, problem in problems.items()],
    }


def _read_changes(body: TaskBulkChange) -> dict[str, str]:
    """A task has other listeners for its assignee than for its dates, so one command cannot change both."""
    if body.assignee is UNSET and body.follow_up_at is not UNSET:
        return {"followUpDate": write_date(body.follow_up_at, "follow-up date")}
    if body.assignee is UNSET or body.follow_up_at is not UNSET:
        raise Refused("Give either assignee or follow_up_at.")
    if body.assignee is not None and not body.assignee.strip():
        raise Refused("The assignee is empty. To release the tasks, give null.")
    return {"assignee": (body.assignee or "").strip()}
