"""Hands jobs to workers, who get them with the next batch."""

from __future__ import annotations

import asyncio
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from flowplane_engine.core.commands.job_leases import check_lease_support
from flowplane_engine.node.errors import CommandFailed, Unavailable
from flowplane_engine.node.gateway.declaration import waiting_command
from flowplane_engine.node.gateway.grpc_messages.activations import (
    ActivatedJob,
    ActivatedJobs,
    JobPoll,
    JobSubscription,
)
from flowplane_engine.node.gateway.job_requests import PUSHED_JOBS, check_worker, read_request, read_wait_ms
from flowplane_engine.node.gateway.routing import (
    AnyPartition,
)
from flowplane_engine.protocol.requests import Scope

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Collection, Iterator, Sequence

    from flowplane_engine.node.gateway.limited_callers import LimitedCaller
    from flowplane_engine.node.partitions.partition import Partition


@waiting_command(
    "ActivateJobs",
    JobPoll,
    ActivatedJobs,
    home=AnyPartition(),
    scope=Scope.WORK_JOBS,
    takes_turn=False,
)
async def poll_jobs(partition: Partition, request: JobPoll) -> ActivatedJobs:
    """Return one partition's jobs as soon as there are any, or none when the request times out."""
    wait_ms = read_wait_ms(request)
    if request.with_lease:
        check_lease_support(partition.host.find_common_format())
    if request.limit == 0:
        # Unusual, but clients may request this and expect an empty response.
        return ActivatedJobs()
    jobs = await partition.jobs.poll(read_request(request, request.limit, wait_ms))
    return ActivatedJobs(jobs)


class PartitionJobs:
    """Activates jobs on a node that has only this partition."""

    def __init__(self, partition: Partition) -> None:
        self._partition = partition

    async def find_job_types(self, caller: LimitedCaller, _wanted: Collection[str]) -> tuple[str, ...]:
        """Return the job types of a limited caller. Raises `Refused`."""
        self._partition.check_leading()
        return caller.find_job_types(self._partition.engine.state)

    async def activate(self, request: JobPoll) -> AsyncGenerator[ActivatedJobs]:
        """Respond with jobs as soon as there are any, or with none when the request times out."""
        response = await poll_jobs.handler(self._partition, request)
        if response.jobs:
            with self._releasing_unsent(response.jobs):
                yield response

    def stream(self, request: JobSubscription) -> AsyncGenerator[ActivatedJob]:
        """Stream jobs as they appear, until the worker disconnects."""
        check_worker(request)
        return self._partition.jobs.stream(read_request(request, PUSHED_JOBS))

    @contextmanager
    def _releasing_unsent(self, jobs: Sequence[ActivatedJob]) -> Iterator[None]:
        """Release jobs immediately if their worker disconnects before they are sent."""
        try:
            yield
        except GeneratorExit, asyncio.CancelledError:
            # If this node is no longer the leader, the jobs are released at their deadlines.
            with suppress(Unavailable, CommandFailed):
                for job in jobs:
                    # After its deadline, another worker may have it.
                    if job.deadline > self._partition.read_ms():
                        self._partition.execute(self._partition.engine.release_job, job.key)
                self._partition.request_commit()
            raise
