"""The starts and changes of process instances, and their results."""

from __future__ import annotations

from typing import Self

from msgspec import field

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT, invalid_argument
from flowplane_engine.node.gateway.grpc_messages.encoding import (
    GrpcMessage,
    MessagePart,
    encoded_as,
    has_wrong_type,
    read_part,
)
from flowplane_engine.node.gateway.grpc_messages.labels import (
    add_ends,
    add_labels,
    decode_business_id,
    read_ends,
    read_labels,
)
from flowplane_engine.node.gateway.protocol import gateway
from flowplane_engine.protocol.refusals import Refused, RpcStatus


@encoded_as(gateway.CreateProcessInstanceRequest)
class InstanceStart(GrpcMessage):
    """Starts a version by its key, or else by its process id. The instance ends after any element in `ends_after`.

    `is_key_new`: the homes of its idempotency key have not known that key, and have passed it to its business id's.
    """

    process_id: str = ""
    process_key: int = 0
    version: int = 0
    variables: str = ""
    tenant_id: str = ""
    start_at: tuple[str, ...] = ()
    ends_after: tuple[str, ...] = ()
    tags: tuple[str, ...] = ()
    business_id: str = ""
    is_key_new: bool = False

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        return self._write_start().SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        return cls._read_start(gateway.CreateProcessInstanceRequest.FromString(content))

    def _write_start(self) -> gateway.CreateProcessInstanceRequest:
        buffer = gateway.CreateProcessInstanceRequest(
            bpmnProcessId=self.process_id,
            processDefinitionKey=self.process_key,
            version=self.version,
            variables=self.variables,
            tenantId=self.tenant_id,
        )
        for element_id in self.start_at:
            buffer.startInstructions.add(elementId=element_id)
        add_ends(buffer, self.ends_after)
        if self.is_key_new:
            buffer.isKeyNew = True
        return add_labels(buffer, self.tags, self.business_id)

    @classmethod
    def _read_start(cls, buffer: gateway.CreateProcessInstanceRequest) -> Self:
        if buffer.versionTag:
            raise invalid_argument("This engine cannot start a process by its versionTag. Give the version or its key.")
        start = cls(
            buffer.bpmnProcessId, buffer.processDefinitionKey, buffer.version, buffer.variables, buffer.tenantId
        )
        if buffer.startInstructions:
            start.start_at = tuple(instruction.elementId for instruction in buffer.startInstructions)
        if buffer.tags or buffer.businessId:
            start.tags, start.business_id = read_labels(buffer)
            start.is_key_new = buffer.isKeyNew
        if buffer.runtimeInstructions:
            start.ends_after = read_ends(buffer)
        return start


@encoded_as(gateway.CreateProcessInstanceWithResultRequest)
class AwaitedStart(InstanceStart):
    """A start whose client waits for the instance's variables: for those named, or else for all."""

    timeout_ms: int = 0
    variable_names: tuple[str, ...] = ()

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.CreateProcessInstanceWithResultRequest(
            request=self._write_start(), requestTimeout=self.timeout_ms, fetchVariables=self.variable_names
        )
        return buffer.SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.CreateProcessInstanceWithResultRequest.FromString(content)
        start = cls._read_start(buffer.request)
        start.timeout_ms = buffer.requestTimeout
        start.variable_names = tuple(buffer.fetchVariables)
        return start


@encoded_as(gateway.CreateProcessInstanceResponse)
class StartedInstance(GrpcMessage):
    """A new process instance. It has `variables` only as an `InstanceResult`."""

    key: int
    process_key: int
    process_id: str
    version: int
    tags: tuple[str, ...] = ()
    business_id: str = ""
    variables: bytes = b""

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = self.buffer_type(
            processInstanceKey=self.key,
            processDefinitionKey=self.process_key,
            bpmnProcessId=self.process_id,
            version=self.version,
            tenantId=DEFAULT_TENANT,
        )
        if self.tags or self.business_id:
            add_labels(buffer, self.tags, self.business_id)
        if self.variables:
            buffer.variables = self.variables.decode()
        content: bytes = buffer.SerializeToString()
        return content

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = cls.buffer_type.FromString(content)
        started = cls(buffer.processInstanceKey, buffer.processDefinitionKey, buffer.bpmnProcessId, buffer.version)
        started.tags, started.business_id = read_labels(buffer)
        started.variables = getattr(buffer, "variables", "").encode()
        return started


@encoded_as(gateway.CreateProcessInstanceWithResultResponse)
class InstanceResult(StartedInstance):
    """A process instance that has completed."""


@encoded_as(gateway.CancelProcessInstanceRequest)
class InstanceCancellation(GrpcMessage):
    """Cancels a process instance."""

    key: int = field(name="processInstanceKey")


@encoded_as(gateway.AssignProcessInstanceBusinessIdRequest)
class IdAssignment(GrpcMessage):
    """Gives a running instance a business id."""

    key: int
    business_id: str

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.AssignProcessInstanceBusinessIdRequest(
            processInstanceKey=self.key, businessId=self.business_id.encode()
        )
        return buffer.SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.AssignProcessInstanceBusinessIdRequest.FromString(content)
        return cls(buffer.processInstanceKey, decode_business_id(buffer.businessId))


@encoded_as(gateway.MigrateProcessInstanceRequest)
class InstanceMigration(GrpcMessage):
    """Migrates an instance. Each mapping has the id of an element, and that of its target."""

    key: int
    target_process_key: int
    mappings: list[tuple[str, str]]

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.MigrateProcessInstanceRequest(processInstanceKey=self.key)
        buffer.migrationPlan.targetProcessDefinitionKey = self.target_process_key
        for source_id, target_id in self.mappings:
            buffer.migrationPlan.mappingInstructions.add(sourceElementId=source_id, targetElementId=target_id)
        return buffer.SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.MigrateProcessInstanceRequest.FromString(content)
        plan = buffer.migrationPlan
        mappings = [(mapping.sourceElementId, mapping.targetElementId) for mapping in plan.mappingInstructions]
        return cls(buffer.processInstanceKey, plan.targetProcessDefinitionKey, mappings)


class ScopeVariables(MessagePart):
    """Variables for the scope with an element's id, or else for the process instance."""

    variables: str = ""
    scope_id: str = ""


class ElementActivation(MessagePart):
    """Activates an element. A key of 0 or below chooses no ancestor."""

    element_id: str = ""
    ancestor_key: int = field(default=0, name="ancestorElementInstanceKey")
    variables: list[ScopeVariables] = field(default_factory=list, name="variableInstructions")


class ElementTermination(MessagePart):
    """Terminates an element instance."""

    key: int = field(default=0, name="elementInstanceKey")


@encoded_as(gateway.ModifyProcessInstanceRequest)
class ElementChanges(GrpcMessage):
    """Modifies an instance in the ways that gRPC offers."""

    key: int = field(default=0, name="processInstanceKey")
    activations: list[ElementActivation] = field(default_factory=list, name="activateInstructions")
    terminations: list[ElementTermination] = field(default_factory=list, name="terminateInstructions")

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.ModifyProcessInstanceRequest.FromString(content)
        if buffer.moveInstructions or has_wrong_type(buffer, "moveInstructions"):
            reason = "This engine takes moveInstructions by REST only. Or activate the target and terminate the source."
            raise Refused(reason, RpcStatus.UNIMPLEMENTED)
        for termination in buffer.terminateInstructions:
            if termination.HasField("elementId") or has_wrong_type(termination, "elementId"):
                reason = "This engine terminates an element by its id only by REST. Give its elementInstanceKey."
                raise Refused(reason, RpcStatus.UNIMPLEMENTED)
        return read_part(buffer, cls)


@encoded_as(gateway.SetVariablesRequest)
class VariablesWrite(GrpcMessage):
    """Writes variables of a scope."""

    key: int = field(name="elementInstanceKey")
    variables: str = ""
    is_local: bool = field(default=False, name="local")


@encoded_as(gateway.SetVariablesResponse)
class WrittenVariables(GrpcMessage):
    """The protocol has a key for each write. This engine keeps none, so it sends the scope's key."""

    key: int


@encoded_as(gateway.ResolveIncidentRequest)
class IncidentResolution(GrpcMessage):
    """Resolves an incident."""

    key: int = field(name="incidentKey")
