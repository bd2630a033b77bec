"""The deployment of files and the deletion of a version, and their results."""

from __future__ import annotations

import json
from typing import Any, ClassVar, Final, Self

import msgspec
from msgspec import field

from flowplane_engine.core.commands.deployment_records import DeploymentDetails
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT, invalid_argument, read_dialect
from flowplane_engine.node.gateway.grpc_messages.encoding import (
    GrpcMessage,
    MessagePart,
    encoded_as,
    has_wrong_type,
    read_part,
)
from flowplane_engine.node.gateway.own_protocol import DeploymentReceipt
from flowplane_engine.node.gateway.protocol import gateway
from flowplane_engine.protocol.refusals import Refused, RpcStatus

_BATCH_TYPES: Final = {"DELETE_PROCESS_INSTANCE": 4, "DELETE_DECISION_INSTANCE": 9}


@encoded_as(gateway.DeployResourceRequest)
class Deployment(GrpcMessage):
    """Deploys files, each with its name. With `details`, the deployment gets a record, as in Camunda 7."""

    files: list[tuple[str, bytes]]
    tenant_id: str = ""
    dialect: DialectChoice = DialectChoice.IF_REFUSED
    details: DeploymentDetails | None = None

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.DeployResourceRequest(tenantId=self.tenant_id)
        for name, content in self.files:
            buffer.resources.add(name=name, content=content)
        if self.dialect:
            buffer.dialect = self.dialect.encode()
        if self.details is not None:
            buffer.details = msgspec.msgpack.encode(self.details)
        return buffer.SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.DeployResourceRequest.FromString(content)
        files = [(resource.name, resource.content) for resource in buffer.resources]
        deployment = cls(files, buffer.tenantId, read_dialect(buffer.dialect))
        if buffer.details:
            try:
                deployment.details = msgspec.msgpack.decode(buffer.details, type=DeploymentDetails)
            except msgspec.DecodeError, UnicodeError:
                raise invalid_argument("The deployment's details are not valid.") from None
        return deployment


@encoded_as(gateway.DeployProcessRequest)
class ProcessDeployment(GrpcMessage):
    """Deploys files by the older call, which has no options."""

    files: list[tuple[str, bytes]]

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.DeployProcessRequest()
        for name, content in self.files:
            buffer.processes.add(name=name, definition=content)
        return buffer.SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.DeployProcessRequest.FromString(content)
        return cls([(process.name, process.definition) for process in buffer.processes])


class DeployedProcess(MessagePart):
    """A version of a process."""

    FIELD: ClassVar = "process"

    id: str = field(default="", name="bpmnProcessId")
    version: int = 0
    key: int = field(default=0, name="processDefinitionKey")
    resource_name: str = ""
    tenant_id: str = DEFAULT_TENANT


class DeployedForm(MessagePart):
    """A version of a form."""

    FIELD: ClassVar = "form"

    id: str = field(default="", name="formId")
    version: int = 0
    key: int = field(default=0, name="formKey")
    resource_name: str = ""
    tenant_id: str = DEFAULT_TENANT


class DeployedDecisionFile(MessagePart):
    """A version of a DMN file."""

    FIELD: ClassVar = "decisionRequirements"

    id: str = field(default="", name="dmnDecisionRequirementsId")
    version: int = 0
    key: int = field(default=0, name="decisionRequirementsKey")
    resource_name: str = ""
    name: str = field(default="", name="dmnDecisionRequirementsName")
    tenant_id: str = DEFAULT_TENANT


class DeployedDecision(MessagePart):
    """A version of a decision in a DMN file."""

    FIELD: ClassVar = "decision"

    id: str = field(default="", name="dmnDecisionId")
    version: int = 0
    key: int = field(default=0, name="decisionKey")
    name: str = field(default="", name="dmnDecisionName")
    file_id: str = field(default="", name="dmnDecisionRequirementsId")
    file_key: int = field(default=0, name="decisionRequirementsKey")
    tenant_id: str = DEFAULT_TENANT


DeployedModel = DeployedProcess | DeployedForm | DeployedDecisionFile | DeployedDecision
_MODELS_BY_FIELD: Final[dict[str, Any]] = {kind.FIELD: kind for kind in DeployedModel.__args__}


@encoded_as(gateway.DeployResourceResponse)
class DeployedModels(GrpcMessage):
    """The models of a deployment. One with a record has a `receipt` in the place of a key."""

    key: int
    models: list[DeployedModel]
    warnings: list[dict[str, str]] = []
    receipt: DeploymentReceipt | None = None

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.DeployResourceResponse(key=self.key, tenantId=DEFAULT_TENANT)
        for model in self.models:
            buffer.deployments.add(**{model.FIELD: msgspec.to_builtins(model)})
        if self.receipt is not None:
            buffer.receipt = self.receipt.SerializeToString()
        if self.warnings:
            buffer.warnings.append(json.dumps(self.warnings))
        return buffer.SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.DeployResourceResponse.FromString(content)
        deployed = cls(buffer.key, [], _read_warnings(buffer))
        for item in buffer.deployments:
            for described, model in item.ListFields():
                deployed.models.append(read_part(model, _MODELS_BY_FIELD[described.name]))
        if buffer.receipt:
            deployed.receipt = DeploymentReceipt.FromString(buffer.receipt)
        return deployed


@encoded_as(gateway.DeployProcessResponse)
class DeployedProcesses(DeployedModels):
    """The response to the older call, whose models are all processes."""

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.DeployProcessResponse(key=self.key, processes=msgspec.to_builtins(self.models))
        if self.warnings:
            buffer.warnings.append(json.dumps(self.warnings))
        return buffer.SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.DeployProcessResponse.FromString(content)
        return cls(buffer.key, [read_part(it, DeployedProcess) for it in buffer.processes], _read_warnings(buffer))


def _read_warnings(buffer: gateway.DeployResourceResponse | gateway.DeployProcessResponse) -> list[dict[str, str]]:
    warnings = []
    for text in reversed(buffer.warnings):
        warnings += json.loads(text)
    return warnings


@encoded_as(gateway.DeleteResourceRequest)
class ResourceDeletion(GrpcMessage, omit_defaults=True):
    """Deletes a version of a process, a DMN file or a form."""

    key: int = field(name="resourceKey")
    deletes_history: bool = field(default=False, name="deleteHistory")

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.DeleteResourceRequest.FromString(content)
        if has_wrong_type(buffer, "deleteHistory"):
            raise Refused("deleteHistory must be true or false. Nothing was done.", RpcStatus.UNIMPLEMENTED)
        return cls(buffer.resourceKey, buffer.deleteHistory)


@encoded_as(gateway.DeleteResourceResponse)
class DeletedResource(GrpcMessage):
    """A deleted version. `batch` is the batch operation that deletes its history, as REST describes it."""

    key: int
    batch: dict[str, str] | None = None

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.DeleteResourceResponse(resourceKey=str(self.key))
        if self.batch:
            buffer.batchOperation.batchOperationKey = self.batch["batchOperationKey"]
            buffer.batchOperation.batchOperationType = _BATCH_TYPES[self.batch["batchOperationType"]]
        return buffer.SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.DeleteResourceResponse.FromString(content)
        deleted = cls(int(buffer.resourceKey or 0))
        if batch_key := buffer.batchOperation.batchOperationKey:
            (kind,) = (name for name, it in _BATCH_TYPES.items() if it == buffer.batchOperation.batchOperationType)
            deleted.batch = {"batchOperationKey": batch_key, "batchOperationType": kind}
        return deleted
