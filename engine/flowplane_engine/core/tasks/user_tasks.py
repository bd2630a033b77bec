"""Commands on user tasks: the jobs that people do."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.flow.mappings import MAX_EXAMPLE_LENGTH
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.records.events import IncidentReason, JobHeadersChanged
from flowplane_engine.core.records.listening import Listening
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import CONDITIONS_FORMAT, require_format
from flowplane_engine.core.tables.instances import Incident, check_not_suspended, find_task
from flowplane_engine.core.tasks.task_listeners import begin_change, check_attributes, check_unchanging, with_attributes
from flowplane_engine.core.tasks.task_listeners import decode_headers as decode_headers
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, find_problem, read_attribute, write_time
from flowplane_engine.languages.bpmn.job_kinds import ListenerEvent
from flowplane_engine.languages.feel import as_text, encode_json, type_name

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.flow.job_results import PendingChange
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance, Job
    from flowplane_engine.languages.feel import Context, Expression

_CANDIDATES = ("candidateGroups", "candidateUsers")


def evaluate_attributes(expressions: Mapping[str, Expression], context: Context) -> bytes:
    """Return the headers with a user task's computed attributes. Raises `EvaluationError` or `CannotContinue`."""
    headers = {}
    for header, expression in expressions.items():
        if (value := expression.evaluate(context)) is None:
            continue
        name = header.removeprefix(HEADER_PREFIX)
        if expected := _find_expected_type(name, value):
            reason = f"A user task's {name} must be {expected}, not {as_text(value)[:MAX_EXAMPLE_LENGTH]}."
            raise CannotContinue(IncidentReason.EVALUATION, reason)
        headers[header] = as_text(value)
    return encode_json(headers)


def _find_expected_type(name: str, value: object) -> str:
    """Return what an attribute needs in place of this value, or "". A number can be the id of a user or a group."""
    is_name = type_name(value) in ("string", "number")
    if name in _CANDIDATES:
        is_list = isinstance(value, list) and all(isinstance(item, str) for item in value)
        if is_name or is_list:
            return ""
        return "a list of strings"
    if name in ("dueDate", "followUpDate"):
        if isinstance(value, bool | list | dict):
            return "a date and time"
        return ""
    # The priority is checked with its range, in `prepare_headers`.
    if is_name or name == "priority":
        return ""
    return "a string"


def prepare_headers(encoded_headers: bytes, now: int) -> bytes:
    """Return the headers of a new user task. Raises `CannotContinue`."""
    headers = decode_headers(encoded_headers) | {f"{HEADER_PREFIX}creationDate": write_time(now)}
    if problem := find_problem(headers):
        raise CannotContinue(IncidentReason.EVALUATION, f"A user task's {problem}.")
    return msgspec.json.encode(headers)


def find_user_task(state: State, key: int) -> Job:
    """Return an open user task. Raises `CommandRejected`."""
    state.pages.load(key)
    task = state.user_tasks.get(key)
    if task is None or task.owner.root.key in state.erased_roots:
        reason = f"No open user task has the key {key}: it may be completed, or its instance has ended."
        raise CommandRejected(RejectionCode.NOT_FOUND, reason)
    return task


def change_user_task(
    tokens: Tokens, task: Job, changes: Mapping[str, str], max_format: int, *, only_if_unassigned: bool, action: str
) -> PendingChange | None:
    """Set attributes of a user task, now or after its listeners; "" removes one. Raises `CommandRejected`."""
    key = task.key
    check_unchanging(task)
    headers = decode_headers(task.headers)
    assignee = read_attribute(headers, "assignee")
    if only_if_unassigned:
        check_not_suspended(task.owner)
    # The same person may claim a task again, so that a retry succeeds.
    if only_if_unassigned and assignee not in (None, changes.get("assignee")):
        raise CommandRejected(RejectionCode.INVALID_STATE, f"The user task {key} is already assigned to {assignee!r}.")
    check_attributes(changes)
    event = ListenerEvent.UPDATING
    usual_action = "update"
    if "assignee" in changes:
        event = ListenerEvent.ASSIGNING
        if only_if_unassigned:
            usual_action = "claim"
        elif changes["assignee"]:
            usual_action = "assign"
        else:
            usual_action = "unassign"
    if event in task.owner.element.listeners and key in tokens.state.user_tasks:
        return begin_change(tokens, task, Listening(event, action=action or usual_action, changes=dict(changes)))
    if (updated := with_attributes(headers, changes)) != headers:
        require_format(tokens, CONDITIONS_FORMAT, max_format)
        tokens.emit(JobHeadersChanged(key, msgspec.json.encode(updated)))
    return None


def propose_variables(
    tokens: Tokens, instance: ElementInstance, variables: bytes, *, is_local: bool
) -> PendingChange | None:
    """Pass a client's variables to the listeners of a user task, if there are any. Raises `CommandRejected`."""
    task = find_task(instance)
    # While a listener has an incident, variables are written at once, because they may be needed to resolve it.
    if task is None or (instance.listening and any(isinstance(wait, Incident) for wait in instance.waits)):
        return None
    check_unchanging(task)
    if ListenerEvent.UPDATING not in instance.element.listeners:
        return None
    listening = Listening(ListenerEvent.UPDATING, action="update", variables=variables, is_local=is_local)
    return begin_change(tokens, task, listening)
