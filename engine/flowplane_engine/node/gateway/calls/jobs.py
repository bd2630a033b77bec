"""Calls of workers."""

from __future__ import annotations

import asyncio
import os
from contextlib import aclosing, contextmanager, suppress
from typing import TYPE_CHECKING

from flowplane_engine.core.commands.job_leases import ANY_LEASE, check_lease_support
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.node.errors import CommandFailed, Unavailable
from flowplane_engine.node.gateway.arguments import (
    DEFAULT_TENANT,
    check_tenants,
    invalid_argument,
    limit_duration,
    read_variables,
)
from flowplane_engine.node.gateway.calls.pending_changes import wait_for_listeners
from flowplane_engine.node.gateway.job_fields import NO_EVENT, add_kind, read_result
from flowplane_engine.node.gateway.labels import label_job
from flowplane_engine.node.gateway.own_protocol import Done, ManualFailure
from flowplane_engine.node.gateway.protocol import gateway
from flowplane_engine.node.partitions.waiters import JobRequest

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Iterable, Iterator, Sequence

    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.tables.instances import Job
    from flowplane_engine.node.partitions.partition import Partition

DEFAULT_POLL_MS = 10_000
# Jobs in flight to one streaming worker. Unread jobs wait in its connection.
PUSHED_JOBS = 32


class JobCalls:
    """The calls of workers."""

    def __init__(self, partition: Partition) -> None:
        self._partition = partition

    async def activate(self, request: gateway.ActivateJobsRequest) -> AsyncGenerator[gateway.ActivateJobsResponse]:
        """Respond with jobs as soon as there are any, or with none when the request times out."""
        response = await self.poll(request)
        if response.jobs:
            with self._releasing_unsent(response.jobs):
                yield response

    async def poll(self, request: gateway.ActivateJobsRequest) -> gateway.ActivateJobsResponse:
        """Like `activate`, but return the one response."""
        wait_ms = read_wait_ms(request)
        if request.withLease:
            check_lease_support(self._partition.host.find_common_format())
        if request.maxJobsToActivate == 0:
            # Unusual, but clients may request this and expect an empty response.
            return gateway.ActivateJobsResponse()
        jobs = await self._partition.jobs.poll(read_request(request, request.maxJobsToActivate, wait_ms))
        return gateway.ActivateJobsResponse(jobs=jobs)

    async def stream(self, request: gateway.StreamActivatedJobsRequest) -> AsyncGenerator[gateway.ActivatedJob]:
        """Stream jobs as they appear, until the worker disconnects."""
        check_worker(request.type, request.worker, request.timeout, request.tenantIds)
        async with aclosing(self._partition.jobs.stream(read_request(request, PUSHED_JOBS))) as jobs:
            async for job in jobs:
                yield job

    async def complete(self, request: gateway.CompleteJobRequest) -> gateway.CompleteJobResponse:
        """Complete a job with the worker's result."""
        variables = read_variables(request.variables)
        result = read_result(request)
        engine = self._partition.engine
        lease = request.jobLeaseToken
        try:
            if change := await self._partition.submit(
                engine.complete_job, request.jobKey, variables, result, "", lease
            ):
                await wait_for_listeners(self._partition, engine, change)
        except CommandRejected as rejection:
            raise _name_command("COMPLETE", rejection) from None
        return gateway.CompleteJobResponse()

    async def fail(self, request: gateway.FailJobRequest) -> gateway.FailJobResponse:
        """Schedule a retry of a job, or raise an incident."""
        try:
            await self._partition.submit(
                self._partition.engine.fail_job,
                request.jobKey,
                request.retries,
                limit_duration(request.retryBackOff),
                request.errorMessage,
                read_variables(request.variables),
                lease=request.jobLeaseToken,
            )
        except CommandRejected as rejection:
            raise _name_command("FAIL", rejection) from None
        return gateway.FailJobResponse()

    async def fail_any(self, request: ManualFailure) -> Done:
        """Fail a job for a person."""
        command = self._partition.engine.fail_job
        await self._partition.submit(command, request.key, request.retries, message=request.message, is_manual=True)
        return Done()

    async def throw_error(self, request: gateway.ThrowErrorRequest) -> gateway.ThrowErrorResponse:
        """Let the process handle a business error."""
        await self._partition.submit(
            self._partition.engine.throw_error,
            request.jobKey,
            request.errorCode,
            request.errorMessage,
            read_variables(request.variables),
            request.jobLeaseToken,
        )
        return gateway.ThrowErrorResponse()

    async def update_retries(self, request: gateway.UpdateJobRetriesRequest) -> gateway.UpdateJobRetriesResponse:
        """Set a job's remaining retries."""
        await self._partition.submit(
            self._partition.engine.update_job_retries,
            request.jobKey,
            request.retries,
            request.jobLeaseToken or ANY_LEASE,
        )
        return gateway.UpdateJobRetriesResponse()

    async def update_timeout(self, request: gateway.UpdateJobTimeoutRequest) -> gateway.UpdateJobTimeoutResponse:
        """Set how long a worker has its job from now on."""
        timeout_ms = limit_duration(request.timeout)
        await self._partition.submit(
            self._partition.engine.update_job_timeout, request.jobKey, timeout_ms, request.jobLeaseToken or ANY_LEASE
        )
        return gateway.UpdateJobTimeoutResponse()

    @contextmanager
    def _releasing_unsent(self, jobs: Sequence[gateway.ActivatedJob]) -> Iterator[None]:
        """Release jobs immediately if their worker disconnects before they are sent."""
        try:
            yield
        except (GeneratorExit, asyncio.CancelledError):
            # If this node is no longer the leader, the jobs are released at their deadlines.
            with suppress(Unavailable, CommandFailed):
                for job in jobs:
                    # After its deadline, another worker may have it.
                    if job.deadline > self._partition.read_ms():
                        self._partition.execute(self._partition.engine.release_job, job.key)
                self._partition.request_commit()
            raise


def read_request(
    request: gateway.ActivateJobsRequest | gateway.StreamActivatedJobsRequest, limit: int, wait_ms: int = 0
) -> JobRequest[gateway.ActivatedJob]:
    """Return what a worker asks for: jobs with all their variables, or with those named."""
    worker = request.worker
    names = frozenset(request.fetchVariable)

    def describe(engine: Engine, job: Job) -> gateway.ActivatedJob:
        process = job.process
        instance = job.process_instance
        activated = gateway.ActivatedJob(
            key=job.key,
            type=job.type,
            processInstanceKey=instance.key,
            bpmnProcessId=process.id,
            processDefinitionVersion=process.version,
            processDefinitionKey=process.key,
            elementId=job.owner.element.id,
            elementInstanceKey=job.owner.key,
            customHeaders=engine.job_headers(job).decode(),
            worker=worker,
            retries=job.retries,
            deadline=job.deadline,
            variables=engine.job_variables(job, names).decode(),
            tenantId=DEFAULT_TENANT,
            listenerEventType=NO_EVENT,
        )
        if job.priority:
            activated.jobPriority = job.priority
        if job.lease:
            activated.jobLeaseToken = job.lease
        if job.kind:
            add_kind(activated, job)
        if instance.rare_fields or instance.top:
            label_job(activated, instance)
        return activated

    timeout_ms = limit_duration(request.timeout)
    wanted = JobRequest(request.type, limit, timeout_ms, worker, wait_ms, describe, gateway.ActivatedJob.ByteSize)
    if isinstance(request, gateway.ActivateJobsRequest) and request.withLease:
        wanted.lease_seed = os.urandom(8).hex()
    return wanted


def _name_command(command: str, rejection: CommandRejected) -> CommandRejected:
    """Add the word that the JavaScript SDK needs, with NOT_FOUND and the key, to recognize an ended job."""
    return CommandRejected(rejection.code, f"{command} is refused. {rejection.message}")


def read_wait_ms(request: gateway.ActivateJobsRequest) -> int:
    """Check a poll, and return how long it waits for a first job."""
    check_worker(request.type, request.worker, request.timeout, request.tenantIds)
    if request.maxJobsToActivate < 0:
        raise invalid_argument(f"maxJobsToActivate must not be below 0, but is {request.maxJobsToActivate}.")
    return max(limit_duration(request.requestTimeout or DEFAULT_POLL_MS), 0)


def check_worker(job_type: str, worker: str, timeout_ms: int, tenant_ids: Iterable[str]) -> None:
    """Check what polls and streams have in common."""
    if not job_type:
        raise invalid_argument("The job type is missing.")
    if not worker:
        raise invalid_argument("The worker's name is missing.")
    if timeout_ms < 1:
        raise invalid_argument(f"The job timeout must be above 0 ms, not {timeout_ms}.")
    check_tenants(tenant_ids)
