"""Members' commands on user tasks, both Camunda user tasks and those for job workers.

The check of a permission and the change are one command, so no other command can come between them.
"""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.flow.job_results import NO_RESULT
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.instances import Job
from flowplane_engine.core.tasks.task_access import TaskCaller, TaskPeople, name_digest
from flowplane_engine.core.tasks.user_tasks import change_user_task, decode_headers
from flowplane_engine.languages.bpmn.assignments import read_attribute, write_attributes
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.reading.activities import TASK_TYPES
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from flowplane_engine.core.commands.jobs import Jobs
    from flowplane_engine.core.flow.job_results import PendingChange
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State


class TaskAction(StrEnum):
    """What a caller wants."""

    READ = "read"
    CLAIM = "claim"
    CHANGE = "change"
    COMPLETE = "complete"


class TaskWork(msgspec.Struct, frozen=True):
    """A caller's command. It is refused if `expected_assignee` is set, even to "", and the task has another one."""

    caller: TaskCaller
    action: TaskAction
    changes: dict[str, str] = {}
    variables: bytes = NO_VARIABLES
    expected_assignee: str | None = None
    # The variables are a submission of the task's form, which the gateway merges before the command.
    is_from_form: bool = False
    # A candidate user, and their successor or "". The partition edits the list, so that no other change is lost.
    replaced_candidate: tuple[str, str] | None = None


def find_task_for(state: State, key: int, work: TaskWork) -> Job:
    """Return an open task to which the caller may do this. Raises `CommandRejected`."""
    task = state.find_wait(key)
    caller = work.caller
    if (
        not isinstance(task, Job)
        or task.type not in TASK_TYPES
        or task.kind
        or task.owner.root.key in state.erased_roots
    ):
        raise _not_found()
    headers = decode_headers(task.headers)
    people = TaskPeople.in_headers(headers)
    if not caller.may_see(people):
        raise _not_found()
    if work.action is TaskAction.CHANGE:
        is_allowed = caller.may_change(people)
    else:
        is_allowed = caller.may_complete(people)
    if (expected := work.expected_assignee) is not None:
        # The new assignee is accepted too, so that a repeated request succeeds.
        names = expected, work.changes.get("assignee", expected)
        is_allowed &= people.assignee in (name_digest("user", name) if name else "" for name in names)
    if not is_allowed and work.action is not TaskAction.READ:
        assignee = shorten(read_attribute(headers, "assignee") or "nobody", 254)
        raise CommandRejected(RejectionCode.INVALID_STATE, f"This task is now assigned to {assignee}.")
    return task


def work_on_task(tokens: Tokens, jobs: Jobs, key: int, work: TaskWork, max_format: int) -> PendingChange | None:
    """Claim, change or complete a task, now or after its listeners. Raises `CommandRejected`."""
    task = find_task_for(tokens.state, key, work)
    is_claim = work.action is TaskAction.CLAIM
    if work.action is TaskAction.COMPLETE:
        return jobs.complete(key, work.variables, NO_RESULT, "")
    assignee = read_attribute(decode_headers(task.headers), "assignee") or ""
    # A repetition must not run the listeners again.
    if (is_claim and assignee) or work.changes == {"assignee": assignee}:
        return None
    if is_claim:
        changes = {"assignee": work.caller.address}
    else:
        changes = work.changes | _replace_candidate(task, work)
    if not changes:
        return None
    return change_user_task(tokens, task, changes, max_format, only_if_unassigned=is_claim, action="")


def _replace_candidate(task: Job, work: TaskWork) -> dict[str, str]:
    if work.replaced_candidate is None:
        return {}
    former, successor = work.replaced_candidate
    users = read_attribute(decode_headers(task.headers), "candidateUsers")
    replaced = [successor if name_digest("user", it) == name_digest("user", former) else it for it in users]
    if replaced == list(users):
        return {}
    return write_attributes({"candidateUsers": list(dict.fromkeys(filter(None, replaced)))})


def _not_found() -> CommandRejected:
    reason = "You have no such open task. It may have been completed, cancelled or handed over."
    return CommandRejected(RejectionCode.NOT_FOUND, reason)
