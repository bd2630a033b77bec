"""Finds jobs for this node's workers in all partitions.

A partition that this node leads serves them itself. For the others, this node's replicas show where jobs are ready, and
only then is that leader asked. So a worker never gets more jobs than it asked for, and outlasts a change of leader.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from typing import TYPE_CHECKING, Final, TypeVar
from zlib import crc32

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.partitions.waiters import Waiter, Waiters
from flowplane_engine.support.tasks import BackgroundTasks

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from flowplane_engine.node.partitions.replica import Replica
    from flowplane_engine.node.partitions.waiters import HandedJob, JobRequest

T = TypeVar("T")

_RETRY_SECONDS: Final = 0.05
# A leader's own workers get this long to come back for more. A job costs a third as much there.
_HEAD_START_SECONDS: Final = 0.2
_RECENT_SECONDS: Final = 1.0
_MAX_SERVED_TYPES: Final = 200
_ENDED: Final = "The node is stopping, or cannot reach its cluster. Open the stream again."


class ReadyJobs:
    """Watches the replicas for jobs that can be activated.

    Attributes:
        served_at_leaders: what `list_served` returns on each partition's leader.
    """

    def __init__(self, replicas: Mapping[int, Replica]) -> None:
        self.waiters = Waiters(self._offer)
        self.served_at_leaders: Mapping[int, Collection[int]] = {}
        self._replicas = replicas
        self._asked: Counter[tuple[str, int]] = Counter()
        # A replica lags, so it may show jobs that are taken. Without a pause, workers would ask in a tight loop.
        self._empty: dict[int, set[str]] = {partition: set() for partition in replicas}
        # For each job type that has ready jobs, the partition that was asked last.
        self._last_asked: dict[str, int] = {}
        self._polled_at: dict[int, float] = {}
        self._retry: asyncio.TimerHandle | None = None
        self._background = BackgroundTasks()
        self._has_ended = False
        for replica in replicas.values():
            replica.partition.jobs.shared = self.waiters
            replica.listeners.append(self._notice_change)

    async def poll(self, *requests: JobRequest[T]) -> list[T]:
        """Wait for jobs of any partition. Of several requests, which must differ in their types, only one is served."""
        for request in requests:
            if len(self._polled_at) < _MAX_SERVED_TYPES:
                self._polled_at[_digest(request.type)] = time.monotonic()
        if self._has_ended:
            return []
        return await self.waiters.poll(*map(Waiter, requests))

    def check_open(self) -> None:
        """Raise `Unavailable` after `end_waits`."""
        if self._has_ended:
            raise Unavailable(_ENDED)

    def list_served(self) -> frozenset[int]:
        """Return digests of the job types whose workers on this node keep up."""
        recently = time.monotonic() - _RECENT_SECONDS
        self._polled_at = {digest: at for digest, at in self._polled_at.items() if at > recently}
        waiting = [
            _digest(job_type)
            for job_type, waiters in self.waiters.by_type.items()
            if any(waiter.pace is None or waiter.pace.limit(1, 0) for waiter in waiters)
        ]
        return frozenset([*self._polled_at, *waiting[:_MAX_SERVED_TYPES]])

    def rotate(self, job_type: str) -> list[int]:
        """Return all partitions, by priority and then beginning after the one asked last, so that none starves."""
        last = self._last_asked.pop(job_type, 0)
        order = sorted(self._replicas, key=lambda partition: partition <= last)
        if ready := [partition for partition in order if job_type in self._replicas[partition].state.ready_jobs]:
            self._last_asked[job_type] = ready[0]
        return sorted(order, key=lambda partition: -self._replicas[partition].state.find_top_priority(job_type))

    def end_waits(self) -> None:
        """End all waits, now and from now on."""
        self._has_ended = True
        self.end_current_waits()

    def end_current_waits(self) -> None:
        """End the waits, but allow new ones."""
        self.waiters.end_polls()
        self.waiters.fail_all(Unavailable(_ENDED))

    def _notice_change(self, replica: Replica) -> None:
        replica.partition.jobs.ages.note(replica.state.last_key)
        self._empty[replica.id].clear()
        if job_types := replica.state.ready_jobs.keys() & self.waiters.by_type.keys():
            self._offer_again_soon()
        # A leader has just handed out what it could. Another batch at once would only find the same.
        if not replica.partition.accepts_commands:
            for job_type in job_types:
                self._offer(job_type)

    def _offer(self, job_type: str) -> None:
        ready = [replica for replica in self._replicas.values() if job_type in replica.state.ready_jobs]
        if not ready:
            self._last_asked.pop(job_type, None)
            return
        self._offer_again_soon()
        if ready[0].state.limited_jobs:
            ready = [replica for replica in ready if _count_available(job_type, replica)]
        own = [replica for replica in ready if replica.partition.accepts_commands]
        for replica in own:
            replica.partition.request_commit()
        for waiter in list(self.waiters.by_type.get(job_type, ())):
            others = [replica for replica in ready if replica not in own and self._count_free(job_type, replica) > 0]
            if not others and len(own) <= 1:
                return
            if not waiter.is_promised:
                self._serve(waiter, own + others)

    def _serve(self, waiter: Waiter, replicas: list[Replica]) -> None:
        job_type = waiter.request.type
        last = self._last_asked.get(job_type, 0)
        for replica in sorted(replicas, key=lambda it: (-it.state.find_top_priority(job_type), it.id <= last, it.id)):
            free_slots = waiter.count_free_slots(replica.partition.jobs.find_waited_seconds(job_type))
            if free_slots <= 0:
                continue
            self._last_asked[job_type] = replica.id
            if replica.partition.accepts_commands:
                waiter.promised = replica.partition.jobs
                return
            count = min(free_slots, self._count_free(job_type, replica))
            self._asked[job_type, replica.id] += count
            waiter.pending_jobs += count
            self.waiters.note_served(waiter)
            self._background.start(self._fetch(waiter, replica.id, count))
            return

    def _count_free(self, job_type: str, replica: Replica) -> int:
        """Count the jobs that this node may ask another one for."""
        if job_type in self._empty[replica.id]:
            return 0
        is_served = _digest(job_type) in self.served_at_leaders.get(replica.id, ())
        if is_served and replica.partition.jobs.find_waited_seconds(job_type) < _HEAD_START_SECONDS:
            return 0
        return _count_available(job_type, replica) - self._asked[job_type, replica.id]

    async def _fetch(self, waiter: Waiter, partition: int, count: int) -> None:
        """Fetch jobs from another node. The answer is read even if the worker leaves, or its jobs would stay locked."""
        request = waiter.request
        assert request.fetch is not None
        jobs: list[HandedJob] = []
        try:
            jobs = await request.fetch(partition, count if waiter.is_stream else request.limit)
        except Exception as error:  # noqa: BLE001 - the worker's call reports it
            # A full disk only pauses a stream.
            if not waiter.is_stream:
                waiter.fail(error)
        self._asked -= Counter({(request.type, partition): count})
        waiter.pending_jobs -= count
        if jobs:
            if not waiter.is_closed:
                for job in jobs:
                    waiter.expect(job)
            waiter.deliver(jobs)
        else:
            self._empty[partition].add(request.type)
            waiter.is_expired |= self._has_ended
            self.waiters.add(waiter)
        self._offer(request.type)

    def _offer_again_soon(self) -> None:
        if self._retry is None:
            self._retry = asyncio.get_running_loop().call_later(_RETRY_SECONDS, self._offer_all)

    def _offer_all(self) -> None:
        self._retry = None
        for job_types in self._empty.values():
            job_types.clear()
        for job_type in list(self.waiters.by_type):
            self._offer(job_type)


def _count_available(job_type: str, replica: Replica) -> int:
    """This only saves asking in vain. The partition's leader enforces the limit."""
    if job_type in replica.state.limited_jobs:
        return replica.state.count_available(job_type, replica.partition.read_ms())
    return replica.state.ready_jobs[job_type].total


def _digest(job_type: str) -> int:
    return crc32(job_type.encode())
