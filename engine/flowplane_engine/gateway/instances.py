"""Calls that start, change and end process instances."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.instances import ElementInstance, Incident
from flowplane_engine.core.modification import Activation, Modification
from flowplane_engine.core.variables import select
from flowplane_engine.gateway.arguments import (
    DEFAULT_TENANT,
    check_tenant,
    invalid_argument,
    limit_duration,
    read_variables,
    refuse_later_field,
)
from flowplane_engine.gateway.business_ids import add_business_id, read_business_id
from flowplane_engine.gateway.own_protocol import AdHocActivation, Done, InstanceModification
from flowplane_engine.gateway.protocol import gateway
from flowplane_engine.node.waiters import MAX_RESPONSE_BYTES
from flowplane_engine.rpc import RpcError, RpcStatus
from flowplane_engine.rpc.trace_context import TRACEPARENT

if TYPE_CHECKING:
    from flowplane_engine.node.partition import Partition

DEFAULT_RESULT_TIMEOUT_MS = 15_000
# Fields that change what runs, and are newer than our classes of the protocol.
RUNTIME_INSTRUCTIONS_FIELD = 8
MOVE_INSTRUCTIONS_FIELD = 5
TERMINATED_ELEMENT_ID_FIELD = 2


class InstanceCalls:
    """The calls about process instances."""

    def __init__(self, partition: Partition) -> None:
        self._partition = partition

    async def create(self, request: gateway.CreateProcessInstanceRequest) -> gateway.CreateProcessInstanceResponse:
        """Start an instance."""
        arguments = _read_creation(request)
        instance = await self._partition.submit(self._partition.engine.create_instance, **arguments)
        process = instance.element.process
        response = gateway.CreateProcessInstanceResponse(
            processDefinitionKey=process.key,
            bpmnProcessId=process.id,
            version=process.version,
            processInstanceKey=instance.key,
            tenantId=DEFAULT_TENANT,
        )
        return add_business_id(response, arguments["business_id"])

    async def create_with_result(
        self, request: gateway.CreateProcessInstanceWithResultRequest
    ) -> gateway.CreateProcessInstanceWithResultResponse:
        """Start an instance, and respond with its variables once it has completed."""
        arguments = _read_creation(request.request)
        timeout_ms = limit_duration(request.requestTimeout) if request.requestTimeout > 0 else DEFAULT_RESULT_TIMEOUT_MS
        try:
            instance = self._partition.begin(self._partition.engine.create_instance, **arguments)
        except CommandRejected:
            # A deposed leader would not know the latest deployments.
            await self._partition.wait_for_disk()
            raise
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                end = await self._partition.wait_for_end(instance.key)
        except TimeoutError:
            message = f"The process instance {instance.key} has not completed within {timeout_ms} ms."
            self._partition.check_leading()
            # It may have been paged out meanwhile.
            message += f" {_describe_progress(self._partition.engine.state.find_instance(instance.key) or instance)}"
            # The caller may act on these keys.
            await self._partition.wait_for_disk()
            raise RpcError(RpcStatus.DEADLINE_EXCEEDED, message) from None
        # Avoid a status that clients retry, because a retry would start another instance.
        if not end.is_completed:
            raise RpcError(RpcStatus.ABORTED, f"The process instance {end.key} was cancelled, so it has no result.")
        variables = select(end.variables, frozenset(request.fetchVariables))
        if len(variables) > MAX_RESPONSE_BYTES:
            raise RpcError(
                RpcStatus.ABORTED,
                f"The process instance {end.key} has completed, but its result takes {len(variables)} bytes, and a "
                f"client can receive {MAX_RESPONSE_BYTES}. Name the variables that you need in fetchVariables.",
            )
        process = instance.element.process
        response = gateway.CreateProcessInstanceWithResultResponse(
            processDefinitionKey=process.key,
            bpmnProcessId=process.id,
            version=process.version,
            processInstanceKey=instance.key,
            variables=variables.decode(),
            tenantId=DEFAULT_TENANT,
        )
        return add_business_id(response, arguments["business_id"])

    async def cancel(self, request: gateway.CancelProcessInstanceRequest) -> gateway.CancelProcessInstanceResponse:
        """Cancel an instance."""
        await self._partition.submit(self._partition.engine.cancel_instance, request.processInstanceKey)
        return gateway.CancelProcessInstanceResponse()

    async def modify(self, request: gateway.ModifyProcessInstanceRequest) -> gateway.ModifyProcessInstanceResponse:
        """Activate or terminate elements of an instance."""
        refuse_later_field(
            request,
            MOVE_INSTRUCTIONS_FIELD,
            "This engine takes moveInstructions by REST only. Or activate the target and terminate the source.",
        )
        for termination in request.terminateInstructions:
            refuse_later_field(
                termination,
                TERMINATED_ELEMENT_ID_FIELD,
                "This engine terminates an element by its id only by REST. Give its elementInstanceKey.",
            )
        activations = []
        for instruction in request.activateInstructions:
            variables = [(item.scopeId, read_variables(item.variables)) for item in instruction.variableInstructions]
            activations.append(
                Activation(instruction.elementId, variables, max(instruction.ancestorElementInstanceKey, 0))
            )
        terminations = [instruction.elementInstanceKey for instruction in request.terminateInstructions]
        await self.apply(InstanceModification(request.processInstanceKey, Modification(activations, terminations)))
        return gateway.ModifyProcessInstanceResponse()

    async def apply(self, request: InstanceModification) -> Done:
        """Modify an instance in any of the ways that REST offers."""
        await self._partition.submit(self._partition.engine.modify_instance, request.key, request.modification)
        return Done()

    async def activate_ad_hoc_elements(self, request: AdHocActivation) -> Done:
        """Activate elements of an ad hoc subprocess."""
        command = self._partition.engine.activate_ad_hoc_elements
        await self._partition.submit(
            command, request.key, request.elements, cancels_remaining=request.cancels_remaining
        )
        return Done()

    async def migrate(self, request: gateway.MigrateProcessInstanceRequest) -> gateway.MigrateProcessInstanceResponse:
        """Migrate an instance to another version of its process."""
        plan = request.migrationPlan
        element_ids: dict[str, str] = {}
        for mapping in plan.mappingInstructions:
            if mapping.sourceElementId in element_ids:
                raise invalid_argument(f"The element {mapping.sourceElementId!r} is mapped twice.")
            element_ids[mapping.sourceElementId] = mapping.targetElementId
        await self._partition.submit(
            self._partition.engine.migrate_instance,
            request.processInstanceKey,
            plan.targetProcessDefinitionKey,
            element_ids,
        )
        return gateway.MigrateProcessInstanceResponse()

    async def set_variables(self, request: gateway.SetVariablesRequest) -> gateway.SetVariablesResponse:
        """Write variables of a scope."""
        await self._partition.submit(
            self._partition.engine.set_variables,
            request.elementInstanceKey,
            read_variables(request.variables),
            is_local=request.local,
        )
        # The protocol has a key for each such change. This engine keeps none: the scope's is the nearest to it.
        return gateway.SetVariablesResponse(key=request.elementInstanceKey)

    async def resolve_incident(self, request: gateway.ResolveIncidentRequest) -> gateway.ResolveIncidentResponse:
        """Resolve an incident and retry the failed step."""
        await self._partition.submit(self._partition.engine.resolve_incident, request.incidentKey)
        return gateway.ResolveIncidentResponse()


def _describe_progress(instance: ElementInstance) -> str:
    """Describe an incident that blocks a process instance, if there is one."""
    pending = [instance]
    while pending:
        current = pending.pop()
        for wait in current.waits:
            if isinstance(wait, Incident):
                return f"It has the incident {wait.key} at {current.element.id!r}: {wait.message}"
        pending += current.children
    return "It is still running."


def _read_creation(request: gateway.CreateProcessInstanceRequest) -> dict[str, Any]:
    """Return the arguments for `Engine.create_instance`."""
    check_tenant(request.tenantId)
    refuse_later_field(
        request,
        RUNTIME_INSTRUCTIONS_FIELD,
        "This engine cannot end an instance after a chosen element. Leave runtimeInstructions out.",
    )
    if not request.bpmnProcessId and not request.processDefinitionKey:
        raise invalid_argument("Name the process, by bpmnProcessId or processDefinitionKey.")
    return {
        "process_id": request.bpmnProcessId,
        "version": request.version,
        "process_key": request.processDefinitionKey,
        "variables": read_variables(request.variables),
        "start_at": [instruction.elementId for instruction in request.startInstructions],
        "traceparent": TRACEPARENT.get(),
        "business_id": read_business_id(request),
    }
