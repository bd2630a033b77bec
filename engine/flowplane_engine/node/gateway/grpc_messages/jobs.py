"""What a worker reports of its job."""

from __future__ import annotations

from typing import Any, Final, Self

import msgspec
from google.protobuf.message import DecodeError
from msgspec import field

from flowplane_engine.node.gateway.grpc_messages.encoding import (
    GrpcMessage,
    encoded_as,
)
from flowplane_engine.node.gateway.grpc_messages.labels import decode_business_id
from flowplane_engine.node.gateway.protocol import gateway

_CORRECTED_LISTS: Final = ("candidateUsers", "candidateGroups")


class ReportedResult(msgspec.Struct):
    """A `JobResult` as its worker has sent it. The corrections have the protocol's names, and None changes nothing."""

    is_denied: bool = False
    denied_reason: str = ""
    corrections: dict[str, Any] = {}
    elements: list[tuple[str, str]] = []
    is_fulfilled: bool = False
    cancels_remaining: bool = False
    problem: str = ""


@encoded_as(gateway.CompleteJobRequest)
class JobCompletion(GrpcMessage):
    """Completes a job."""

    key: int
    variables: str = ""
    lease: str = ""
    result: ReportedResult | None = None
    business_id: str = ""

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.CompleteJobRequest(jobKey=self.key, variables=self.variables)
        if self.lease:
            buffer.jobLeaseToken = self.lease
        if self.result is not None:
            buffer.result.append(_encode_result(self.result))
        if self.business_id:
            buffer.businessId = self.business_id.encode()
        return buffer.SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.CompleteJobRequest.FromString(content)
        completion = cls(buffer.jobKey, buffer.variables, buffer.jobLeaseToken)
        if buffer.businessId:
            completion.business_id = decode_business_id(buffer.businessId)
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
    except DecodeError, UnicodeError:
        return ReportedResult(problem="The job's result is not a valid JobResult.")


@encoded_as(gateway.FailJobRequest)
class JobFailure(GrpcMessage):
    """Reports that a job has failed."""

    key: int = field(name="jobKey")
    retries: int = 0
    error_message: str = ""
    back_off_ms: int = field(default=0, name="retryBackOff")
    variables: str = ""
    lease: str = field(default="", name="jobLeaseToken")


@encoded_as(gateway.ThrowErrorRequest)
class JobError(GrpcMessage):
    """Reports a job's business error."""

    key: int = field(name="jobKey")
    error_code: str = ""
    error_message: str = ""
    variables: str = ""
    lease: str = field(default="", name="jobLeaseToken")


@encoded_as(gateway.UpdateJobRetriesRequest)
class JobRetriesUpdate(GrpcMessage):
    """Sets a job's remaining retries."""

    key: int = field(name="jobKey")
    retries: int = 0
    lease: str = field(default="", name="jobLeaseToken")


@encoded_as(gateway.UpdateJobTimeoutRequest)
class JobTimeoutUpdate(GrpcMessage):
    """Sets how long a worker has its job from now on."""

    key: int = field(name="jobKey")
    timeout_ms: int = field(default=0, name="timeout")
    lease: str = field(default="", name="jobLeaseToken")
