"""The jobs of one type that can be activated."""

from __future__ import annotations

from collections import OrderedDict
from heapq import heappop, heappush
from itertools import islice, takewhile
from operator import attrgetter
from typing import Final

from flowplane_engine.core.tables.instances import Job

# Jobs without a priority have ranks that count up like keys, and never get this far.
_LOW_RANKS: Final = 2**62 - 2**32
_SPARE_ENTRIES: Final = 64


def rank_priority(priority: int) -> int:
    """Return the rank of all jobs with a priority other than 0. Their keys decide among them."""
    if priority > 0:
        return -priority
    return _LOW_RANKS - priority


def read_priority(rank: int) -> int:
    """Return the priority of a job with this rank."""
    if rank < 0:
        return -rank
    return min(_LOW_RANKS - rank, 0)


class JobQueue(OrderedDict[int, Job]):
    """The ready jobs in memory, by their keys. A plain dictionary gets slow when its first entries are always taken.

    Attributes:
        paged: how many more ready jobs are on disk.
        paged_rank: the first rank on disk, if it has been looked up.
        heap: None until a job has a priority. Then it has the order, as ranks and keys, also of jobs that have left.
    """

    paged = 0
    paged_rank: int | None = None
    heap: list[tuple[int, int]] | None = None
    _unsorted_until = 0

    @property
    def total(self) -> int:
        """The number of ready jobs in memory and on disk."""
        return len(self) + self.paged

    def insert(self, job: Job) -> None:
        """Add a job that may come before others."""
        self[job.key] = job
        if self.heap is None and not job.priority:
            self.move_to_end(job.key, last=False)
            self._unsorted_until = max(self._unsorted_until, job.rank)
        elif self.heap is None or len(self.heap) > 2 * len(self) + _SPARE_ENTRIES:
            self.heap = sorted((other.rank, other.key) for other in self.values())
        else:
            heappush(self.heap, (job.rank, job.key))

    def list_first(self, limit: int) -> list[Job]:
        """Return the first jobs in memory, in the order of their ranks."""
        if self.heap is not None:
            return self._read_heap(self.heap, limit)
        if until := self._unsorted_until:
            self._unsorted_until = 0
            unsorted = takewhile(lambda job: job.rank <= until, self.values())
            for job in sorted(unsorted, key=attrgetter("rank", "key"), reverse=True):
                self.move_to_end(job.key, last=False)
        return list(islice(self.values(), limit))

    def _read_heap(self, heap: list[tuple[int, int]], limit: int) -> list[Job]:
        first: dict[int, Job] = {}
        while heap and len(first) < limit:
            rank, key = heappop(heap)
            if key in self and self[key].rank == rank:
                first[key] = self[key]
        for job in first.values():
            heappush(heap, (job.rank, job.key))
        return list(first.values())
