"""Hands a partition's jobs to waiting workers.

Jobs are handed out when a batch is about to be written, so that a job is activated in the batch that creates it. The
worker gets it once that is on disk.
"""

from __future__ import annotations

import time
from collections.abc import AsyncGenerator, Callable
from contextlib import suppress
from math import inf
from typing import Any, Protocol

from flowplane_engine.core.engine import Engine
from flowplane_engine.core.flow.savepoints import UNEXPECTED_FAILURE
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.tables.instances import Job
from flowplane_engine.languages.feel.errors import MACHINE_ERRORS
from flowplane_engine.node.errors import CommandFailed, Unavailable
from flowplane_engine.node.partitions.job_streams import stream_jobs
from flowplane_engine.node.partitions.stream_pace import KeyAges
from flowplane_engine.node.partitions.stream_watch import StreamWatch
from flowplane_engine.node.partitions.waiters import MAX_RESPONSE_BYTES, HandedJob, JobRequest, Waiter, Waiters

# The response overhead per job, beyond its description.
FRAMING_BYTES = 5
# Jobs are activated in chunks, because only their descriptions show how many fit.
CHUNK_SIZE = 32
# A job on disk takes about a millisecond to load, and a node that is silent for a second loses its partitions. Once a
# batch has spent this long on such jobs, a type's first worker gets one chunk, and the others wait for the next batch.
_LOADING_SECONDS = 0.05


class Host(Protocol):
    """The part of the partition's interface that job dispatch needs."""

    engine: Engine

    @property
    def accepts_commands(self) -> bool:
        """Whether it leads, and is not about to hand over."""

    def read_ms(self) -> int:
        """Return the engine's time."""

    def check_leading(self) -> None:
        """Raise `Unavailable` when this node does not lead the partition."""

    def check_capacity(self) -> None:
        """Raise `Overloaded` when nothing can be written."""

    def execute[T](self, command: Callable[..., T], *args: Any) -> T:
        """Run a command now. Its events join the open batch."""

    def report_failure(self, error: Exception, command: str) -> None:
        """Count and log an unforeseen exception."""

    def request_commit(self) -> None:
        """Schedule a write of the open batch."""


JobActivation = tuple[Waiter, list[HandedJob]]


class JobDispatcher:
    """Serves the workers that wait at one partition.

    Attributes:
        own: the workers that wait for this partition alone, while this node leads it.
        shared: the workers that wait for all partitions (`node.partitions.ready_jobs`).
    """

    def __init__(self, host: Host) -> None:
        self.own = Waiters(self._request_activation)
        self.shared = Waiters(self._request_activation)
        self.ages = KeyAges()
        self._host = host
        self._activations: list[JobActivation] = []
        self._loading_seconds = 0.0

    @property
    def waiting_workers(self) -> int:
        """Count the workers that wait for this partition alone."""
        return len(self.own.list_all())

    async def poll[T](self, request: JobRequest[T]) -> list[T]:
        """Activate jobs, and wait for a first one as long as the request says.

        Raises:
            Unavailable: this node does not lead the partition, or no longer.
            Overloaded: the disk is full.
        """
        self._host.check_leading()
        self._host.check_capacity()
        waiter = Waiter(request)
        if not request.wait_ms:
            self._hand_out_to(waiter, request.limit, self.own)
            if not waiter.pending_jobs:
                if request.keys:
                    self._settle_limits()
                return []
            self._host.request_commit()
        return await self.own.poll(waiter)

    def stream[T](self, request: JobRequest[T]) -> AsyncGenerator[T]:
        """See `stream_jobs`. Raises `Unavailable` when this node does not lead the partition, or no longer."""
        self._host.check_leading()
        watch = StreamWatch(request.type, request.limit, lambda: [self._host.engine.state], self._host.read_ms)
        return stream_jobs(self.own, Waiter(request, watch))

    def can_serve(self, job_type: str) -> bool:
        """See `JobSource`."""
        return self._host.accepts_commands and self._has_available(job_type)

    def _has_available(self, job_type: str) -> bool:
        state = self._host.engine.state
        if job_type in state.limited_jobs:
            return state.count_available(job_type, self._host.read_ms()) > 0
        return job_type in state.ready_jobs

    def find_waited_seconds(self, job_type: str) -> float:
        """Return the age of the first job of a type that has ready ones."""
        queue = self._host.engine.state.ready_jobs[job_type]
        if queue.paged:
            return inf
        return self.ages.find_age(next(iter(queue)))

    def hand_out(self) -> None:
        """Activate jobs for waiting workers. Their events are part of the open batch."""
        ready = self._host.engine.state.ready_jobs
        groups = [self.own]
        if self._host.accepts_commands:
            groups.append(self.shared)
        for waiters in groups:
            for job_type in ready.keys() & waiters.by_type.keys():
                line = [
                    waiter
                    for waiter in waiters.by_type.get(job_type, ())
                    if waiter.promised is self or not waiter.is_promised
                ]
                has_served = False
                for place, waiter in enumerate(line):
                    if not self._has_available(job_type):
                        break
                    if has_served and ready[job_type].paged and self._loading_seconds > _LOADING_SECONDS:
                        self._host.request_commit()
                        break
                    waited_seconds = self.find_waited_seconds(job_type) if waiter.pace else 0
                    free_slots = waiter.count_free_slots(waited_seconds)
                    limit = free_slots
                    if waiter.is_stream:
                        # An equal share of the remaining jobs, rounded up.
                        share = -(-ready[job_type].total // (len(line) - place))
                        limit = min(free_slots, share)
                    self._serve(waiter, limit, waiters)
                    has_served |= free_slots > 0
        self._settle_limits()

    def _serve(self, waiter: Waiter, limit: int, waiters: Waiters) -> None:
        try:
            self._hand_out_to(waiter, limit, waiters)
        except CommandFailed as error:
            if not self._host.accepts_commands:
                raise
            # The activation was rolled back, and must not keep the other workers from their jobs.
            if not waiter.pending_jobs:
                waiter.fail(error)

    def _settle_limits(self) -> None:
        engine = self._host.engine
        if not engine.state.limited_jobs:
            return
        if self._host.execute(engine.settle_job_limits):
            # The first partition may have granted a share to itself.
            self._host.request_commit()

    def take_activations(self) -> list[JobActivation]:
        """Return what was handed out in the open batch; `deliver` it once the batch is on disk."""
        activations = self._activations
        self._activations = []
        self._loading_seconds = 0.0
        return activations

    def deliver(self, activations: list[JobActivation]) -> None:
        """Deliver jobs to their workers."""
        for waiter, jobs in activations:
            waiter.deliver(jobs)

    def disconnect(self, error: Exception, undelivered: list[JobActivation]) -> None:
        """End the waits for this partition alone with an error: this node no longer leads."""
        self.own.fail_all(error)
        for waiter, jobs in undelivered + self.take_activations():
            for job in jobs:
                waiter.forget(job)
            if waiter.request.fetch is None:
                waiter.fail(error)
            else:
                self.shared.add(waiter)

    def _hand_out_to(self, waiter: Waiter, limit: int, waiters: Waiters) -> None:
        engine = self._host.engine
        request = waiter.request
        handed: list[HandedJob] = []
        while waiter.pending_bytes < MAX_RESPONSE_BYTES:
            count = min(limit - len(handed), CHUNK_SIZE)
            if count <= 0:
                break
            queue = engine.state.ready_jobs.get(request.type)
            if queue is not None and queue.paged:
                began = time.monotonic()
            else:
                began = None
            jobs = self._host.execute(
                engine.activate_jobs,
                request.type,
                count,
                request.timeout_ms,
                request.worker,
                request.keys,
                request.lease_seed,
            )
            if not jobs and engine.state.erased_roots and engine.events:
                # Erased instances were stopped, and the jobs behind theirs follow with the next batch.
                self._host.request_commit()
            is_full = False
            for job in jobs:
                try:
                    description = None if is_full else request.describe(engine, job)
                    size = 0 if description is None else request.size_of(description) + FRAMING_BYTES
                except Exception as error:  # noqa: BLE001 - one job must not stop its partition
                    self._block_job(job, error)
                    continue
                if size > MAX_RESPONSE_BYTES:
                    self._refuse_large_job(job, size)
                elif is_full or not waiter.can_fit(size):
                    is_full = True
                    self._host.execute(engine.release_job, job.key)
                else:
                    # The activation is recorded with the first job already, because a later command may fail.
                    if not handed:
                        self._activations.append((waiter, handed))
                        waiters.note_served(waiter)
                    handed.append(HandedJob(job.key, job.deadline, description, size, self._release))
                    waiter.expect(handed[-1])
            if (began is not None and self._has_loaded_enough(began)) or is_full or len(jobs) < count:
                break

    def _has_loaded_enough(self, began: float) -> bool:
        self._loading_seconds += time.monotonic() - began
        return self._loading_seconds > _LOADING_SECONDS

    def _block_job(self, job: Job, error: Exception) -> None:
        """Turn a job that cannot be described into an incident."""
        if isinstance(error, MACHINE_ERRORS):
            raise error
        self._host.report_failure(error, "describe_job")
        self._host.execute(self._host.engine.fail_job, job.key, 0, 0, UNEXPECTED_FAILURE)

    def _refuse_large_job(self, job: Job, size: int) -> None:
        """Turn a job that no worker can receive into an incident, or it would be tried forever."""
        message = (
            f"The job takes {size} bytes, and a worker can receive {MAX_RESPONSE_BYTES}. "
            "Make its variables smaller, or let the worker fetch only those it needs."
        )
        self._host.execute(self._host.engine.fail_job, job.key, 0, 0, message)

    def _request_activation(self, job_type: str) -> None:
        if job_type in self._host.engine.state.ready_jobs:
            self._host.request_commit()

    def _release(self, job: HandedJob) -> None:
        # After its deadline, another worker may have the job. If the release fails, the deadline frees the job.
        if job.deadline > self._host.read_ms():
            with suppress(CommandRejected, CommandFailed, Unavailable):
                self._host.execute(self._host.engine.release_job, job.key)
            self._host.request_commit()
