"""Restores user tasks and external tasks. Their attributes come from the source, and no expression is evaluated."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.commands.external_tasks import MAX_DETAILS_LENGTH, MAX_MESSAGE_LENGTH
from flowplane_engine.core.flow.bindings import choose_form
from flowplane_engine.core.imports.documents import CannotMove, read_time
from flowplane_engine.core.records import events as e
from flowplane_engine.core.tasks.user_tasks import decode_headers
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, find_problem, write_attributes, write_time
from flowplane_engine.languages.bpmn.reading.activities import (
    DEFAULT_RETRIES,
    FORM_KEY_HEADER,
    JOB_PRIORITIES,
    NATIVE_USER_TASK_TYPE,
)

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.imports.documents import ExternalTask, UserTask
    from flowplane_engine.core.tables.instances import ElementInstance


def restore_user_task(tokens: Tokens, owner: ElementInstance, task: UserTask) -> None:
    """Create the job of a user task. Raises `CannotMove`."""
    element = owner.element
    job = element.job
    assert job is not None
    if task.delegation_state == "PENDING":
        raise CannotMove(f"The task {element.label} is delegated. Resolve it first.")
    if task.has_subtasks:
        raise CannotMove(f"The task {element.label} has subtasks. Complete or delete them first.")
    candidates = [link for link in task.identity_links if link.type == "candidate"]
    times = {"creationDate": task.created, "dueDate": task.due, "followUpDate": task.follow_up}
    attributes = {
        "assignee": task.assignee,
        "candidateUsers": [link.user_id for link in candidates if link.user_id] or None,
        "candidateGroups": [link.group_id for link in candidates if link.group_id] or None,
        "priority": task.priority,
        "externalReference": task.form_key,
        "name": None if task.name == job.name else task.name,
        "description": task.description,
        **{name: write_time(read_time(text)) for name, text in times.items() if text},
    }
    headers = decode_headers(job.headers)
    headers |= {HEADER_PREFIX + name: text for name, text in write_attributes(attributes).items()}
    if generated_form := job.computed_headers.get(FORM_KEY_HEADER):
        headers[FORM_KEY_HEADER] = generated_form.text
    number = task.camunda_form_ref.version if task.camunda_form_ref else None
    if job.form_id and (form := choose_form(tokens.state, element.process, job.form_id, job.form_binding, number)):
        headers[FORM_KEY_HEADER] = str(form.key)
    if problem := find_problem(headers):
        raise CannotMove(f"At the task {element.label}, the {problem}. Change that first.")
    encoded = msgspec.json.encode(headers)
    tokens.written_bytes += len(encoded)
    tokens.emit(e.JobCreated(tokens.state.next_key(), owner.key, NATIVE_USER_TASK_TYPE, int(DEFAULT_RETRIES), encoded))


def list_losses(task: UserTask) -> Iterator[str]:
    """Yield what a user task has in the source, and lacks here."""
    if task.owner:
        yield "owner"
    if task.comment:
        yield "comments"
    if task.attachment:
        yield "attachments"
    if any(link.type not in ("candidate", "assignee", "owner") for link in task.identity_links):
        yield "custom identity links"


def restore_external_task(tokens: Tokens, owner: ElementInstance, task: ExternalTask) -> None:
    """Create the job of an external task, with its last failure, lock or incident. Raises `CannotMove`."""
    if task.priority not in JOB_PRIORITIES:
        raise CannotMove(f"The priority of {owner.element.label} needs more than 32 bits. Change it first.")
    key = tokens.state.next_key()
    tokens.emit(e.JobCreated(key, owner.key, task.topic_name, int(DEFAULT_RETRIES), priority=task.priority))
    message = (task.error_message or "")[:MAX_MESSAGE_LENGTH]
    details = (task.error_details or "")[:MAX_DETAILS_LENGTH]
    tokens.written_bytes += len(message) + len(details)
    if task.retries == 0 or (task.retries and (message or details)):
        tokens.emit(e.JobFailed(key, task.retries, 0, message, details=details))
    elif task.retries:
        tokens.emit(e.JobRetriesUpdated(key, task.retries))
    if task.retries == 0:
        reason = message or "The task had no retries left in Camunda 7."
        tokens.raise_incident(owner, e.IncidentReason.NO_RETRIES, reason, e.Step.BEGIN, key)
    elif task.lock_expiration_time:
        # The pause after a failure looks the same, and its worker can also still complete the task.
        tokens.emit(e.JobActivated(key, read_time(task.lock_expiration_time), task.worker_id or ""))
