"""The jobs of one type that can be activated."""

from __future__ import annotations

from collections import OrderedDict
from itertools import islice, takewhile
from operator import attrgetter

from flowplane_engine.core.tables.instances import Job


class JobQueue(OrderedDict[int, Job]):
    """The ready jobs in memory, by their keys. A plain dictionary gets slow when its first entries are always taken.

    Attributes:
        paged: how many more ready jobs are on disk.
    """

    paged = 0
    _unsorted_until = 0

    @property
    def total(self) -> int:
        """The number of ready jobs in memory and on disk."""
        return len(self) + self.paged

    def insert(self, job: Job) -> None:
        """Add a job that may come before others."""
        self[job.key] = job
        self.move_to_end(job.key, last=False)
        self._unsorted_until = max(self._unsorted_until, job.rank)

    def list_first(self, limit: int) -> list[Job]:
        """Return the first jobs in memory, in the order of their ranks."""
        if until := self._unsorted_until:
            self._unsorted_until = 0
            unsorted = takewhile(lambda job: job.rank <= until, self.values())
            for job in sorted(unsorted, key=attrgetter("rank", "key"), reverse=True):
                self.move_to_end(job.key, last=False)
        return list(islice(self.values(), limit))
