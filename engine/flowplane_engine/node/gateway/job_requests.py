"""Reads what a worker asks for, and describes its jobs."""

from __future__ import annotations

import os
from functools import partial
from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn.job_kinds import JobKind
from flowplane_engine.node.gateway.arguments import (
    check_tenant,
    invalid_argument,
    limit_duration,
)
from flowplane_engine.node.gateway.grpc_messages.activations import ActivatedJob, JobPoll, JobSubscription
from flowplane_engine.node.gateway.job_fields import read_user_task
from flowplane_engine.node.partitions.waiters import JobRequest

if TYPE_CHECKING:
    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.tables.instances import Job

DEFAULT_POLL_MS = 10_000
# Jobs in flight to one streaming worker. Unread jobs wait in its connection.
PUSHED_JOBS = 32


def read_request(request: JobSubscription, limit: int, wait_ms: int = 0) -> JobRequest[ActivatedJob]:
    """Return what a worker asks for: jobs with all their variables, or with those named."""
    worker = request.worker
    describe = partial(_describe, worker, frozenset(request.variable_names))
    timeout_ms = limit_duration(request.timeout_ms)
    wanted = JobRequest(request.type, limit, timeout_ms, worker, wait_ms, describe, ActivatedJob.measure)
    if isinstance(request, JobPoll) and request.with_lease:
        wanted.lease_seed = os.urandom(8).hex()
    return wanted


def _describe(worker: str, names: frozenset[str], engine: Engine, job: Job) -> ActivatedJob:
    owner = job.owner
    process = owner.element.process
    instance = owner.process_instance
    activated = ActivatedJob(
        key=job.key,
        type=job.type,
        instance_key=instance.key,
        process_id=process.id,
        process_version=process.version,
        process_key=process.key,
        element_id=owner.element.id,
        element_instance_key=owner.key,
        headers=engine.job_headers(job),
        worker=worker,
        retries=job.retries,
        deadline=job.deadline,
        variables=engine.job_variables(job, names),
        priority=job.priority,
        lease=job.lease,
    )
    if job.kind:
        activated.kind = job.kind
        activated.listener_event = job.listener_event
        if job.kind is JobKind.TASK_LISTENER:
            activated.user_task = read_user_task(job.headers)
    if instance.rare_fields or instance.top:
        # A called instance inherits the business id, but no tags.
        activated.tags = tuple(instance.tags)
        activated.business_id = instance.find_business_id()
        if instance.top is not None:
            activated.root_key = instance.top.key
    return activated


def read_wait_ms(request: JobPoll) -> int:
    """Check a poll, and return how long it waits for a first job."""
    check_worker(request)
    if request.limit < 0:
        raise invalid_argument(f"maxJobsToActivate must not be below 0, but is {request.limit}.")
    return max(limit_duration(request.wait_ms or DEFAULT_POLL_MS), 0)


def check_worker(request: JobSubscription) -> None:
    """Check what polls and streams have in common."""
    if not request.type:
        raise invalid_argument("The job type is missing.")
    if not request.worker:
        raise invalid_argument("The worker's name is missing.")
    if request.timeout_ms < 1:
        raise invalid_argument(f"The job timeout must be above 0 ms, not {request.timeout_ms}.")
    for tenant_id in request.tenant_ids:
        check_tenant(tenant_id)
