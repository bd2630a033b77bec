"""Starts, steers and cancels process instances."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, Literal

import msgspec

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT, invalid_argument
from flowplane_engine.node.gateway.calls.instances import (
    activate_ad_hoc_elements,
    assign_business_id,
    cancel_instance,
    change_suspension,
    resolve_incident,
    set_variables,
)
from flowplane_engine.node.gateway.calls.starts import create_instance, create_with_result
from flowplane_engine.node.gateway.grpc_messages.instances import (
    AwaitedStart,
    IdAssignment,
    IncidentResolution,
    InstanceCancellation,
    InstanceStart,
    StartedInstance,
    VariablesWrite,
)
from flowplane_engine.node.gateway.own_protocol import AdHocActivation, Changed, SuspensionChange
from flowplane_engine.node.rest.bodies import EMPTY, Body, BodyWithVariables, Int32, Int64, Part, to_stored_variables
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.protocol.business_ids import write_business_id
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_REST, FIRST_SUSPENSIONS, Since, Spread

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRequest
    from flowplane_engine.support.replies import Reply

route = make_router(FIRST_REST, scopes=(Scope.WRITE_INSTANCES,), spread=Spread.OWN_CELL)


class _StartInstruction(Part):
    element_id: str


class _RuntimeInstruction(Part):
    after_element_id: str
    type: Literal["TERMINATE_PROCESS_INSTANCE"] | None = None


class _CreationBody(BodyWithVariables):
    process_definition_id: str = ""
    process_definition_key: Int64 = 0
    process_definition_version: Int32 = -1
    start_instructions: list[_StartInstruction] = []
    runtime_instructions: list[_RuntimeInstruction] = []
    await_completion: bool = False
    fetch_variables: list[str] = []
    request_timeout: Int64 = 0
    business_id: str = ""
    tags: list[str] = []


class _AssignmentBody(Body):
    business_id: str


class _VariablesBody(BodyWithVariables):
    local: bool = False


class _AdHocElement(Part):
    element_id: str
    variables: msgspec.Raw = EMPTY


class _AdHocBody(Body):
    elements: list[_AdHocElement]
    cancel_remaining_instances: bool = False


@route("POST", "/process-instances")
def _create(request: RestRequest) -> Reply[dict[str, Any]]:
    body = request.read(_CreationBody)
    if not body.process_definition_id and body.process_definition_key < 1:
        raise invalid_argument("Name the process, by processDefinitionId or processDefinitionKey.")
    start = InstanceStart(
        body.process_definition_id,
        max(body.process_definition_key, 0),
        body.process_definition_version,
        body.text,
        tags=tuple(body.tags),
        business_id=body.business_id,
    )
    if body.start_instructions:
        start.start_at = tuple(instruction.element_id for instruction in body.start_instructions)
    if body.runtime_instructions:
        start.ends_after = tuple(instruction.after_element_id for instruction in body.runtime_instructions)
    if not body.await_completion:
        return request.call(create_instance, start).convert(_describe_start)
    awaited = AwaitedStart(*msgspec.structs.astuple(start))
    awaited.timeout_ms = body.request_timeout
    awaited.variable_names = tuple(body.fetch_variables)
    return request.call(create_with_result, awaited).convert(_describe_start)


def _describe_start(instance: StartedInstance) -> dict[str, Any]:
    return {
        "processInstanceKey": str(instance.key),
        "processDefinitionId": instance.process_id,
        "processDefinitionVersion": instance.version,
        "processDefinitionKey": str(instance.process_key),
        "variables": msgspec.Raw(instance.variables) or EMPTY,
        "tenantId": DEFAULT_TENANT,
        "tags": instance.tags,
        "businessId": write_business_id(instance.business_id),
    }


@route("POST", "/process-instances/{key}/cancellation")
def _cancel(request: RestRequest) -> Reply[None]:
    request.read(Body)
    return request.call_for_no_content(cancel_instance, InstanceCancellation(request.key))


@route("POST", "/process-instances/{key}/business-id-assignment", since=Since("1.10.0"))
def _assign_business_id(request: RestRequest) -> Reply[None]:
    body = request.read(_AssignmentBody)
    return request.call_for_no_content(assign_business_id, IdAssignment(request.key, body.business_id))


@route("POST", "/process-instances/{key}/suspension", since=FIRST_SUSPENSIONS)
def _suspend(request: RestRequest) -> Reply[None]:
    return _change_suspension(request, is_suspended=True)


@route("POST", "/process-instances/{key}/resumption", since=FIRST_SUSPENSIONS)
def _resume(request: RestRequest) -> Reply[None]:
    return _change_suspension(request, is_suspended=False)


def _change_suspension(request: RestRequest, *, is_suspended: bool) -> Reply[None]:
    request.read(Body)
    change = SuspensionChange(request.key, is_suspended)
    return request.call(change_suspension, change).convert(partial(_require_change, change))


def _require_change(change: SuspensionChange, answer: Changed) -> None:
    if not answer.has_changed:
        state = "suspended already" if change.is_suspended else "not suspended"
        raise Refused(f"The process instance {change.key} is {state}.", RpcStatus.FAILED_PRECONDITION)


@route("PUT", "/element-instances/{key}/variables")
def _set_variables(request: RestRequest) -> Reply[None]:
    body = request.read(_VariablesBody)
    change = VariablesWrite(request.key, body.text, body.local)
    return request.call_for_no_content(set_variables, change)


@route("POST", "/incidents/{key}/resolution")
def _resolve_incident(request: RestRequest) -> Reply[None]:
    request.read(Body)
    return request.call_for_no_content(resolve_incident, IncidentResolution(request.key))


@route("POST", "/element-instances/ad-hoc-activities/{key}/activation")
def _activate_ad_hoc_elements(request: RestRequest) -> Reply[None]:
    body = request.read(_AdHocBody)
    elements = [(element.element_id, to_stored_variables(element.variables)) for element in body.elements]
    return request.call_for_no_content(
        activate_ad_hoc_elements, AdHocActivation(request.key, elements, body.cancel_remaining_instances)
    )
