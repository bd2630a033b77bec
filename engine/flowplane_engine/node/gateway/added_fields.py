"""The fields, messages and methods that the engine adds to the gateway protocol as pyzeebe describes it.

Numbers below 1000 are those of the official clients from 8.8 on. Higher numbers are the engine's own, and carry between
nodes what the protocol has no field for. Nodes of neighbouring releases exchange them, so a number never changes.

A text or message in a client's request is declared as `bytes`, and its handler decodes it. Otherwise a malformed value
would make the whole request unreadable, and the handler could neither explain nor ignore it.

`message_types.pyi` declares the same fields for the type checker.
"""

from __future__ import annotations

from typing import Final, NamedTuple


class AddedField(NamedTuple):
    """A field of a message. `type_name` is a scalar type of protocol buffers, or one of `ADDED_MESSAGES`."""

    name: str
    number: int
    type_name: str
    is_repeated: bool = False


ADDED_FIELDS: Final = {
    "ActivatedJob": [
        AddedField("userTask", 15, "UserTaskProperties"),
        AddedField("kind", 16, "int32"),
        AddedField("listenerEventType", 17, "int32"),
        AddedField("tags", 18, "bytes", is_repeated=True),
        # Clients read this field. Nodes read `businessId`, because earlier releases send only that one.
        AddedField("clientBusinessId", 20, "string"),
        AddedField("businessId", 1000, "bytes"),
        AddedField("rootProcessInstanceKey", 1001, "string"),
        # This holds a `ListenerEvent`, because `listenerEventType` has no value for two of the events.
        AddedField("exactListenerEvent", 1002, "int32"),
        AddedField("jobPriority", 1010, "int32"),
        AddedField("jobLeaseToken", 1020, "string"),
    ],
    "ActivateJobsRequest": [AddedField("withLease", 1020, "bool")],
    "CompleteJobRequest": [
        # These are the parts of one `JobResult`. Protocol buffers merge a message that is sent several times.
        AddedField("result", 3, "bytes", is_repeated=True),
        AddedField("businessId", 5, "bytes"),
        AddedField("jobLeaseToken", 1020, "string"),
    ],
    "FailJobRequest": [AddedField("jobLeaseToken", 1020, "string")],
    "ThrowErrorRequest": [AddedField("jobLeaseToken", 1020, "string")],
    "UpdateJobRetriesRequest": [AddedField("jobLeaseToken", 1020, "string")],
    "UpdateJobTimeoutRequest": [AddedField("jobLeaseToken", 1020, "string")],
    "CreateProcessInstanceRequest": [
        # Each is a `RuntimeInstruction`.
        AddedField("runtimeInstructions", 8, "bytes", is_repeated=True),
        AddedField("tags", 9, "bytes", is_repeated=True),
        AddedField("businessId", 10, "bytes"),
        AddedField("versionTag", 11, "bytes"),
        AddedField("isKeyNew", 1030, "bool"),
    ],
    "CreateProcessInstanceResponse": [
        AddedField("tags", 6, "bytes", is_repeated=True),
        AddedField("businessId", 7, "bytes"),
    ],
    "CreateProcessInstanceWithResultResponse": [
        AddedField("tags", 7, "bytes", is_repeated=True),
        AddedField("businessId", 8, "bytes"),
    ],
    "DeleteResourceRequest": [AddedField("deleteHistory", 3, "bool")],
    "DeleteResourceResponse": [
        AddedField("resourceKey", 1, "string"),
        AddedField("batchOperation", 2, "CreatedBatchOperation"),
    ],
    "DeployProcessResponse": [AddedField("warnings", 2047, "string", is_repeated=True)],
    # `details` holds `DeploymentDetails`, and `receipt` holds a `DeploymentReceipt`.
    "DeployResourceRequest": [AddedField("dialect", 1000, "bytes"), AddedField("details", 1001, "bytes")],
    "DeployResourceResponse": [
        AddedField("receipt", 1001, "bytes"),
        AddedField("warnings", 2047, "string", is_repeated=True),
    ],
    "ModifyProcessInstanceRequest": [AddedField("moveInstructions", 5, "bytes", is_repeated=True)],
    "ModifyProcessInstanceRequest.TerminateInstruction": [AddedField("elementId", 2, "bytes")],
    "PublishMessageRequest": [AddedField("businessId", 7, "bytes")],
}

ADDED_MESSAGES: Final[dict[str, list[AddedField]]] = {
    "UserTaskProperties": [
        AddedField("action", 1, "string"),
        AddedField("assignee", 2, "string"),
        AddedField("candidateGroups", 3, "string", is_repeated=True),
        AddedField("candidateUsers", 4, "string", is_repeated=True),
        AddedField("changedAttributes", 5, "string", is_repeated=True),
        AddedField("dueDate", 6, "string"),
        AddedField("followUpDate", 7, "string"),
        AddedField("formKey", 8, "int64"),
        AddedField("priority", 9, "int64"),
        AddedField("userTaskKey", 10, "int64"),
    ],
    "JobResult": [
        AddedField("denied", 1, "bool"),
        AddedField("corrections", 2, "JobResultCorrections"),
        AddedField("deniedReason", 3, "string"),
        AddedField("activateElements", 5, "JobResultActivateElement", is_repeated=True),
        AddedField("isCompletionConditionFulfilled", 6, "bool"),
        AddedField("isCancelRemainingInstances", 7, "bool"),
        # The node that has read a REST body says here why the client's result is not valid.
        AddedField("problem", 1001, "string"),
    ],
    "JobResultCorrections": [
        AddedField("assignee", 1, "string"),
        AddedField("dueDate", 2, "string"),
        AddedField("followUpDate", 3, "string"),
        AddedField("candidateUsers", 4, "StringList"),
        AddedField("candidateGroups", 5, "StringList"),
        AddedField("priority", 6, "int64"),
    ],
    "JobResultActivateElement": [
        AddedField("elementId", 1, "string"),
        AddedField("variables", 2, "string"),
    ],
    "StringList": [AddedField("values", 1, "string", is_repeated=True)],
    # Clients send these two fields once. They are repeated here, so that a second value is noticed and refused.
    "RuntimeInstruction": [AddedField("terminate", 1, "RuntimeTermination", is_repeated=True)],
    "RuntimeTermination": [AddedField("afterElementId", 1, "string", is_repeated=True)],
    "CreatedBatchOperation": [
        AddedField("batchOperationKey", 1, "string"),
        AddedField("batchOperationType", 2, "int32"),
    ],
    "AssignProcessInstanceBusinessIdRequest": [
        AddedField("processInstanceKey", 1, "int64"),
        AddedField("businessId", 2, "bytes"),
    ],
    "AssignProcessInstanceBusinessIdResponse": [],
}

# The messages of each method have its name, followed by `Request` and `Response`.
ADDED_METHODS: Final = ("AssignProcessInstanceBusinessId",)
