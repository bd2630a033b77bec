# The types of `protocol.gateway`, whose classes are built at run time from pyzeebe's and from `added_fields`.
# ruff: noqa: N815 - the protocol names its fields in camel case

from collections.abc import MutableSequence
from typing import Any

from google.protobuf.message import Message
from pyzeebe.proto import gateway_pb2

class ActivatedJob(gateway_pb2.ActivatedJob):  # type: ignore[misc]
    userTask: UserTaskProperties
    kind: int
    listenerEventType: int
    tags: MutableSequence[bytes]
    businessId: bytes
    clientBusinessId: str
    rootProcessInstanceKey: str
    exactListenerEvent: int
    jobPriority: int
    jobLeaseToken: str
    def __init__(self, **fields: Any) -> None: ...

class CompleteJobRequest(gateway_pb2.CompleteJobRequest):  # type: ignore[misc]
    result: MutableSequence[bytes]
    businessId: bytes
    jobLeaseToken: str
    def __init__(self, **fields: Any) -> None: ...

class ActivateJobsRequest(gateway_pb2.ActivateJobsRequest):  # type: ignore[misc]
    withLease: bool
    def __init__(self, **fields: Any) -> None: ...

class FailJobRequest(gateway_pb2.FailJobRequest):  # type: ignore[misc]
    jobLeaseToken: str
    def __init__(self, **fields: Any) -> None: ...

class ThrowErrorRequest(gateway_pb2.ThrowErrorRequest):  # type: ignore[misc]
    jobLeaseToken: str
    def __init__(self, **fields: Any) -> None: ...

class UpdateJobRetriesRequest(gateway_pb2.UpdateJobRetriesRequest):  # type: ignore[misc]
    jobLeaseToken: str
    def __init__(self, **fields: Any) -> None: ...

class UpdateJobTimeoutRequest(gateway_pb2.UpdateJobTimeoutRequest):  # type: ignore[misc]
    jobLeaseToken: str
    def __init__(self, **fields: Any) -> None: ...

class CreateProcessInstanceRequest(gateway_pb2.CreateProcessInstanceRequest):  # type: ignore[misc]
    runtimeInstructions: MutableSequence[bytes]
    versionTag: bytes
    isKeyNew: bool
    tags: MutableSequence[bytes]
    businessId: bytes
    def __init__(self, **fields: Any) -> None: ...

class CreateProcessInstanceResponse(gateway_pb2.CreateProcessInstanceResponse):  # type: ignore[misc]
    tags: MutableSequence[bytes]
    businessId: bytes
    def __init__(self, **fields: Any) -> None: ...

class CreateProcessInstanceWithResultResponse(gateway_pb2.CreateProcessInstanceWithResultResponse):  # type: ignore[misc]
    tags: MutableSequence[bytes]
    businessId: bytes
    def __init__(self, **fields: Any) -> None: ...

class PublishMessageRequest(gateway_pb2.PublishMessageRequest):  # type: ignore[misc]
    businessId: bytes
    def __init__(self, **fields: Any) -> None: ...

class DeleteResourceRequest(gateway_pb2.DeleteResourceRequest):  # type: ignore[misc]
    deleteHistory: bool
    def __init__(self, **fields: Any) -> None: ...

class DeleteResourceResponse(gateway_pb2.DeleteResourceResponse):  # type: ignore[misc]
    resourceKey: str
    batchOperation: CreatedBatchOperation
    def __init__(self, **fields: Any) -> None: ...

class ModifyProcessInstanceRequest(gateway_pb2.ModifyProcessInstanceRequest):  # type: ignore[misc]
    moveInstructions: MutableSequence[bytes]
    terminateInstructions: MutableSequence[Any]  # type: ignore[assignment]

class DeployProcessResponse(gateway_pb2.DeployProcessResponse):  # type: ignore[misc]
    warnings: MutableSequence[str]
    def __init__(self, **fields: Any) -> None: ...

class DeployResourceRequest(gateway_pb2.DeployResourceRequest):  # type: ignore[misc]
    dialect: bytes
    details: bytes
    def __init__(self, **fields: Any) -> None: ...

class DeployResourceResponse(gateway_pb2.DeployResourceResponse):  # type: ignore[misc]
    receipt: bytes
    warnings: MutableSequence[str]
    def __init__(self, **fields: Any) -> None: ...

class UserTaskProperties(Message):
    action: str
    assignee: str
    candidateGroups: MutableSequence[str]
    candidateUsers: MutableSequence[str]
    changedAttributes: MutableSequence[str]
    dueDate: str
    followUpDate: str
    formKey: int
    priority: int
    userTaskKey: int
    def __init__(self, **fields: Any) -> None: ...

class JobResult(Message):
    denied: bool
    corrections: JobResultCorrections
    deniedReason: str
    activateElements: MutableSequence[JobResultActivateElement]
    isCompletionConditionFulfilled: bool
    isCancelRemainingInstances: bool
    problem: str
    def __init__(self, **fields: Any) -> None: ...

class JobResultCorrections(Message):
    assignee: str
    dueDate: str
    followUpDate: str
    candidateUsers: StringList
    candidateGroups: StringList
    priority: int
    def __init__(self, **fields: Any) -> None: ...

class JobResultActivateElement(Message):
    elementId: str
    variables: str
    def __init__(self, **fields: Any) -> None: ...

class StringList(Message):
    values: MutableSequence[str]
    def __init__(self, **fields: Any) -> None: ...

class RuntimeInstruction(Message):
    terminate: MutableSequence[RuntimeTermination]
    def __init__(self, **fields: Any) -> None: ...

class RuntimeTermination(Message):
    afterElementId: MutableSequence[str]
    def __init__(self, **fields: Any) -> None: ...

class CreatedBatchOperation(Message):
    batchOperationKey: str
    batchOperationType: int
    def __init__(self, **fields: Any) -> None: ...

class AssignProcessInstanceBusinessIdRequest(Message):
    processInstanceKey: int
    businessId: bytes
    def __init__(self, **fields: Any) -> None: ...

class AssignProcessInstanceBusinessIdResponse(Message): ...

# These two messages are unchanged, but contain extended ones.
class ActivateJobsResponse(gateway_pb2.ActivateJobsResponse):  # type: ignore[misc]
    jobs: MutableSequence[ActivatedJob]  # type: ignore[assignment]

class CreateProcessInstanceWithResultRequest(gateway_pb2.CreateProcessInstanceWithResultRequest):  # type: ignore[misc]
    request: CreateProcessInstanceRequest

# The first definition of a name counts, so this adds only the other messages.
from pyzeebe.proto.gateway_pb2 import *  # type: ignore[assignment]  # noqa: E402, F403
