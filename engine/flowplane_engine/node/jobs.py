"""Hands jobs to waiting workers.

A worker long-polls (`poll`), or receives jobs until it disconnects (`stream`). Jobs are handed out when a batch is
about to be written, so that a job is activated in the batch that creates it. The worker gets it once that is on disk.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Generic, Protocol, TypeVar

from flowplane_engine.core.engine import Engine
from flowplane_engine.core.instances import Job
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.node.errors import CommandFailed, Unavailable
from flowplane_engine.node.stream_watch import StreamWatch

T = TypeVar("T")

# Clients refuse a response above 4 MB. The rest is for what surrounds the jobs.
MAX_RESPONSE_BYTES = 4 * 1024 * 1024 - 64 * 1024
# The response overhead per job, beyond its description.
FRAMING_BYTES = 5
# Jobs are activated in chunks, because only their descriptions show how many fit.
CHUNK_SIZE = 32


@dataclass(frozen=True, slots=True)
class JobRequest(Generic[T]):
    """A worker's request for jobs.

    Attributes:
        limit: the maximum number of jobs in the response (`poll`) or in flight (`stream`).
        timeout_ms: how long the worker has each job.
        wait_ms: how long `poll` waits for a first job; 0 does not wait.
        describe: builds a job's description; called when the job is handed out.
        size_of: the bytes that a description takes.
    """

    type: str
    limit: int
    timeout_ms: int
    worker: str
    wait_ms: int
    describe: Callable[[Job], T]
    size_of: Callable[[T], int]


class Host(Protocol):
    """The part of the partition's interface that job dispatch needs."""

    engine: Engine

    def read_ms(self) -> int:
        """Return the engine's time."""

    def check_leading(self) -> None:
        """Raise `Unavailable` when this node does not lead the partition."""

    def check_room(self) -> None:
        """Raise `Overloaded` when nothing can be written."""

    def execute(self, command: Callable[..., T], *args: Any) -> T:
        """Run a command now. Its events join the open batch."""

    def request_commit(self) -> None:
        """Schedule a write of the open batch."""


@dataclass(frozen=True, slots=True)
class _HandedJob:
    key: int
    deadline: int
    description: Any
    size: int


class _Waiter:
    """A worker that waits for jobs."""

    def __init__(self, request: JobRequest[Any], watch: StreamWatch | None = None) -> None:
        self.request = request
        self.watch = watch
        self.is_stream = watch is not None
        self.is_closed = False
        self.error: Exception | None = None
        # Handed out, and not yet with the worker.
        self.pending_jobs = 0
        self.pending_bytes = 0
        self.arrived: deque[_HandedJob] = deque()
        self.future: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    @property
    def room(self) -> int:
        """Count the jobs that the worker can still be given."""
        limit = self.request.limit if self.watch is None else self.watch.room
        return limit - self.pending_jobs if self.pending_bytes < MAX_RESPONSE_BYTES else 0

    def has_room_for(self, size: int) -> bool:
        # Each job of a stream is a separate response.
        return self.is_stream or self.pending_bytes + size <= MAX_RESPONSE_BYTES

    def notify(self, error: Exception | None = None) -> None:
        self.error = error
        if self.future.done():
            return
        if error is None:
            self.future.set_result(None)
        else:
            self.future.set_exception(error)
            # A disconnected worker never retrieves the exception, and asyncio would warn about that.
            self.future.exception()

    def take_job(self) -> _HandedJob:
        job = self.arrived.popleft()
        self.pending_jobs -= 1
        self.pending_bytes -= job.size
        return job


JobActivation = tuple[_Waiter, list[_HandedJob]]


class JobDispatcher:
    """Keeps the waiting workers of a partition, in the order in which they came."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._waiters: dict[str, dict[_Waiter, None]] = {}
        self._activations: list[JobActivation] = []

    @property
    def waiting_workers(self) -> int:
        """Count the workers that wait for jobs."""
        return sum(map(len, self._waiters.values()))

    async def poll(self, request: JobRequest[T]) -> list[T]:
        """Activate jobs, and wait for a first one as long as the request says.

        Raises:
            Unavailable: this node does not lead the partition, or no longer.
            Overloaded: the disk is full.
        """
        self._host.check_leading()
        self._host.check_room()
        waiter = _Waiter(request)
        timer = None
        if request.wait_ms > 0:
            self._add(waiter)
            timer = asyncio.get_running_loop().call_later(request.wait_ms / 1000, self._expire, waiter)
        else:
            self._hand_out_to(waiter, request.limit)
            if not waiter.pending_jobs:
                return []
            self._host.request_commit()
        try:
            await waiter.future
        except asyncio.CancelledError:
            self._close(waiter)
            raise
        finally:
            if timer is not None:
                timer.cancel()
        return [job.description for job in waiter.arrived]

    async def stream(self, request: JobRequest[T]) -> AsyncIterator[T]:
        """Activate jobs as they appear, until the iterator is closed. Jobs not yielded by then are released.

        Raises:
            Unavailable: this node does not lead the partition, or no longer.
        """
        self._host.check_leading()
        watch = StreamWatch(request.type, request.limit, lambda: [self._host.engine.state], self._host.read_ms)
        waiter = _Waiter(request, watch)
        watch.on_room = lambda: self._request_activation(waiter)
        self._add(waiter)
        try:
            while True:
                while waiter.arrived:
                    job = waiter.take_job()
                    self._request_activation(waiter)
                    yield job.description
                # The error may have come just after jobs did, when the future was done already.
                if waiter.error is not None:
                    raise waiter.error
                await waiter.future
                waiter.future = asyncio.get_running_loop().create_future()
        finally:
            watch.close()
            self._close(waiter)

    def hand_out(self) -> None:
        """Activate jobs for waiting workers. Their events are part of the open batch."""
        ready = self._host.engine.state.ready_jobs
        for job_type in ready.keys() & self._waiters.keys():
            waiters = self._waiters[job_type]
            share = -(-len(ready[job_type]) // len(waiters))
            for waiter in list(waiters):
                if job_type not in ready:
                    break
                self._hand_out_to(waiter, share if waiter.is_stream else waiter.request.limit)
                if waiter.pending_jobs:
                    del waiters[waiter]
                    if waiter.is_stream:
                        # To the end of the queue, so that all get their share.
                        waiters[waiter] = None
            if not waiters:
                del self._waiters[job_type]

    def take_activations(self) -> list[JobActivation]:
        """Return what was handed out in the open batch; `deliver` it once the batch is on disk."""
        activations, self._activations = self._activations, []
        return activations

    def deliver(self, activations: list[JobActivation]) -> None:
        """Deliver jobs to their workers, and release those whose worker has disconnected."""
        for waiter, jobs in activations:
            if waiter.is_closed:
                self._release(jobs)
            else:
                waiter.arrived.extend(jobs)
                waiter.notify()

    def end_waits(self) -> None:
        """End every poll that is still waiting for jobs. Streams continue."""
        for waiters in list(self._waiters.values()):
            for waiter in list(waiters):
                if not waiter.is_stream:
                    self._expire(waiter)

    def disconnect(self, error: Exception, undelivered: list[JobActivation]) -> None:
        """End every wait with an error: this node no longer leads."""
        waiters = [waiter for waiters in self._waiters.values() for waiter in waiters]
        self._waiters.clear()
        for waiter in waiters + [waiter for waiter, _ in undelivered + self.take_activations()]:
            waiter.is_closed = True
            waiter.notify(error)

    def _hand_out_to(self, waiter: _Waiter, limit: int) -> None:
        engine, request = self._host.engine, waiter.request
        handed: list[_HandedJob] = []
        while (count := min(waiter.room, limit - len(handed), CHUNK_SIZE)) > 0:
            jobs = self._host.execute(engine.activate_jobs, request.type, count, request.timeout_ms, request.worker)
            is_full = False
            for job in jobs:
                description = None if is_full else request.describe(job)
                size = 0 if description is None else request.size_of(description) + FRAMING_BYTES
                if size > MAX_RESPONSE_BYTES:
                    self._refuse_large_job(job, size)
                elif is_full or not waiter.has_room_for(size):
                    is_full = True
                    self._host.execute(engine.release_job, job.key)
                else:
                    handed.append(_HandedJob(job.key, job.deadline, description, size))
                    waiter.pending_jobs += 1
                    waiter.pending_bytes += size
                    if waiter.watch is not None:
                        waiter.watch.note_sent(job.key, job.deadline)
            if is_full or len(jobs) < count:
                break
        if handed:
            self._activations.append((waiter, handed))

    def _refuse_large_job(self, job: Job, size: int) -> None:
        """Turn a job that no worker can receive into an incident, or it would be tried forever."""
        message = (
            f"The job takes {size} bytes, and a worker can receive {MAX_RESPONSE_BYTES}. "
            "Make its variables smaller, or let the worker fetch only those it needs."
        )
        self._host.execute(self._host.engine.fail_job, job.key, 0, 0, message)

    def _add(self, waiter: _Waiter) -> None:
        self._waiters.setdefault(waiter.request.type, {})[waiter] = None
        self._request_activation(waiter)

    def _request_activation(self, waiter: _Waiter) -> None:
        if waiter.request.type in self._host.engine.state.ready_jobs:
            self._host.request_commit()

    def _remove(self, waiter: _Waiter) -> None:
        waiters = self._waiters.get(waiter.request.type, {})
        if waiter in waiters:
            del waiters[waiter]
            if not waiters:
                del self._waiters[waiter.request.type]

    def _expire(self, waiter: _Waiter) -> None:
        """End a poll without jobs, unless some are being written for it."""
        self._remove(waiter)
        if not waiter.pending_jobs:
            waiter.notify()

    def _close(self, waiter: _Waiter) -> None:
        self._remove(waiter)
        if not waiter.is_closed:
            waiter.is_closed = True
            self._release(list(waiter.arrived))

    def _release(self, jobs: list[_HandedJob]) -> None:
        engine = self._host.engine
        for job in jobs:
            # After its deadline another worker may have it. A command that fails leaves it to the deadline as well.
            if job.deadline > engine.state.now:
                with suppress(CommandRejected, CommandFailed, Unavailable):
                    self._host.execute(engine.release_job, job.key)
        if jobs:
            self._host.request_commit()
