"""Changes of user tasks that listeners may correct or deny. A task keeps its values until all listeners agree."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.flow.command_limits import require_room
from flowplane_engine.core.flow.job_results import PendingChange
from flowplane_engine.core.records.causes import FROM_CLIENT
from flowplane_engine.core.records.events import (
    JobDenied,
    JobHeadersChanged,
    ListenersAdvanced,
    ListeningChanged,
    Step,
    WaitEnded,
)
from flowplane_engine.core.records.listening import Listening
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.instances import check_not_suspended, find_task
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, find_problem, read_attribute
from flowplane_engine.languages.bpmn.job_kinds import ListenerEvent
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.variable_json import NO_VARIABLES, split

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.flow.job_results import JobResult
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance, Job
    from flowplane_engine.languages.bpmn.graph import Element

# The length of one attribute that a client changes is limited, because each change writes all headers to the log.
MAX_ATTRIBUTE_LENGTH: Final = 20_000
# The reason for a denial is sent in a gRPC status, whose size clients limit.
_MAX_REASON_LENGTH: Final = 1_000
_DENIABLE: Final = {
    ListenerEvent.ASSIGNING: "assignment",
    ListenerEvent.UPDATING: "update",
    ListenerEvent.COMPLETING: "completion",
}

decode_headers = msgspec.json.Decoder(dict[str, str]).decode


def check_attributes(changes: Mapping[str, str]) -> None:
    """Raise `CommandRejected` unless a user task can have these attributes."""
    if any(len(text) > MAX_ATTRIBUTE_LENGTH for text in changes.values()):
        raise _invalid(f"An attribute of a user task can have at most {MAX_ATTRIBUTE_LENGTH:,} characters.")
    if problem := find_problem(with_attributes({}, changes)):
        raise _invalid(f"A user task's {problem}.")


def with_attributes(headers: dict[str, str], changes: Mapping[str, str]) -> dict[str, str]:
    """Return a user task's headers with other attributes; "" removes one."""
    changed = {HEADER_PREFIX + name: text for name, text in changes.items()}
    return {name: text for name, text in (headers | changed).items() if text or name not in changed}


def check_unchanging(task: Job) -> None:
    """Raise `CommandRejected` while a user task's listeners run."""
    if (listening := task.owner.listening) is not None:
        reason = f"The user task {task.key} is {listening.event.name}. Try again when its listeners have completed."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)


def plan_creation(element: Element, encoded_headers: bytes) -> tuple[bytes, Listening | None]:
    """Return a new user task's headers, and the listeners that run first. It gets its assignee after those."""
    headers = decode_headers(encoded_headers)
    listeners = element.listeners
    assignee = headers.pop(f"{HEADER_PREFIX}assignee", "")
    if ListenerEvent.CREATING in listeners or (assignee and ListenerEvent.ASSIGNING in listeners):
        return msgspec.json.encode(headers), Listening(ListenerEvent.CREATING, assignee=assignee)
    return encoded_headers, None


def begin_change(tokens: Tokens, task: Job, listening: Listening) -> PendingChange:
    """Have the listeners decide about a client's command. Raises `CommandRejected`."""
    check_not_suspended(task.owner)
    check_attributes({"action": listening.action})
    tokens.written_bytes += listening.size
    tokens.listen(task.owner, listening, Step.CONTINUE)
    change = tokens.pending_changes[task.owner.key] = PendingChange()
    return change


def describe_change(instance: ElementInstance, listening: Listening, own_headers: bytes) -> bytes:
    """Return the headers for the next listener: those of the task as it would be, and what is happening to it."""
    task = _task_of(instance)
    before = decode_headers(task.headers)
    after = with_attributes(before, listening.changes)
    changed = sorted(name for name in listening.changes if _read(before, name) != _read(after, name))
    if listening.variables != NO_VARIABLES:
        changed.append("variables")
    details = {
        "action": listening.action,
        "assignee": listening.assignee or read_attribute(after, "assignee") or "",
        "changedAttributes": msgspec.json.encode(changed).decode(),
        "priority": str(read_attribute(after, "priority")),
        "userTaskKey": str(task.key),
    }
    return msgspec.json.encode(with_attributes(after | decode_headers(own_headers), details))


def _read(headers: dict[str, str], name: str) -> object:
    """Return an attribute, or None if it is missing or empty."""
    return read_attribute(headers, name) or None


def complete_task_listener(tokens: Tokens, job: Job, variables: bytes, result: JobResult) -> None:
    """Complete the job of a task listener. Raises `CommandRejected`."""
    instance = job.owner
    listening = job.owner.listening
    assert listening is not None
    if split(variables):
        raise _invalid("A task listener cannot set variables. Complete its job without any.")
    _check_result(listening, result)
    if not result.is_denied:
        tokens.emit(WaitEnded(job.key))
        tokens.emit(ListenersAdvanced(instance.key, listening.done + 1, dict(result.corrections)))
        tokens.steps.append((instance, Step.CONTINUE))
        return
    reason = shorten(result.denied_reason, _MAX_REASON_LENGTH)
    tokens.emit(JobDenied(job.key, reason))
    tokens.emit(ListeningChanged(instance.key, None))
    if instance.key in tokens.pending_changes:
        denial = f"The {_DENIABLE[listening.event]} of the user task {_task_of(instance).key} was denied by a listener"
        if reason:
            denial += f": {reason}"
        else:
            denial += "."
        tokens.end_change(instance, CommandRejected(RejectionCode.INVALID_STATE, denial))


def _check_result(listening: Listening, result: JobResult) -> None:
    if result.is_denied and listening.event not in _DENIABLE:
        raise _invalid("Only listeners for assigning, updating and completing can deny.")
    if result.is_denied and result.corrections:
        raise _invalid("A listener that denies cannot also make corrections.")
    if listening.assignee and "assignee" in result.corrections:
        raise _invalid("The model names this task's assignee. Correct it in a listener for assigning.")
    check_attributes(result.corrections)


def apply_attributes(tokens: Tokens, instance: ElementInstance, listening: Listening) -> None:
    """Give a user task the attributes that its listeners have agreed on."""
    if listening.changes:
        task = _task_of(instance)
        before = decode_headers(task.headers)
        if (after := with_attributes(before, listening.changes)) != before:
            headers = msgspec.json.encode(after)
            tokens.written_bytes += len(headers)
            tokens.emit(JobHeadersChanged(task.key, headers))


def apply_change(tokens: Tokens, instance: ElementInstance, listening: Listening) -> None:
    """Apply the change that all listeners have agreed to. Raises `CannotContinue` or `StepHeld`."""
    require_room(tokens, instance, listening.variables)
    apply_attributes(tokens, instance, listening)
    if listening.assignee:
        assigning = Listening(ListenerEvent.ASSIGNING, changes={"assignee": listening.assignee})
        tokens.listen(instance, assigning, Step.CONTINUE)
        return
    tokens.emit(ListeningChanged(instance.key, None))
    if listening.event is ListenerEvent.COMPLETING:
        tokens.emit(WaitEnded(_task_of(instance).key))
        tokens.complete(instance, listening.variables)
    elif listening.is_local:
        tokens.write(instance.key, listening.variables, FROM_CLIENT)
    else:
        tokens.distribute(instance, listening.variables, FROM_CLIENT)
    tokens.end_change(instance)


def _task_of(instance: ElementInstance) -> Job:
    task = find_task(instance)
    assert task is not None
    return task


def _invalid(reason: str) -> CommandRejected:
    return CommandRejected(RejectionCode.INVALID_ARGUMENT, reason)
