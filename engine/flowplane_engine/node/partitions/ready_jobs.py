"""Finds jobs for this node's workers in all partitions.

A partition that this node leads serves them itself. For the others, this node's replicas show where jobs are ready, and
only then is that leader asked. So a worker never gets more jobs than it asked for, and outlasts a change of leader.
For the partitions of other cells, their offers take the place of replicas.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Final
from zlib import crc32

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.partitions.poll_patience import PollPatience
from flowplane_engine.node.partitions.waiters import Waiter, Waiters
from flowplane_engine.support.tasks import BackgroundTasks

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from flowplane_engine.node.cells.remote_jobs import RemoteJobs
    from flowplane_engine.node.cells.reports import JobOffer
    from flowplane_engine.node.partitions.replica import Replica
    from flowplane_engine.node.partitions.waiters import HandedJob, JobRequest


_RETRY_SECONDS: Final = 0.05
# A leader's own workers get this long to come back for more. A job costs a third as much there.
_HEAD_START_SECONDS: Final = 0.2
_RECENT_SECONDS: Final = 1.0
# On a busy node, even a fast stream often holds more than a second of work. Cells that swap jobs get still busier.
_TOLERATED_SECONDS_OF_WORK: Final = 5.0
_MAX_SERVED_TYPES: Final = 200
_ENDED: Final = "The node is stopping, or cannot reach its cluster. Open the stream again."


class ReadyJobs:
    """Watches the replicas for jobs that can be activated.

    Attributes:
        served_at_leaders: what `list_served` returns on each partition's leader.
        kept_by_peers: what `list_kept_in_cell` returns on the cell's other nodes.
    """

    def __init__(self, replicas: Mapping[int, Replica], remote: RemoteJobs) -> None:
        self.remote = remote
        self.patience = PollPatience()
        remote.notice_offer = self._notice_offer
        self.waiters = Waiters(self._offer)
        self.served_at_leaders: Mapping[int, Collection[int]] = {}
        self.kept_by_peers: frozenset[int] = frozenset()
        self._replicas = replicas
        self._asked: Counter[tuple[str, int]] = Counter()
        # A replica lags, so it may show jobs that are taken. Without a pause, workers would ask in a tight loop.
        self._empty: defaultdict[int, set[str]] = defaultdict(set)
        # For each job type that has ready jobs, the partition that was asked last.
        self._last_asked: dict[str, int] = {}
        self._polled_at: dict[int, float] = {}
        self._retry: asyncio.TimerHandle | None = None
        self._background = BackgroundTasks()
        self._has_ended = False
        for replica in replicas.values():
            replica.partition.jobs.shared = self.waiters
            replica.listeners.append(self._notice_change)

    async def poll[T](self, *requests: JobRequest[T]) -> list[T]:
        """Wait for jobs of any partition. Of several requests, which must differ in their types, only one is served."""
        for request in requests:
            self.note_poll(request.type)
        if self._has_ended:
            return []
        return await self.waiters.poll(*map(Waiter, requests))

    def note_poll(self, job_type: str) -> None:
        """Count a job type as served for a moment."""
        if len(self._polled_at) < _MAX_SERVED_TYPES:
            self._polled_at[digest_job_type(job_type)] = time.monotonic()

    def check_open(self) -> None:
        """Raise `Unavailable` after `end_waits`."""
        if self._has_ended:
            raise Unavailable(_ENDED)

    def list_served(self, seconds_of_work: float = 1) -> frozenset[int]:
        """Return digests of the job types whose workers on this node keep up, by holding less than this much work."""
        recently = time.monotonic() - _RECENT_SECONDS
        self._polled_at = {digest: at for digest, at in self._polled_at.items() if at > recently}
        waiting = [
            digest_job_type(job_type)
            for job_type, waiters in self.waiters.by_type.items()
            if any(waiter.pace is None or waiter.pace.holds_less_than(seconds_of_work) for waiter in waiters)
        ]
        return frozenset([*self._polled_at, *waiting[:_MAX_SERVED_TYPES]])

    def list_kept_in_cell(self) -> frozenset[int]:
        """Return digests of the job types for which this node's workers get a head start over those of other cells."""
        return self.list_served(_TOLERATED_SECONDS_OF_WORK)

    def rotate(self, job_type: str) -> list[int]:
        """Return all partitions, by priority and then beginning after the one asked last, so that none starves."""
        last = self._last_asked.pop(job_type, 0)
        offers = self.remote.list_offers(job_type)
        priorities = {partition: offer.priority for partition, offer in offers.items()}
        for replica in self._replicas.values():
            if job_type in replica.state.ready_jobs:
                priorities[replica.id] = replica.state.find_top_priority(job_type)
        order = sorted({*self._replicas, *offers}, key=lambda partition: (partition <= last, partition))
        if ready := [partition for partition in order if partition in priorities]:
            self._last_asked[job_type] = ready[0]
        order.sort(key=lambda partition: -priorities.get(partition, 0))
        # An offer may still be on its way.
        return order + [partition for partition in self.remote.list_partitions() if partition not in offers]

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

    def _notice_offer(self, partition: int, job_type: str) -> None:
        self._empty[partition].discard(job_type)
        if job_type in self.waiters.by_type:
            self._offer(job_type)

    def _offer(self, job_type: str) -> None:
        ready = [replica for replica in self._replicas.values() if job_type in replica.state.ready_jobs]
        offers = self.remote.list_offers(job_type)
        if not ready and not offers:
            self._last_asked.pop(job_type, None)
            return
        self._offer_again_soon()
        if ready and ready[0].state.limited_jobs:
            ready = [replica for replica in ready if _count_available(job_type, replica)]
        own = [replica for replica in ready if replica.partition.accepts_commands]
        for replica in own:
            replica.partition.request_commit()
        if ready and offers:
            # Another cell's surplus costs more than this cell's own jobs, so it must be more urgent.
            top = max(replica.state.find_top_priority(job_type) for replica in ready)
            offers = {number: offer for number, offer in offers.items() if not offer.is_surplus or offer.priority > top}
        for waiter in list(self.waiters.by_type.get(job_type, ())):
            others = [replica for replica in ready if replica not in own and self._count_free(job_type, replica) > 0]
            if offers:
                offers = {number: it for number, it in offers.items() if self._count_offered(job_type, number, it) > 0}
            if not others and not offers and len(own) <= 1:
                return
            if not waiter.is_promised:
                self._serve(waiter, own + others, offers)

    def _serve(self, waiter: Waiter, replicas: list[Replica], offers: Mapping[int, JobOffer]) -> None:
        job_type = waiter.request.type
        last = self._last_asked.get(job_type, 0)
        priorities = {replica.id: replica.state.find_top_priority(job_type) for replica in replicas}
        for partition, offer in offers.items():
            priorities[partition] = offer.priority
        for partition in sorted(priorities, key=lambda it: (-priorities[it], it <= last, it)):
            replica = self._replicas.get(partition)
            if replica is None:
                free_slots = waiter.count_free_slots(self.remote.find_waited_seconds(job_type, partition))
            else:
                free_slots = waiter.count_free_slots(replica.partition.jobs.find_waited_seconds(job_type))
            if free_slots <= 0:
                continue
            self._last_asked[job_type] = partition
            if replica is None:
                count = min(free_slots, self._count_offered(job_type, partition, offers[partition]))
            elif replica.partition.accepts_commands:
                waiter.promised = replica.partition.jobs
                return
            else:
                count = min(free_slots, self._count_free(job_type, replica))
            self._asked[job_type, partition] += count
            waiter.pending_jobs += count
            self.waiters.note_served(waiter)
            self._background.start(self._fetch(waiter, partition, count))
            return

    def _count_offered(self, job_type: str, partition: int, offer: JobOffer) -> int:
        """Count the jobs that this node may ask another cell for."""
        if job_type in self._empty[partition]:
            return 0
        return offer.count - self._asked[job_type, partition]

    def _count_free(self, job_type: str, replica: Replica) -> int:
        """Count the jobs that this node may ask another one for."""
        if job_type in self._empty[replica.id]:
            return 0
        is_served = digest_job_type(job_type) in self.served_at_leaders.get(replica.id, ())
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
                is_tracked = waiter.is_stream and partition not in self._replicas
                for job in jobs:
                    waiter.expect(job, self.remote.track(job.key, job.deadline) if is_tracked else None)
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


def digest_job_type(job_type: str) -> int:
    """Return the number by which `ReadyJobs.list_served` names a job type."""
    return crc32(job_type.encode())
