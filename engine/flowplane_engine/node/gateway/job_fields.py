"""A job's kind, user task and result in the protocol. The numbers are those of the official Java client 8.8."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

import msgspec
from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from flowplane_engine.core.flow.job_results import NO_RESULT, JobResult
from flowplane_engine.core.tasks.task_listeners import decode_headers
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, read_attribute, write_attributes
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.node.gateway.arguments import read_variables
from flowplane_engine.node.gateway.later_fields import encode_field, read_field, read_message, read_number, read_text
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from google.protobuf.message import Message

    from flowplane_engine.core.tables.instances import Job
    from flowplane_engine.node.gateway.protocol import gateway

# Of `ActivatedJob`. The last is our own, as in `labels`: that client has no value for two of the events.
_USER_TASK, _KIND, _EVENT, _OWN_EVENT = 15, 16, 17, 1002
_EVENTS: Final = ("ASSIGNING", "CANCELING", "COMPLETING", "CREATING", "END", "START", "UNSPECIFIED", "UPDATING")
# Without it, a client reads the first of those.
NO_EVENT: Final = encode_field(_EVENT, _EVENTS.index("UNSPECIFIED"))
_PLAIN: Final = {"kind": "BPMN_ELEMENT", "listenerEventType": "UNSPECIFIED", "userTask": None}

_RESULT: Final = 3
_DENIED, _CORRECTIONS, _REASON, _ELEMENTS, _FULFILLED, _CANCELS = 1, 2, 3, 5, 6, 7
# Our own, from the node that has read a REST body.
_PROBLEM: Final = 1001
_CORRECTED_TEXTS: Final = {"assignee": 1, "dueDate": 2, "followUpDate": 3}
_CORRECTED_LISTS: Final = {"candidateUsers": 4, "candidateGroups": 5}
_CORRECTED_PRIORITY: Final = 6


def encode_kind(job: Job) -> bytes:
    """Return the fields of a listener's or an ad hoc subprocess's job."""
    name = job.listener_event.name
    fields = encode_field(_KIND, job.kind) + encode_field(_OWN_EVENT, job.listener_event)
    fields += encode_field(_EVENT, _EVENTS.index(name)) if name in _EVENTS else NO_EVENT
    if job.kind is JobKind.TASK_LISTENER:
        values = enumerate(_read_user_task(job.headers).values(), 1)
        task = b"".join(encode_field(number, *(it if isinstance(it, list) else [it])) for number, it in values)
        fields += encode_field(_USER_TASK, task)
    return fields


def describe_kind(job: gateway.ActivatedJob) -> Mapping[str, Any]:
    """Return those fields as REST has them."""
    if not (kind := read_number(job, _KIND)):
        return _PLAIN
    task = None
    if kind == JobKind.TASK_LISTENER:
        task = _read_user_task(job.customHeaders)
        task |= {name: str(task[name]) for name in ("formKey", "userTaskKey") if task[name] is not None}
    event = ListenerEvent(read_number(job, _OWN_EVENT) or 0)
    return {"kind": JobKind(kind).name, "listenerEventType": event.name, "userTask": task}


def _read_user_task(document: bytes | str) -> dict[str, Any]:
    """Return what a task listener's headers say, in the order of the fields' numbers."""
    headers = decode_headers(document)
    form_key = read_attribute(headers, "formKey") or ""
    return {
        "action": headers.get(f"{HEADER_PREFIX}action", ""),
        "assignee": read_attribute(headers, "assignee"),
        **{name: list(read_attribute(headers, name)) for name in ("candidateGroups", "candidateUsers")},
        "changedAttributes": msgspec.json.decode(headers[f"{HEADER_PREFIX}changedAttributes"]),
        **{name: read_attribute(headers, name) for name in ("dueDate", "followUpDate")},
        # A model may have any text there.
        "formKey": int(form_key) if re.fullmatch("[0-9]{1,18}", form_key) else None,
        "priority": read_attribute(headers, "priority"),
        "userTaskKey": int(headers[f"{HEADER_PREFIX}userTaskKey"]),
    }


def read_result(request: gateway.CompleteJobRequest) -> JobResult:
    """Return a completion's result. Its `type` is not needed, since the job's kind tells."""
    try:
        if not UnknownFieldSet(request) or (result := read_message(request, _RESULT)) is None:
            return NO_RESULT
        elements = map(Empty.FromString, read_field(result, _ELEMENTS))
        return JobResult(
            is_denied=bool(read_number(result, _DENIED)),
            denied_reason=read_text(result, _REASON) or "",
            corrections=_read_corrections(read_message(result, _CORRECTIONS) or Empty()),
            elements=[(read_text(it, 1) or "", read_variables(read_text(it, 2) or "")) for it in elements],
            is_fulfilled=bool(read_number(result, _FULFILLED)),
            cancels_remaining=bool(read_number(result, _CANCELS)),
            problem=(read_text(result, _PROBLEM) or "")[:1000],
        )
    except (DecodeError, UnicodeError):
        return JobResult(problem="The job's result is not a valid JobResult.")
    except Refused as error:
        return JobResult(problem=error.detail)


def encode_unreadable_result(problem: str) -> bytes:
    """Return a result that only says what is wrong with the client's."""
    return encode_field(_RESULT, encode_field(_PROBLEM, problem))


def _read_corrections(corrections: Message) -> dict[str, str]:
    values: dict[str, Any] = {name: read_text(corrections, number) for name, number in _CORRECTED_TEXTS.items()}
    for name, number in _CORRECTED_LISTS.items():
        if (names := read_message(corrections, number)) is not None:
            values[name] = [it.decode() for it in read_field(names, 1)]
    return write_attributes(values | {"priority": read_number(corrections, _CORRECTED_PRIORITY)})


def encode_task_result(corrections: Mapping[str, Any], denied_reason: str | None, *, is_denied: bool | None) -> bytes:
    """Return a task listener's part of a result. Parts are merged when they are read."""
    fields = [encode_field(number, corrections.get(name)) for name, number in _CORRECTED_TEXTS.items()]
    for name, number in _CORRECTED_LISTS.items():
        if (names := corrections.get(name)) is not None:
            fields.append(encode_field(number, encode_field(1, *names)))
    fields.append(encode_field(_CORRECTED_PRIORITY, corrections.get("priority")))
    denial = encode_field(_DENIED, is_denied) + encode_field(_REASON, denied_reason)
    return encode_field(_RESULT, denial + encode_field(_CORRECTIONS, b"".join(fields)))


def encode_subprocess_result(
    elements: Iterable[tuple[str, bytes]], *, is_fulfilled: bool | None, cancels_remaining: bool | None
) -> bytes:
    """Return an ad hoc subprocess's part of a result."""
    chosen = encode_field(
        _ELEMENTS, *(encode_field(1, id_) + encode_field(2, variables) for id_, variables in elements)
    )
    return encode_field(
        _RESULT, chosen + encode_field(_FULFILLED, is_fulfilled) + encode_field(_CANCELS, cancels_remaining)
    )
