"""Converts a job's kind, user task and result to and from the protocol's messages."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

import msgspec
from google.protobuf.message import DecodeError

from flowplane_engine.core.flow.job_results import NO_RESULT, JobResult
from flowplane_engine.core.tasks.task_listeners import decode_headers
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, read_attribute, write_attributes
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.node.gateway.arguments import read_variables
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
_CORRECTED_LISTS: Final = ("candidateUsers", "candidateGroups")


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


def read_result(request: gateway.CompleteJobRequest) -> JobResult:
    """Return a completion's result. Its `type` is ignored, because the job's kind decides which fields apply."""
    if not request.result:
        return NO_RESULT
    try:
        result = gateway.JobResult.FromString(b"".join(request.result))
        return JobResult(
            is_denied=result.denied,
            denied_reason=result.deniedReason,
            corrections=_read_corrections(result.corrections),
            elements=[(element.elementId, read_variables(element.variables)) for element in result.activateElements],
            is_fulfilled=result.isCompletionConditionFulfilled,
            cancels_remaining=result.isCancelRemainingInstances,
            problem=result.problem[:1000],
        )
    except (DecodeError, UnicodeError):
        return JobResult(problem="The job's result is not a valid JobResult.")
    except Refused as error:
        return JobResult(problem=error.detail)


def _read_corrections(corrections: gateway.JobResultCorrections) -> dict[str, str]:
    values = {field.name: value for field, value in corrections.ListFields()}
    for name in _CORRECTED_LISTS:
        if name in values:
            values[name] = list(values[name].values)
    return write_attributes(values)


def write_corrections(corrections: Mapping[str, Any]) -> gateway.JobResultCorrections:
    """Return the message for the corrections in a REST body. None leaves an attribute as it is."""
    fields = dict(corrections)
    for name in _CORRECTED_LISTS:
        if fields.get(name) is not None:
            fields[name] = gateway.StringList(values=fields[name])
    return gateway.JobResultCorrections(**fields)
