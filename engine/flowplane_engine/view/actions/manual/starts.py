"""Starts instances."""

from __future__ import annotations

import asyncio
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.languages.bpmn.graph import EventType
from flowplane_engine.languages.forms.results import FormFields
from flowplane_engine.languages.forms.rules import check_submission
from flowplane_engine.languages.variable_json import merge
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.protocol.task_forms import ModelForm
from flowplane_engine.view.actions.manual import schemas
from flowplane_engine.view.actions.manual.repeats import ManualRequest, once
from flowplane_engine.view.actions.manual.suggestions import read_process, suggest_names
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.interventions import has_starter, record_intervention
from flowplane_engine.view.queries.request import refusing_invalid

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.graph import Element

# The name of a message or signal may be an expression, which the deployment has evaluated.
_NAMES: Final = """
SELECT s.name, coalesce(start_message, (SELECT name FROM waits WHERE owner = s.definition AND +step = s.id
    AND +kind = 'signal'))
FROM steps s LEFT JOIN step_details USING (id) WHERE s.process_id = ? AND s.element_id = ? AND s.definition = ?"""

# A repeat must reach the cell that remembers the first attempt.
route = Router[ManualRequest](schemas.FIRST_RUNS, spread=Spread.FIRST_CELL)


@route("GET", "definitions/{definition_key}/start-options")
async def get_start_options(request: ManualRequest) -> schemas.StartOptions:
    """Read how a version starts, and which variables it reads."""
    process = read_process(request, request.key)
    # In a Camunda 7 model, a request may start at an event that also has a trigger.
    starts = dict.fromkeys((process.root.start, *process.start_events))
    return {
        "process_id": process.id,
        "version": process.version,
        "start_events": [_describe(request, it) for it in starts if it],
        "form": await _read_form(request, request.key),
        "variable_names": await suggest_names(request, process),
    }


def _describe(request: ManualRequest, start: Element) -> schemas.StartEvent:
    label, name = request.database.execute(_NAMES, (start.process.id, start.id, request.key)).fetchone()
    if start.event:
        kind = start.event.type.value
        written = start.event.name.text
    else:
        kind = "none"
        written = ""
    return {"kind": kind, "element_id": start.id, "element_name": label, "name": name or written}


@route("POST", "instances", proxy_status=HTTPStatus.CREATED, audit_name=None)
@once
async def start_instance(request: ManualRequest, body: schemas.InstanceStart) -> schemas.AffectedInstance:
    """Start an instance.

    For a message or signal start event, publish or broadcast instead.
    """
    if bool(body.definition_key) == bool(body.process_id):
        raise Refused("Give either definition_key or process_id.")
    is_from_form = body.form_data or body.validate_form
    creation: commands.InstanceCreation = {
        "processDefinitionKey": body.definition_key or 0,
        "processDefinitionId": body.process_id,
        "variables": await _add_form_data(request, body) if is_from_form else body.read_variables(),
        "businessId": body.business_key,
        "startInstructions": [{"elementId": it} for it in _list_first_steps(request, body)],
    }
    command = commands.start_instance(creation, request.idempotency_key).in_trace(request.traceparent)
    started = await request.view.node.call(command)
    key = int(started["processInstanceKey"])
    if not has_starter(request.database, key):
        record_intervention(request, "start", key)
        await request.view.handover.deliver_interventions([key])
    return {"instance_key": str(key)}


def _list_first_steps(request: ManualRequest, body: schemas.InstanceStart) -> list[str]:
    if not body.start_event:
        return []
    for start in read_process(request, body.definition_key).start_events if body.definition_key else ():
        if (
            start.id == body.start_event
            and start.event
            and start.event.type in (EventType.TIMER, EventType.CONDITIONAL)
        ):
            if not start.outgoing:
                raise Refused("No step follows this start event.")
            return [flow.target.id for flow in start.outgoing]
    raise Refused("start_event must be a timer or conditional start event of the version in definition_key.")


async def _read_form(request: ManualRequest, key: int) -> ModelForm:
    form_id = read_process(request, key).start_form_id
    try:
        found = await request.view.node.call(commands.read_start_form(key))
    except Refused as error:
        # The history also has deleted versions.
        if error.status != HTTPStatus.NOT_FOUND:
            raise
        return ModelForm("none")
    if found is None:
        return ModelForm("missing" if form_id else "none", form_id)
    return ModelForm("linked" if form_id else "embedded", found["formId"], found["schema"])


async def _add_form_data(request: ManualRequest, body: schemas.InstanceStart) -> msgspec.Raw:
    if not body.definition_key or not (schema := (await _read_form(request, body.definition_key)).schema):
        raise Refused("form_data needs the definition_key of a version with a start form.")
    variables = bytes(body.read_variables())
    submission = body.form_data.encode() or b"{}"
    with refusing_invalid():
        if body.validate_form:
            await asyncio.to_thread(check_submission, schema, variables, submission, request.now)
        return msgspec.Raw(merge(variables, FormFields(schema).merge(variables, submission)))
