"""A worker's request for jobs, and the jobs that it gets."""

from __future__ import annotations

from typing import Final, Self

import msgspec

from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT
from flowplane_engine.node.gateway.grpc_messages.encoding import GrpcMessage, MessagePart, encoded_as, read_part
from flowplane_engine.node.gateway.grpc_messages.labels import add_labels, read_labels
from flowplane_engine.node.gateway.protocol import gateway

# The values of `listenerEventType`, in the order of their numbers.
_EVENTS: Final = ("ASSIGNING", "CANCELING", "COMPLETING", "CREATING", "END", "START", "UNSPECIFIED", "UPDATING")
# Every other job must carry this value, because a client reads a missing one as ASSIGNING.
_NO_EVENT: Final = _EVENTS.index("UNSPECIFIED")
# In a response, this announces the field `jobs`, and the length of a job follows in groups of seven bits.
_JOB_TAG: Final = 0x0A
_MORE_BITS: Final = 0x80


@encoded_as(gateway.StreamActivatedJobsRequest)
class JobSubscription(GrpcMessage):
    """Asks for the jobs of a type as they appear, with the named variables or else with all."""

    type: str = ""
    worker: str = ""
    timeout_ms: int = msgspec.field(default=0, name="timeout")
    variable_names: tuple[str, ...] = msgspec.field(default=(), name="fetchVariable")
    tenant_ids: tuple[str, ...] = ()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        job_type, worker, timeout_ms, names, tenant_ids, *others = cls.read_fields(cls.buffer_type.FromString(content))
        return cls(job_type, worker, timeout_ms, tuple(names), tuple(tenant_ids), *others)


@encoded_as(gateway.ActivateJobsRequest)
class JobPoll(JobSubscription, omit_defaults=True):
    """Asks once for up to `limit` jobs. It waits for a first one by default, and not at all if `wait_ms` is below 0."""

    limit: int = msgspec.field(default=0, name="maxJobsToActivate")
    wait_ms: int = msgspec.field(default=0, name="requestTimeout")
    with_lease: bool = False


class ListenedTask(MessagePart):
    """The user task of a task listener's job."""

    action: str = ""
    assignee: str | None = None
    candidate_groups: list[str] = []
    candidate_users: list[str] = []
    changed_attributes: list[str] = []
    due_date: str | None = None
    follow_up_date: str | None = None
    form_key: int | None = None
    priority: int = 0
    user_task_key: int = 0


@encoded_as(gateway.ActivatedJob)
class ActivatedJob(GrpcMessage):
    """A job for a worker. Its headers and variables are JSON.

    Attributes:
        root_key: the top-level instance, if another instance has called this job's.
        encoded: the job's bytes, once they are known. Their number limits a response in every protocol.
    """

    key: int
    type: str
    instance_key: int
    process_id: str
    process_version: int
    process_key: int
    element_id: str
    element_instance_key: int
    headers: bytes
    worker: str
    retries: int
    deadline: int
    variables: bytes
    priority: int = 0
    lease: str = ""
    kind: JobKind = JobKind.BPMN_ELEMENT
    listener_event: ListenerEvent = ListenerEvent.UNSPECIFIED
    user_task: ListenedTask | None = None
    tags: tuple[str, ...] = ()
    business_id: str = ""
    root_key: int = 0
    encoded: bytes = b""

    def measure(self) -> int:
        """Return the job's size. The job must not change afterwards."""
        buffer = gateway.ActivatedJob(
            key=self.key,
            type=self.type,
            processInstanceKey=self.instance_key,
            bpmnProcessId=self.process_id,
            processDefinitionVersion=self.process_version,
            processDefinitionKey=self.process_key,
            elementId=self.element_id,
            elementInstanceKey=self.element_instance_key,
            customHeaders=self.headers,
            worker=self.worker,
            retries=self.retries,
            deadline=self.deadline,
            variables=self.variables,
            tenantId=DEFAULT_TENANT,
            listenerEventType=_NO_EVENT,
        )
        if self.priority:
            buffer.jobPriority = self.priority
        if self.lease:
            buffer.jobLeaseToken = self.lease
        if self.kind:
            buffer.kind = self.kind
            buffer.exactListenerEvent = self.listener_event
            if self.listener_event.name in _EVENTS:
                buffer.listenerEventType = _EVENTS.index(self.listener_event.name)
        if self.user_task is not None:
            buffer.userTask.CopyFrom(gateway.UserTaskProperties(**msgspec.to_builtins(self.user_task)))
        if self.tags or self.business_id:
            add_labels(buffer, self.tags, self.business_id)
            if self.business_id:
                buffer.clientBusinessId = self.business_id
        if self.root_key:
            buffer.rootProcessInstanceKey = str(self.root_key)
        self.encoded = buffer.SerializeToString()
        return len(self.encoded)

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        if not self.encoded:
            self.measure()
        return self.encoded

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        return cls.from_buffer(gateway.ActivatedJob.FromString(content))

    @classmethod
    def from_buffer(cls, buffer: gateway.ActivatedJob) -> Self:
        """Return the job that another node has activated."""
        job = cls(
            buffer.key,
            buffer.type,
            buffer.processInstanceKey,
            buffer.bpmnProcessId,
            buffer.processDefinitionVersion,
            buffer.processDefinitionKey,
            buffer.elementId,
            buffer.elementInstanceKey,
            buffer.customHeaders.encode(),
            buffer.worker,
            buffer.retries,
            buffer.deadline,
            buffer.variables.encode(),
            buffer.jobPriority,
            buffer.jobLeaseToken,
            root_key=int(buffer.rootProcessInstanceKey or 0),
            encoded=buffer.SerializeToString(),
        )
        if buffer.kind:
            job.kind = JobKind(buffer.kind)
            job.listener_event = ListenerEvent(buffer.exactListenerEvent)
        if job.kind is JobKind.TASK_LISTENER:
            job.user_task = read_part(buffer.userTask, ListenedTask)
        if buffer.tags or buffer.businessId:
            job.tags, job.business_id = read_labels(buffer)
        return job


@encoded_as(gateway.ActivateJobsResponse)
class ActivatedJobs(GrpcMessage):
    """The response to a poll."""

    jobs: list[ActivatedJob] = []

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`. Each job was encoded when it was measured."""
        content = bytearray()
        for job in self.jobs:
            encoded = job.encoded or job.SerializeToString()
            length = len(encoded)
            content.append(_JOB_TAG)
            while length >= _MORE_BITS:
                content.append(length % _MORE_BITS | _MORE_BITS)
                length //= _MORE_BITS
            content.append(length)
            content += encoded
        return bytes(content)

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        return cls([ActivatedJob.from_buffer(job) for job in gateway.ActivateJobsResponse.FromString(content).jobs])
