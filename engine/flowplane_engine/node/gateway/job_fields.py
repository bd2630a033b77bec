"""Describes a job's user task to a worker, and reads the worker's result."""

from __future__ import annotations

import re

import msgspec

from flowplane_engine.core.flow.job_results import JobResult
from flowplane_engine.core.tasks.task_listeners import decode_headers
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, read_attribute, write_attributes
from flowplane_engine.node.gateway.arguments import read_variables
from flowplane_engine.node.gateway.grpc_messages.activations import ListenedTask
from flowplane_engine.node.gateway.grpc_messages.jobs import ReportedResult
from flowplane_engine.protocol.refusals import Refused


def read_user_task(headers_json: bytes) -> ListenedTask:
    """Return the user task that a task listener's headers describe."""
    headers = decode_headers(headers_json)
    # A model may have any text as its form key, but the protocol has only numbers.
    form_reference = read_attribute(headers, "formKey") or ""
    form_key = None
    if re.fullmatch("[0-9]{1,18}", form_reference):
        form_key = int(form_reference)
    return ListenedTask(
        action=headers.get(f"{HEADER_PREFIX}action", ""),
        assignee=read_attribute(headers, "assignee"),
        candidate_groups=list(read_attribute(headers, "candidateGroups")),
        candidate_users=list(read_attribute(headers, "candidateUsers")),
        changed_attributes=msgspec.json.decode(headers[f"{HEADER_PREFIX}changedAttributes"]),
        due_date=read_attribute(headers, "dueDate"),
        follow_up_date=read_attribute(headers, "followUpDate"),
        form_key=form_key,
        priority=read_attribute(headers, "priority"),
        user_task_key=int(headers[f"{HEADER_PREFIX}userTaskKey"]),
    )


def read_result(reported: ReportedResult) -> JobResult:
    """Return a worker's result for the core."""
    try:
        elements = [(element_id, read_variables(variables)) for element_id, variables in reported.elements]
    except Refused as error:
        return JobResult(problem=error.detail)
    return JobResult(
        is_denied=reported.is_denied,
        denied_reason=reported.denied_reason,
        corrections=write_attributes(reported.corrections),
        elements=elements,
        is_fulfilled=reported.is_fulfilled,
        cancels_remaining=reported.cancels_remaining,
        problem=reported.problem[:1000],
    )
