"""Describes a job's kind and user task to a worker, and reads the worker's result."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.flow.job_results import JobResult
from flowplane_engine.core.tasks.task_listeners import decode_headers
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, read_attribute, write_attributes
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.node.gateway.arguments import read_variables
from flowplane_engine.node.gateway.grpc_messages import ReportedResult
from flowplane_engine.node.gateway.protocol import gateway
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.tables.instances import Job

# The values of `listenerEventType`, in the order of their numbers.
_EVENTS: Final = ("ASSIGNING", "CANCELING", "COMPLETING", "CREATING", "END", "START", "UNSPECIFIED", "UPDATING")
# Every other job must carry this value, because a client reads a missing one as ASSIGNING.
NO_EVENT: Final = _EVENTS.index("UNSPECIFIED")
_PLAIN: Final = {"kind": "BPMN_ELEMENT", "listenerEventType": "UNSPECIFIED", "userTask": None}


def add_kind(activated: gateway.ActivatedJob, job: Job) -> None:
    """Set the fields that only the job of a listener or of an ad hoc subprocess has."""
    activated.kind = job.kind
    activated.exactListenerEvent = job.listener_event
    if job.listener_event.name in _EVENTS:
        activated.listenerEventType = _EVENTS.index(job.listener_event.name)
    if job.kind is JobKind.TASK_LISTENER:
        activated.userTask.CopyFrom(gateway.UserTaskProperties(**_read_user_task(job.headers)))


def describe_kind(job: gateway.ActivatedJob) -> Mapping[str, Any]:
    """Return a job's kind, listener event and user task as REST describes them."""
    kind = job.kind
    if not kind:
        return _PLAIN
    task = None
    if kind == JobKind.TASK_LISTENER:
        task = _read_user_task(job.customHeaders)
        task |= {name: str(task[name]) for name in ("formKey", "userTaskKey") if task[name] is not None}
    event = ListenerEvent(job.exactListenerEvent)
    return {"kind": JobKind(kind).name, "listenerEventType": event.name, "userTask": task}


def _read_user_task(headers_json: bytes | str) -> dict[str, Any]:
    """Return the user task that a task listener's headers describe."""
    headers = decode_headers(headers_json)
    # A model may have any text as its form key, but the protocol has only numbers.
    form_reference = read_attribute(headers, "formKey") or ""
    form_key = None
    if re.fullmatch("[0-9]{1,18}", form_reference):
        form_key = int(form_reference)
    return {
        "action": headers.get(f"{HEADER_PREFIX}action", ""),
        "assignee": read_attribute(headers, "assignee"),
        **{name: list(read_attribute(headers, name)) for name in ("candidateGroups", "candidateUsers")},
        "changedAttributes": msgspec.json.decode(headers[f"{HEADER_PREFIX}changedAttributes"]),
        **{name: read_attribute(headers, name) for name in ("dueDate", "followUpDate")},
        "formKey": form_key,
        "priority": read_attribute(headers, "priority"),
        "userTaskKey": int(headers[f"{HEADER_PREFIX}userTaskKey"]),
    }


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
