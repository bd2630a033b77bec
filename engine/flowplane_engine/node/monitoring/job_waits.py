"""Estimates how long ready jobs wait for a worker. A job does not know since when it is ready, so this watches."""

from __future__ import annotations

from bisect import bisect_left
from operator import itemgetter
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE, USER_TASK_TYPE

if TYPE_CHECKING:
    from collections.abc import Collection

    from flowplane_engine.core.state.state import State

_MAX_MARKS: Final = 720


class JobWaits(msgspec.Struct):
    """The waits in one partition. They are saved, so they have a clock that stands still while the node is down.

    Attributes:
        marks: the last key that had been issued at each time.
        queued_since: from when on each job type has needed a worker without a break.
    """

    now: float = 0
    marks: list[tuple[int, float]] = []
    queued_since: dict[str, float] = {}

    def measure(self, state: State, seconds: float, at_limit: Collection[str]) -> tuple[float, str]:
        """Return the longest wait and its job type, some seconds after the last call."""
        self.now += seconds
        if self.marks and self.marks[-1][0] > state.last_key:
            # A restore has taken keys back.
            self.marks = []
        if not self.marks or self.marks[-1][0] != state.last_key:
            self.marks = [*self.marks[-_MAX_MARKS:], (state.last_key, self.now)]
        # People do user tasks, and a limit that is used up makes jobs wait on purpose.
        types = state.ready_jobs.keys() - {NATIVE_USER_TASK_TYPE, USER_TASK_TYPE, *at_limit}
        self.queued_since = {job_type: self.queued_since.get(job_type, self.now) for job_type in types}
        return max(((self.now - self._find_start(state, job_type), job_type) for job_type in types), default=(0.0, ""))

    def _find_start(self, state: State, job_type: str) -> float:
        """A busy queue is never empty, and a repeated job has an old key. So a wait needs both signs."""
        queue = state.ready_jobs[job_type]
        since = self.queued_since[job_type]
        if queue.paged or not queue:
            return since
        place = bisect_left(self.marks, next(iter(queue)), key=itemgetter(0))
        return max(since, self.marks[min(place, len(self.marks) - 1)][1])
