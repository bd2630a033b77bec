"""Describes where a test run stands."""

from __future__ import annotations

from collections import Counter
from itertools import islice
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.bindings import choose_form
from flowplane_engine.core.records.events import Exit
from flowplane_engine.core.tables.instances import (
    ConditionSubscription,
    Incident,
    Job,
    MessageSubscription,
    PostponedStep,
    SignalSubscription,
    Timer,
)
from flowplane_engine.core.tasks.forms import find_form
from flowplane_engine.core.tasks.user_tasks import decode_headers
from flowplane_engine.core.variables.values import own_json, visible_json
from flowplane_engine.languages.bpmn.assignments import read_attribute
from flowplane_engine.languages.bpmn.forms import read_start_form
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.bpmn.job_kinds import JobKind
from flowplane_engine.languages.bpmn.reading.activities import TASK_TYPES
from flowplane_engine.languages.forms.results import FormFields
from flowplane_engine.languages.variable_json import split
from flowplane_engine.protocol.task_forms import ModelForm, describe_linked, describe_unlinked
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.playing.play import find_element, list_caught_errors, name_element

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import Wait
    from flowplane_engine.languages.bpmn.graph import Element, Process
    from flowplane_engine.view.playing import schemas
    from flowplane_engine.view.playing.play import Play
    from flowplane_engine.view.playing.scratch import ModelName

_MAX_WAITS: Final = 50
_MAX_VARIABLES: Final = 200
_MAX_VALUE_LENGTH: Final = 5000
# The forms of further tasks are left out, so that the response fits into one message.
_MAX_FORM_LENGTH: Final = 1_000_000
_KINDS: Final = {
    Job: "job",
    MessageSubscription: "message",
    SignalSubscription: "signal",
    Timer: "timer",
    ConditionSubscription: "condition",
}


def begin_result(started_at: int, input_count: int) -> schemas.TestRun:
    """Return the result of a run that has not started."""
    return {
        "state": "invalid",
        "errors": [],
        "notices": [],
        "process_id": "",
        "start_events": [],
        "start_form": ModelForm("none"),
        "started_at": to_datetime(started_at),
        "clock_at": to_datetime(started_at),
        "inputs": [{"outcome": "skipped", "element_name": "", "message": "The run has not got this far."}]
        * input_count,
        "elements": [],
        "flows": [],
        "waits": [],
        "incidents": [],
        "variables": [],
        "has_more": False,
        "models": [],
    }


def list_starts(process: Process) -> list[Element]:
    """Return a process's start events, the one without a trigger first."""
    return [start for start in dict.fromkeys((process.root.start, *process.start_events)) if start]


def describe_start(
    result: schemas.TestRun, state: State, process: Process, called: dict[ModelName, str | None]
) -> None:
    """Add how the process starts, and where the models come from."""
    result["process_id"] = process.id
    for start in list_starts(process):
        kind = start.event.type.value if start.event else "none"
        result["start_events"].append({"kind": kind, "element_id": start.id, "element_name": name_element(start)})
    if form_id := process.start_form_id:
        linked = choose_form(state, process, form_id, process.start_form_binding)
        result["start_form"] = describe_linked(linked) if linked else ModelForm("missing", form_id)
    elif embedded := read_start_form(process.xml, process.id, process.is_camunda7):
        result["start_form"] = ModelForm("embedded", *embedded)
    for (model_kind, model_id), draft_id in called.items():
        version = None if draft_id else max(state.catalogue.list_keys(model_kind, model_id), default=None)
        result["models"].append({"kind": model_kind.value, "id": model_id, "draft_id": draft_id, "version": version})


def list_open(play: Play) -> list[Wait]:
    """Return what can take an input now, the oldest first."""
    return [wait for wait in play.engine.state.waits.values() if _takes_input(wait)]


def _takes_input(wait: Wait) -> bool:
    if isinstance(wait, Job):
        # A user task waits while its listeners run.
        return not wait.is_blocked and bool(wait.kind or not wait.owner.listening)
    if isinstance(wait, Timer):
        return bool(wait.due)
    return not isinstance(wait, PostponedStep)


def find_task_form(state: State, wait: Wait) -> ModelForm | None:
    """Return the form of a user task, or None for any other wait."""
    if not isinstance(wait, Job) or wait.type not in TASK_TYPES:
        return None
    headers = decode_headers(wait.headers)
    if linked := find_form(state, wait, headers):
        return describe_linked(linked)
    element = wait.owner.element
    reference = read_attribute(headers, "externalReference") or read_attribute(headers, "formKey")
    return describe_unlinked(element.process.xml, element.id, element.job.form_id if element.job else "", reference)


def describe_state(result: schemas.TestRun, play: Play, *, is_stopped: bool) -> None:
    """Add the path so far, and what is open now."""
    if is_stopped:
        result["state"] = "stopped"
    elif play.end is None:
        result["state"] = "waiting"
    else:
        result["state"] = "completed" if play.end.is_completed else "terminated"
    result["clock_at"] = to_datetime(play.now)
    result["elements"] = _count_visits(play)
    result["flows"] = [{"process_id": flow.source.process.id, "flow_id": flow.id} for flow in play.flows if flow.id]
    variables = _list_variables(play)
    result["variables"] = list(islice(variables, _MAX_VARIABLES))
    result["has_more"] = next(variables, None) is not None
    if not is_stopped:
        _add_waits(result, play)


def _count_visits(play: Play) -> list[schemas.VisitedElement]:
    exits: dict[tuple[str, str], Counter[Exit | None]] = {}
    for step in play.steps:
        element = step.element
        if element.scope is None or element.behavior is Behavior.AD_HOC_FLOW:
            continue
        counts = exits.setdefault((element.process.id, element.id), Counter())
        # A multi-instance activity counts by its items, unless it has none.
        if element.behavior is not Behavior.LOOP:
            counts[step.exit] += 1
    return [
        {
            "process_id": process_id,
            "element_id": element_id,
            "active_count": counts[None],
            "completed_count": counts[Exit.COMPLETED] + counts[Exit.KEPT],
            "terminated_count": counts[Exit.TERMINATED],
        }
        for (process_id, element_id), counts in exits.items()
    ]


def _list_variables(play: Play) -> Iterator[schemas.RunVariable]:
    if play.end is not None:
        yield from _describe_variables(play.end.variables, None)
        return
    for instance in play.engine.state.instances[play.steps[0].key].walk():
        scope_name = name_element(play.by_key[instance.key].shown) if instance.parent else None
        yield from _describe_variables(own_json(instance), scope_name)


def _describe_variables(variables: bytes, scope_name: str | None) -> Iterator[schemas.RunVariable]:
    for name, value in sorted(split(variables).items()):
        text = str(value, "utf-8", "replace")
        is_cut_off = len(text) > _MAX_VALUE_LENGTH
        yield {
            "name": name[:1000],
            "value": text[:_MAX_VALUE_LENGTH],
            "is_cut_off": is_cut_off,
            "scope_name": scope_name,
        }


def _add_waits(result: schemas.TestRun, play: Play) -> None:
    numbers: Counter[tuple[str, str, bool, bool]] = Counter()
    form_length = 0
    for wait in list_open(play):
        element = find_element(wait)
        # An input finds its wait among those of the same element that take its kind.
        kind = element.process.id, element.id, isinstance(wait, Job), isinstance(wait, Incident)
        numbers[kind] += 1
        if isinstance(wait, Incident):
            if len(result["incidents"]) < _MAX_WAITS:
                result["incidents"].append(_describe_incident(wait, element, numbers[kind]))
                continue
        elif len(result["waits"]) < _MAX_WAITS and form_length < _MAX_FORM_LENGTH:
            described = _describe_wait(play.engine.state, wait, element, numbers[kind])
            result["waits"].append(described)
            form_length += len(described["form_variables"]) + len(described["form"].schema if described["form"] else "")
            continue
        result["has_more"] = True


def _describe_incident(incident: Incident, element: Element, number: int) -> schemas.RunIncident:
    return {
        "process_id": element.process.id,
        "element_id": element.id,
        "element_name": name_element(element),
        "number": number,
        "reason": incident.reason.name.lower(),
        "message": incident.message,
    }


def _describe_wait(state: State, wait: Wait, element: Element, number: int) -> schemas.RunWait:
    owner = wait.owner.element
    described: schemas.RunWait = {
        "kind": _KINDS[type(wait)],
        "process_id": element.process.id,
        "element_id": element.id,
        "element_name": name_element(element),
        "number": number,
        "owner_name": None if owner is element else name_element(owner),
        "name": "",
        "correlation_key": None,
        "due_at": None,
        "listener_event": None,
        "error_codes": [],
        "activatable": [],
        "form": find_task_form(state, wait),
        "form_variables": "{}",
    }
    match wait:
        case MessageSubscription():
            described["name"] = wait.name[:1000]
            described["correlation_key"] = wait.correlation_key[:1000]
        case SignalSubscription():
            described["name"] = wait.name[:1000]
        case Timer():
            described["due_at"] = to_datetime(wait.due)
        case ConditionSubscription():
            described["name"] = wait.condition.expression.text[:1000]
        case Job():
            _describe_job(described, wait)
    return described


def _describe_job(described: schemas.RunWait, job: Job) -> None:
    if (form := described["form"]) is not None:
        described["kind"] = "user_task"
        described["form_variables"] = FormFields(form.schema).select_used(visible_json(job.owner)).decode()
        return
    described["name"] = job.type[:1000]
    if job.listener_event:
        described["listener_event"] = job.listener_event.name.lower()
    else:
        described["error_codes"] = [code for code in dict.fromkeys(list_caught_errors(job.owner)) if code]
    if job.kind is JobKind.AD_HOC_SUB_PROCESS and (ad_hoc := job.owner.element.ad_hoc) is not None:
        described["activatable"] = [it.id for it in ad_hoc.elements.values() if not it.incoming]
