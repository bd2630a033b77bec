"""Estimates how long ready jobs wait for a worker. A job does not know since when it is ready, so this watches."""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from operator import itemgetter
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE, USER_TASK_TYPE

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State

_MAX_MARKS: Final = 720


class JobWaits:
    """The waits in one partition."""

    def __init__(self) -> None:
        # The last key that had been issued at each time.
        self._marks: deque[tuple[int, float]] = deque(maxlen=_MAX_MARKS)
        self._queued_since: dict[str, float] = {}

    def measure(self, state: State, now: float) -> tuple[float, str]:
        """Return the longest wait in seconds, and its job type. Call it regularly."""
        if not self._marks or self._marks[-1][0] != state.last_key:
            self._marks.append((state.last_key, now))
        types = [job_type for job_type in state.ready_jobs if _needs_worker(state, job_type)]
        self._queued_since = {job_type: self._queued_since.get(job_type, now) for job_type in types}
        return max(((now - self._find_start(state, job_type), job_type) for job_type in types), default=(0.0, ""))

    def _find_start(self, state: State, job_type: str) -> float:
        """A busy queue is never empty, and a repeated job has an old key. So a wait needs both signs."""
        queue = state.ready_jobs[job_type]
        since = self._queued_since[job_type]
        if queue.paged or not queue:
            return since
        place = bisect_left(self._marks, next(iter(queue)), key=itemgetter(0))
        return max(since, self._marks[min(place, len(self._marks) - 1)][1])


def _needs_worker(state: State, job_type: str) -> bool:
    """People do user tasks, and a job limit makes jobs wait on purpose."""
    return job_type not in (NATIVE_USER_TASK_TYPE, USER_TASK_TYPE) and job_type not in state.limited_jobs
