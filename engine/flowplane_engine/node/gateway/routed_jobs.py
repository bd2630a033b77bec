"""Activates jobs from all partitions, for the workers that are connected to this node."""

from __future__ import annotations

import asyncio
import time
from contextlib import contextmanager, suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine.core.commands.job_leases import check_lease_support
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.node.gateway.calls.activation import poll_jobs
from flowplane_engine.node.gateway.calls.jobs import update_job_timeout
from flowplane_engine.node.gateway.catching_up import catch_up
from flowplane_engine.node.gateway.grpc_messages.activations import (
    ActivatedJob,
    ActivatedJobs,
    JobPoll,
    JobSubscription,
)
from flowplane_engine.node.gateway.grpc_messages.jobs import JobTimeoutUpdate
from flowplane_engine.node.gateway.job_requests import PUSHED_JOBS, check_worker, read_request, read_wait_ms
from flowplane_engine.node.partitions.job_streams import stream_jobs
from flowplane_engine.node.partitions.poll_patience import find_hold_seconds
from flowplane_engine.node.partitions.stream_pace import StreamPace
from flowplane_engine.node.partitions.stream_watch import StreamWatch
from flowplane_engine.node.partitions.waiters import HandedJob, Waiter
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.tasks import BackgroundTasks

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Collection, Iterable, Iterator

    from flowplane_engine.node.gateway.leaders import Leaders
    from flowplane_engine.node.gateway.limited_callers import LimitedCaller
    from flowplane_engine.node.partitions.node import Node


_NO_WAIT: Final = -1
_DEADLINE_MARGIN_MS: Final = 5000


class RoutedJobs:
    """The calls that activate jobs."""

    def __init__(self, node: Node, leaders: Leaders) -> None:
        self._node = node
        self._leaders = leaders
        self._background = BackgroundTasks()

    async def find_job_types(self, caller: LimitedCaller, wanted: Collection[str]) -> tuple[str, ...]:
        """Return the job types of a limited caller. Raises `Refused`."""
        with suppress(Refused):
            job_types = caller.find_job_types(self._node.first_replica.state)
            if all(job_type in job_types for job_type in wanted):
                return job_types
        # A worker may stop for good after a refusal, so that must not come from a replica that lags.
        return caller.find_job_types((await catch_up(self._node)).engine.state)

    async def activate(self, request: JobPoll) -> AsyncGenerator[ActivatedJobs]:
        """Respond with jobs as soon as there are any, or with none when the request times out."""
        wait_ms = read_wait_ms(request)
        if request.with_lease:
            check_lease_support(self._node.find_common_format())
        remaining = request.limit
        if not wait_ms:
            hold_until = inf
            # A replica may not show the newest jobs yet, so ask each leader.
            for partition in self._node.ready_jobs.rotate(request.type):
                if remaining and (jobs := await self._take(partition, request, remaining, hold_until)):
                    hold_until = min(hold_until, time.monotonic() + find_hold_seconds(request.timeout_ms))
                    remaining -= len(jobs)
                    with self._releasing_unsent(jobs):
                        yield ActivatedJobs(jobs)
        elif remaining:
            for replica in self._node.replicas.values():
                if replica.partition.accepts_commands:
                    replica.partition.check_capacity()
            wanted = read_request(request, remaining, wait_ms)
            wanted.fetch = partial(self._fetch, request)
            if jobs := await self._node.ready_jobs.poll(wanted):
                with self._releasing_unsent(jobs):
                    yield ActivatedJobs(jobs)

    def stream(self, request: JobSubscription) -> AsyncGenerator[ActivatedJob]:
        """Stream jobs as they appear, until the worker disconnects."""
        check_worker(request)
        poll = JobPoll(request.type, request.worker, request.timeout_ms, request.variable_names)
        node = self._node
        wanted = read_request(request, PUSHED_JOBS)
        node.ready_jobs.check_open()
        wanted.fetch = partial(self._fetch, poll)
        watch = StreamWatch(request.type, PUSHED_JOBS, node.list_states, node.clock.read_ms)
        watch.has_remote_jobs = lambda: bool(node.ready_jobs.remote.list_offers(request.type))
        pace = None
        if node.layout.is_cluster or node.layout.cell_size:
            pace = StreamPace(lambda key: node.replicas[partition_of_key(key)].state)
        return stream_jobs(node.ready_jobs.waiters, Waiter(wanted, watch, pace))

    async def _fetch(self, request: JobPoll, partition: int, limit: int) -> list[HandedJob]:
        return [
            HandedJob(
                job.key,
                job.deadline,
                job,
                len(job.encoded),
                lambda handed: self._release([handed.description]),
            )
            for job in await self._take(partition, request, limit)
        ]

    async def _take(self, partition: int, request: JobPoll, limit: int, until: float = inf) -> list[ActivatedJob]:
        """Activate the jobs that a partition has now. A partition whose leader does not answer in time has none."""
        poll = replace(request, limit=limit, wait_ms=_NO_WAIT)
        leader = self._node.find_any_leader(partition)
        try:
            response: ActivatedJobs = await self._node.ready_jobs.patience.ask(
                leader,
                partial(self._leaders.call_once, partition, poll_jobs, poll),
                lambda late: self._release(late.jobs),
                until - time.monotonic(),
                is_own=leader == self._node.layout.cluster_node_id,
            )
        except NotLeader, Unavailable:
            return []
        except Refused as error:
            if error.rpc_status is RpcStatus.UNAVAILABLE:
                return []
            raise
        return response.jobs

    @contextmanager
    def _releasing_unsent(self, jobs: Iterable[ActivatedJob]) -> Iterator[None]:
        try:
            yield
        except GeneratorExit, asyncio.CancelledError:
            self._release(jobs)
            raise

    def _release(self, jobs: Iterable[ActivatedJob]) -> None:
        for job in jobs:
            self._background.start(self._expire(job))

    async def _expire(self, job: ActivatedJob) -> None:
        """End an activation now, unless its deadline is so near that a late call might end the next activation."""
        if job.deadline > self._node.clock.read_ms() + _DEADLINE_MARGIN_MS:
            request = JobTimeoutUpdate(job.key, timeout_ms=1)
            with suppress(Refused, Unavailable, NotLeader):
                await self._leaders.call_once(partition_of_key(job.key), update_job_timeout, request)
