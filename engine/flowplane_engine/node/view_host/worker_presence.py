"""Notes which workers ask this node for jobs. The log shows a worker only when it gets one."""

from __future__ import annotations

from collections import Counter
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.commands.jobs import MAX_WORKER_NAME_LENGTH

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


# These limit the pairs of job type and worker in one report, and a type's length. Clients choose both freely.
_MAX_WORKERS: Final = 2000
_MAX_TYPE_LENGTH: Final = 1000


class WorkerPresence:
    """The workers that wait for jobs now, or have done so since the last report."""

    def __init__(self) -> None:
        self._waiting: Counter[tuple[str, str]] = Counter()
        self._seen: set[tuple[str, str]] = set()
        self._reported_types: set[str] = set()

    def note_reported(self, workers: Iterable[tuple[str, str]]) -> None:
        """Note the workers in a report of any node."""
        if len(self._reported_types) < _MAX_WORKERS:
            self._reported_types.update(job_type for job_type, _ in workers)

    def take_asked_types(self) -> set[str]:
        """Return the job types that workers have asked any node for since the last call."""
        reported = self._reported_types
        self._reported_types = set()
        return reported.union(job_type for job_type, _ in (*self._seen, *self._waiting))

    def take(self) -> list[tuple[str, str]]:
        """Return the pairs of job type and worker for a report."""
        seen = self._seen
        self._seen = set()
        self.note_reported(seen)
        return list(seen.union(self._waiting))[:_MAX_WORKERS]

    @contextmanager
    def waiting(self, job_types: Iterable[str], name: str) -> Iterator[None]:
        """Count a worker as waiting for jobs of these types."""
        workers = [(job_type[:_MAX_TYPE_LENGTH], name[:MAX_WORKER_NAME_LENGTH]) for job_type in job_types]
        for worker in workers:
            if len(self._seen) < _MAX_WORKERS and all(worker):
                self._seen.add(worker)
            self._waiting[worker] += 1
        try:
            yield
        finally:
            for worker in workers:
                self._waiting[worker] -= 1
                if not self._waiting[worker]:
                    del self._waiting[worker]
