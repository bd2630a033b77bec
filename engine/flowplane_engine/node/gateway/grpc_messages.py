"""The plain values of the commands that gRPC has too. Protocol buffers are only their encoding on a connection.

A client of gRPC and another node send them in that encoding. REST and the view's routes build them directly.
Variables are JSON as the client has written it, and the handler checks them.
"""

from __future__ import annotations

from operator import attrgetter
from typing import TYPE_CHECKING, Any, ClassVar, Final, Self, TypeVar

import msgspec
from google.protobuf.message import DecodeError
from msgspec import field

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT
from flowplane_engine.node.gateway.labels import add_ends, add_labels, read_ends, read_labels
from flowplane_engine.node.gateway.protocol import gateway

if TYPE_CHECKING:
    from collections.abc import Callable

_Class = TypeVar("_Class", bound="type[GrpcMessage]")

_CORRECTED_LISTS: Final = ("candidateUsers", "candidateGroups")


class GrpcMessage(msgspec.Struct, rename="camel"):
    """Has the same two methods as a protocol buffer. A class whose members are not all scalars replaces both."""

    DESCRIPTOR: ClassVar[Any]
    buffer_type: ClassVar[Any]
    read_fields: ClassVar[Any]

    def SerializeToString(self) -> bytes:  # noqa: N802
        """Return the message as bytes."""
        content: bytes = self.buffer_type(**msgspec.to_builtins(self)).SerializeToString()
        return content

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """Return the message that these bytes hold. Raises `DecodeError`, or `Refused` for an invalid value."""
        values = cls.read_fields(cls.buffer_type.FromString(content))
        if len(cls.__struct_fields__) == 1:
            return cls(*[values])
        return cls(*values)


def _encoded_as(buffer_type: Any) -> Callable[[_Class], _Class]:
    def declare(message_type: _Class) -> _Class:
        message_type.DESCRIPTOR = buffer_type.DESCRIPTOR
        message_type.buffer_type = buffer_type
        message_type.read_fields = attrgetter(*message_type.__struct_encode_fields__)
        return message_type

    return declare


class NoResult(GrpcMessage):
    """Any of the protocol's responses that have no fields."""

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        return b""

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        return cls()


# Instances ------------------------------------------------------------------------------------------------------------


@_encoded_as(gateway.CreateProcessInstanceRequest)
class InstanceStart(GrpcMessage):
    """Starts a version by its key, or else by its process id. The instance ends after any element in `ends_after`."""

    process_id: str = ""
    process_key: int = 0
    version: int = 0
    variables: str = ""
    tenant_id: str = ""
    start_at: tuple[str, ...] = ()
    ends_after: tuple[str, ...] = ()
    tags: tuple[str, ...] = ()
    business_id: str = ""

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
        return add_labels(buffer, self.tags, self.business_id)

    @classmethod
    def _read_start(cls, buffer: gateway.CreateProcessInstanceRequest) -> Self:
        start = cls(
            buffer.bpmnProcessId, buffer.processDefinitionKey, buffer.version, buffer.variables, buffer.tenantId
        )
        if buffer.startInstructions:
            start.start_at = tuple(instruction.elementId for instruction in buffer.startInstructions)
        if buffer.tags or buffer.businessId:
            start.tags, start.business_id = read_labels(buffer)
        if buffer.runtimeInstructions:
            start.ends_after = read_ends(buffer)
        return start


@_encoded_as(gateway.CreateProcessInstanceWithResultRequest)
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


@_encoded_as(gateway.CreateProcessInstanceResponse)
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


@_encoded_as(gateway.CreateProcessInstanceWithResultResponse)
class InstanceResult(StartedInstance):
    """A process instance that has completed."""


@_encoded_as(gateway.CancelProcessInstanceRequest)
class InstanceCancellation(GrpcMessage):
    """Cancels a process instance."""

    key: int = field(name="processInstanceKey")


@_encoded_as(gateway.MigrateProcessInstanceRequest)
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


@_encoded_as(gateway.SetVariablesRequest)
class VariablesWrite(GrpcMessage):
    """Writes variables of a scope."""

    key: int = field(name="elementInstanceKey")
    variables: str = ""
    is_local: bool = field(default=False, name="local")


@_encoded_as(gateway.SetVariablesResponse)
class WrittenVariables(GrpcMessage):
    """The protocol has a key for each write. This engine keeps none, so it sends the scope's key."""

    key: int


@_encoded_as(gateway.ResolveIncidentRequest)
class IncidentResolution(GrpcMessage):
    """Resolves an incident."""

    key: int = field(name="incidentKey")


# Jobs -----------------------------------------------------------------------------------------------------------------


class ReportedResult(msgspec.Struct):
    """A `JobResult` as its worker has sent it. The corrections have the protocol's names, and None changes nothing."""

    is_denied: bool = False
    denied_reason: str = ""
    corrections: dict[str, Any] = {}
    elements: list[tuple[str, str]] = []
    is_fulfilled: bool = False
    cancels_remaining: bool = False
    problem: str = ""


@_encoded_as(gateway.CompleteJobRequest)
class JobCompletion(GrpcMessage):
    """Completes a job."""

    key: int
    variables: str = ""
    lease: str = ""
    result: ReportedResult | None = None

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.CompleteJobRequest(jobKey=self.key, variables=self.variables)
        if self.lease:
            buffer.jobLeaseToken = self.lease
        if self.result is not None:
            buffer.result.append(_encode_result(self.result))
        return buffer.SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.CompleteJobRequest.FromString(content)
        completion = cls(buffer.jobKey, buffer.variables, buffer.jobLeaseToken)
        if buffer.result:
            completion.result = _decode_result(b"".join(buffer.result))
        return completion


def _encode_result(result: ReportedResult) -> bytes:
    corrections = dict(result.corrections)
    for name in _CORRECTED_LISTS:
        if corrections.get(name) is not None:
            corrections[name] = gateway.StringList(values=corrections[name])
    buffer = gateway.JobResult(
        denied=result.is_denied or None,
        deniedReason=result.denied_reason or None,
        corrections=gateway.JobResultCorrections(**corrections),
        isCompletionConditionFulfilled=result.is_fulfilled or None,
        isCancelRemainingInstances=result.cancels_remaining or None,
        problem=result.problem or None,
    )
    for element_id, variables in result.elements:
        buffer.activateElements.append(gateway.JobResultActivateElement(elementId=element_id, variables=variables))
    return buffer.SerializeToString()


def _decode_result(content: bytes) -> ReportedResult:
    """The result's `type` is ignored, because the job's kind decides which fields apply."""
    try:
        buffer = gateway.JobResult.FromString(content)
        corrections = {described.name: value for described, value in buffer.corrections.ListFields()}
        for name in _CORRECTED_LISTS:
            if name in corrections:
                corrections[name] = list(corrections[name].values)
        return ReportedResult(
            is_denied=buffer.denied,
            denied_reason=buffer.deniedReason,
            corrections=corrections,
            elements=[(element.elementId, element.variables) for element in buffer.activateElements],
            is_fulfilled=buffer.isCompletionConditionFulfilled,
            cancels_remaining=buffer.isCancelRemainingInstances,
            problem=buffer.problem,
        )
    except (DecodeError, UnicodeError):
        return ReportedResult(problem="The job's result is not a valid JobResult.")


@_encoded_as(gateway.FailJobRequest)
class JobFailure(GrpcMessage):
    """Reports that a job has failed."""

    key: int = field(name="jobKey")
    retries: int = 0
    error_message: str = ""
    back_off_ms: int = field(default=0, name="retryBackOff")
    variables: str = ""
    lease: str = field(default="", name="jobLeaseToken")


@_encoded_as(gateway.ThrowErrorRequest)
class JobError(GrpcMessage):
    """Reports a job's business error."""

    key: int = field(name="jobKey")
    error_code: str = ""
    error_message: str = ""
    variables: str = ""
    lease: str = field(default="", name="jobLeaseToken")


@_encoded_as(gateway.UpdateJobRetriesRequest)
class JobRetriesUpdate(GrpcMessage):
    """Sets a job's remaining retries."""

    key: int = field(name="jobKey")
    retries: int = 0
    lease: str = field(default="", name="jobLeaseToken")


@_encoded_as(gateway.UpdateJobTimeoutRequest)
class JobTimeoutUpdate(GrpcMessage):
    """Sets how long a worker has its job from now on."""

    key: int = field(name="jobKey")
    timeout_ms: int = field(default=0, name="timeout")
    lease: str = field(default="", name="jobLeaseToken")


# Messages, signals and decisions --------------------------------------------------------------------------------------


@_encoded_as(gateway.PublishMessageRequest)
class MessagePublication(GrpcMessage):
    """Publishes a message."""

    name: str = ""
    correlation_key: str = ""
    ttl_ms: int = field(default=0, name="timeToLive")
    message_id: str = ""
    variables: str = ""
    tenant_id: str = ""


@_encoded_as(gateway.PublishMessageResponse)
class PublishedMessage(GrpcMessage):
    """The key of a message."""

    key: int
    tenant_id: str = DEFAULT_TENANT


@_encoded_as(gateway.BroadcastSignalRequest)
class Signal(GrpcMessage):
    """Broadcasts a signal."""

    name: str = field(name="signalName")
    variables: str = ""
    tenant_id: str = ""


@_encoded_as(gateway.BroadcastSignalResponse)
class SentSignal(GrpcMessage):
    """The key of a signal."""

    key: int
    tenant_id: str = DEFAULT_TENANT


@_encoded_as(gateway.EvaluateDecisionRequest)
class DecisionEvaluation(GrpcMessage):
    """Evaluates a version by its key, or else the latest version of a decision."""

    decision_id: str = ""
    decision_key: int = 0
    variables: str = ""
    tenant_id: str = ""
