"""The workers that wait for jobs. A worker long-polls (`poll`), or receives jobs until it disconnects (`stream`)."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from flowplane_engine.node.partitions.backpressure import MAX_YIELD_SECONDS

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.tables.instances import Job
    from flowplane_engine.node.cells.remote_jobs import RemoteActivation
    from flowplane_engine.node.partitions.stream_pace import StreamPace
    from flowplane_engine.node.partitions.stream_watch import StreamWatch


# Clients refuse a response above 4 MB. The rest is for what surrounds the jobs.
MAX_RESPONSE_BYTES = 4 * 1024 * 1024 - 64 * 1024
_OFFER_SECONDS = 0.05


class HandedJob:
    """A job on its way to a worker. `release` gives it back."""

    __slots__ = ("deadline", "description", "key", "release", "size")

    def __init__(
        self, key: int, deadline: int, description: Any, size: int, release: Callable[[HandedJob], None]
    ) -> None:
        self.key = key
        self.deadline = deadline
        self.description = description
        self.size = size
        self.release = release


class JobRequest[T]:
    """A worker's request for jobs.

    Attributes:
        limit: the maximum number of jobs in the response (`poll`) or in flight (`stream`).
        timeout_ms: how long the worker has each job.
        wait_ms: how long `poll` waits for a first job; 0 does not wait.
        describe: builds a job's description; called when the job is handed out.
        size_of: the bytes that a description takes.
        fetch: asks a partition that another node leads for a number of jobs.
        keys: unless it is empty, only these jobs are activated. Such a request must not wait.
        lease_seed: unless it is empty, the jobs get leases. Such a request has only one response.
    """

    def __init__(
        self,
        job_type: str,
        limit: int,
        timeout_ms: int,
        worker: str,
        wait_ms: int,
        describe: Callable[[Engine, Job], T],
        size_of: Callable[[T], int],
    ) -> None:
        self.type = job_type
        self.limit = limit
        self.timeout_ms = timeout_ms
        self.worker = worker
        self.wait_ms = wait_ms
        self.describe = describe
        self.size_of = size_of
        self.fetch: Callable[[int, int], Awaitable[list[HandedJob]]] | None = None
        self.keys: tuple[int, ...] = ()
        self.lease_seed = ""


class JobSource(Protocol):
    """A partition, as a waiting worker sees it."""

    def can_serve(self, job_type: str) -> bool:
        """Return whether this node leads it, and it has ready jobs of a type."""


class Waiter:
    """A worker that waits for jobs.

    Attributes:
        pending_jobs, pending_bytes: what is handed out or being fetched, and not yet with the worker.
        promised: the partition of this node that serves it next.
        group: during a poll, the waiters for all of its job types. They enter and leave their queues together.
        should_yield: for a stream, tells whether its jobs should wait for the view.
    """

    def __init__(
        self, request: JobRequest[Any], watch: StreamWatch | None = None, pace: StreamPace | None = None
    ) -> None:
        self.request = request
        self.watch = watch
        self.pace = pace
        self.is_stream = watch is not None
        self.group: tuple[Waiter, ...] = ()
        self.should_yield: Callable[[], bool] | None = None
        self._yields_until = 0.0
        self._next_offer: asyncio.TimerHandle | None = None
        self.is_closed = False
        self.is_expired = False
        self.promised: JobSource | None = None
        self.error: Exception | None = None
        self.pending_jobs = 0
        self.pending_bytes = 0
        self.arrived: deque[HandedJob] = deque()
        self.has_news = asyncio.Event()

    @property
    def is_promised(self) -> bool:
        """Whether other partitions must not serve this worker."""
        return self.promised is not None and self.promised.can_serve(self.request.type)

    def count_free_slots(self, waited_seconds: float) -> int:
        """Count the jobs that the worker can be given from a queue whose first job has waited this long."""
        if self.should_yield is not None and self.should_yield() and self._yield_to_view():
            return 0
        if self.watch is None:
            limit = self.request.limit
        else:
            limit = self.watch.slots
        if self.pending_bytes < MAX_RESPONSE_BYTES:
            free_slots = limit - self.pending_jobs
        else:
            free_slots = 0
        if self.pace is None:
            return free_slots
        return self.pace.limit(free_slots, waited_seconds)

    def _yield_to_view(self) -> bool:
        """Return whether a stream goes on waiting. If so, it is offered jobs again soon."""
        assert self.watch is not None
        now = time.monotonic()
        self._yields_until = self._yields_until or now + MAX_YIELD_SECONDS
        if now >= self._yields_until:
            return False
        if self._next_offer is not None:
            self._next_offer.cancel()
        self._next_offer = asyncio.get_running_loop().call_later(_OFFER_SECONDS, self.watch.on_free_slots)
        return True

    def can_fit(self, size: int) -> bool:
        """Return whether the response can take a job. Each job of a stream is a response of its own."""
        return self.is_stream or self.pending_bytes + size <= MAX_RESPONSE_BYTES

    def expect(self, job: HandedJob, remote: RemoteActivation | None = None) -> None:
        """Count a job that will be delivered. `remote` tells a stream what becomes of a job of another cell."""
        self.pending_jobs += 1
        self.pending_bytes += job.size
        if self.watch is not None:
            self._yields_until = 0.0
            self.watch.note_sent(job.key, job.deadline, remote)
        if self.pace is not None:
            self.pace.unfinished[job.key] = remote or job.deadline

    def forget(self, job: HandedJob) -> None:
        """Stop counting a job."""
        self.pending_jobs -= 1
        self.pending_bytes -= job.size

    def deliver(self, jobs: list[HandedJob]) -> None:
        """Pass on jobs whose activation is on disk, or release them if the worker has disconnected."""
        self.arrived.extend(jobs)
        self.has_news.set()
        while self.is_closed and self.arrived:
            job = self.arrived.popleft()
            job.release(job)

    def fail(self, error: Exception) -> None:
        """End the wait, after the jobs that have arrived."""
        self.error = error
        self.has_news.set()


class Waiters:
    """The waiting workers of each job type, in the order in which they came.

    Attributes:
        holds_jobs: tells whether the streams of a type should wait for the view.
    """

    def __init__(self, offer: Callable[[str], None]) -> None:
        """`offer` is called when a worker of a type can take more jobs."""
        self.by_type: dict[str, dict[Waiter, None]] = {}
        self.holds_jobs: Callable[[str], bool] = lambda _: False
        self._offer = offer

    def list_all(self) -> list[Waiter]:
        """Return the workers of all types."""
        return [waiter for waiters in self.by_type.values() for waiter in waiters]

    async def poll(self, *group: Waiter) -> list[Any]:
        """Return the first jobs that a partition hands out to one of a group, or none when the time is over."""
        first = group[0]
        for waiter in group:
            waiter.group = group
            waiter.has_news = first.has_news
        timer = asyncio.get_running_loop().call_later(first.request.wait_ms / 1000, self.expire, first)
        try:
            if not first.pending_jobs:
                self.add(first)
            await first.has_news.wait()
            for waiter in group:
                if jobs := waiter.arrived:
                    waiter.arrived = deque()
                    return [job.description for job in jobs]
            for waiter in group:
                if waiter.error is not None:
                    raise waiter.error
            return []
        finally:
            timer.cancel()
            for waiter in group:
                waiter.group = ()
                self.close(waiter)

    def open_stream(self, waiter: Waiter) -> None:
        """Let a worker get jobs until `close`."""
        assert waiter.watch is not None
        waiter.watch.on_free_slots = partial(self._offer, waiter.request.type)
        waiter.should_yield = partial(self.holds_jobs, waiter.request.type)
        self.add(waiter)

    def add(self, waiter: Waiter) -> None:
        """Let a worker wait, or wait again because its jobs have not come."""
        if waiter.is_expired:
            waiter.has_news.set()
        elif not waiter.is_closed and waiter.error is None:
            group = waiter.group or (waiter,)
            for member in group:
                self.by_type.setdefault(member.request.type, {})[member] = None
            for member in group:
                self._offer(member.request.type)

    def note_served(self, waiter: Waiter) -> None:
        """Take a poll out of the queue, and move a stream to its end, so that all get their share."""
        for member in waiter.group or (waiter,):
            member.promised = None
            self._remove(member)
        if waiter.is_stream:
            self.by_type.setdefault(waiter.request.type, {})[waiter] = None

    def expire(self, waiter: Waiter) -> None:
        """End a poll without jobs, unless some are on their way."""
        for member in waiter.group:
            member.is_expired = True
            self._remove(member)
        if not any(member.pending_jobs for member in waiter.group):
            waiter.has_news.set()

    def end_polls(self) -> None:
        """End every poll that is still waiting for jobs."""
        for waiter in self.list_all():
            if not waiter.is_stream and not waiter.is_expired:
                self.expire(waiter)

    def fail_all(self, error: Exception) -> None:
        """End every wait with an error."""
        for waiter in self.list_all():
            waiter.fail(error)
        self.by_type.clear()

    def _remove(self, waiter: Waiter) -> None:
        waiters = self.by_type.get(waiter.request.type, {})
        if waiter in waiters:
            del waiters[waiter]
            if not waiters:
                del self.by_type[waiter.request.type]

    def close(self, waiter: Waiter) -> None:
        self._remove(waiter)
        waiter.is_closed = True
        waiter.deliver([])
