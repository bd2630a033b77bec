"""Tells this node's waiting workers, in the order in which they came, which partition has jobs for them."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.node.replica import Replica

# A replica lags, so it may show jobs that are taken. Without a pause, workers would ask for them in a tight loop.
_EMPTY_PAUSE_SECONDS: Final = 0.05


@dataclass(frozen=True, slots=True, eq=False)
class Reservation:
    """A worker may ask a partition for this many jobs, and this node's other workers leave them to it meanwhile."""

    type: str
    partition: int
    count: int


class ReadyJobs:
    """Watches the replicas for jobs that can be activated."""

    def __init__(self, replicas: Mapping[int, Replica]) -> None:
        self._replicas = replicas
        self._waiting: dict[str, dict[asyncio.Future[Reservation | None], int]] = {}
        self._reserved: Counter[tuple[str, int]] = Counter()
        self._paused: dict[int, set[Reservation]] = {partition: set() for partition in replicas}
        # For each job type that has ready jobs, the partition that was asked last.
        self._last_asked: dict[str, int] = {}
        self._has_ended = False
        for replica in replicas.values():
            replica.listeners.append(self._notice_change)

    @property
    def waiting_workers(self) -> int:
        """Count the workers that wait for jobs."""
        return sum(map(len, self._waiting.values()))

    async def reserve(self, job_type: str, limit: int, deadline: float | None) -> Reservation | None:
        """Wait for jobs, and `release` them afterwards. Return None at the loop's deadline, or if the wait is ended."""
        loop = asyncio.get_running_loop()
        if self._has_ended or (deadline is not None and loop.time() >= deadline):
            return None
        future: asyncio.Future[Reservation | None] = loop.create_future()
        self._waiting.setdefault(job_type, {})[future] = limit
        timer = None if deadline is None else loop.call_at(deadline, _end_wait, future)
        self._offer(job_type)
        try:
            return await future
        except asyncio.CancelledError:
            if future.done() and not future.cancelled() and (reservation := future.result()):
                self.release(reservation, was_empty=False)
            raise
        finally:
            if timer is not None:
                timer.cancel()
            self._remove(job_type, future)

    def release(self, reservation: Reservation, *, was_empty: bool) -> None:
        """End a reservation. If the leader had no jobs, it lasts until the replica changes or a short pause is over."""
        if was_empty:
            self._paused[reservation.partition].add(reservation)
            asyncio.get_running_loop().call_later(_EMPTY_PAUSE_SECONDS, self._end_pause, reservation)
            return
        key = reservation.type, reservation.partition
        self._reserved[key] -= reservation.count
        if not self._reserved[key]:
            del self._reserved[key]
        self._offer(reservation.type)

    def rotate(self, job_type: str) -> list[int]:
        """Return all partitions, beginning after the one that was asked last, so that none of them starves."""
        last = self._last_asked.pop(job_type, 0)
        order = sorted(self._replicas, key=lambda partition: partition <= last)
        if ready := [partition for partition in order if job_type in self._replicas[partition].state.ready_jobs]:
            self._last_asked[job_type] = ready[0]
        return order

    def end_waits(self) -> None:
        """End all waits, now and from now on."""
        self._has_ended = True
        self.end_current_waits()

    def end_current_waits(self) -> None:
        """End the waits, but allow new ones."""
        for waiting in self._waiting.values():
            for future in waiting:
                _end_wait(future)

    def _notice_change(self, replica: Replica) -> None:
        for reservation in list(self._paused[replica.id]):
            self._end_pause(reservation)
        if self._waiting:
            for job_type in replica.state.ready_jobs.keys() & self._waiting.keys():
                self._offer(job_type)

    def _end_pause(self, reservation: Reservation) -> None:
        with suppress(KeyError):
            self._paused[reservation.partition].remove(reservation)
            self.release(reservation, was_empty=False)

    def _offer(self, job_type: str) -> None:
        while waiting := self._waiting.get(job_type):
            partition = next((it for it in self.rotate(job_type) if self._count_free(job_type, it) > 0), None)
            if partition is None:
                return
            future, limit = next(iter(waiting.items()))
            if not future.done():
                count = min(limit, self._count_free(job_type, partition))
                self._reserved[job_type, partition] += count
                future.set_result(Reservation(job_type, partition, count))
            self._remove(job_type, future)

    def _count_free(self, job_type: str, partition: int) -> int:
        return len(self._replicas[partition].state.ready_jobs.get(job_type, ())) - self._reserved[job_type, partition]

    def _remove(self, job_type: str, future: asyncio.Future[Reservation | None]) -> None:
        waiting = self._waiting.get(job_type, {})
        if waiting.pop(future, None) is not None and not waiting:
            del self._waiting[job_type]


def _end_wait(future: asyncio.Future[Reservation | None]) -> None:
    if not future.done():
        future.set_result(None)
