"""Estimates how long ready jobs wait for a worker. A job does not know since when it is ready, so this watches."""

from __future__ import annotations

from bisect import bisect_left
from operator import itemgetter
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE, USER_TASK_TYPE
from flowplane_shared.load import NO_WORKER_SECONDS

if TYPE_CHECKING:
    from collections.abc import Collection

    from flowplane_engine.core.state.state import State

_MAX_MARKS: Final = 720
_MAX_ASKED_TYPES: Final = 2000


class LongestWaits(NamedTuple):
    """The seconds and the job type of the longest wait: among the types that have a worker, and among the others."""

    served: tuple[float, str] = (0.0, "")
    unserved: tuple[float, str] = (0.0, "")


class JobWaits(msgspec.Struct):
    """The waits in one partition. They are saved, so they have a clock that stands still while the node is down.

    Attributes:
        marks: the last key that had been issued at each time.
        queued_since: from when on each job type has needed a worker without a break.
        asked_at: when a worker has last asked any node for each job type, if that was lately.
    """

    now: float = 0
    marks: list[tuple[int, float]] = []
    queued_since: dict[str, float] = {}
    asked_at: dict[str, float] = {}

    def measure(self, state: State, seconds: float, at_limit: Collection[str], asked: Collection[str]) -> LongestWaits:
        """Return the longest waits, some seconds after the last call. Workers have `asked` for these types since."""
        self.now += seconds
        if self.marks and self.marks[-1][0] > state.last_key:
            # A restore has taken keys back.
            self.marks = []
        if not self.marks or self.marks[-1][0] != state.last_key:
            self.marks = [*self.marks[-_MAX_MARKS:], (state.last_key, self.now)]
        # People do user tasks, and a limit that is used up makes jobs wait on purpose.
        types = state.ready_jobs.keys() - {NATIVE_USER_TASK_TYPE, USER_TASK_TYPE, *at_limit}
        self.queued_since = {job_type: self.queued_since.get(job_type, self.now) for job_type in types}
        lately = {job_type: at for job_type, at in self.asked_at.items() if self.now - at < NO_WORKER_SECONDS}
        # Clients choose their job types freely, so those without a waiting job make room.
        if len(lately) > _MAX_ASKED_TYPES:
            lately = {job_type: at for job_type, at in lately.items() if job_type in types}
        self.asked_at = lately | dict.fromkeys(asked, self.now)
        waits = [(self.now - self._find_start(state, job_type), job_type) for job_type in types]
        return LongestWaits(
            served=max((it for it in waits if it[1] in self.asked_at), default=(0.0, "")),
            unserved=max((it for it in waits if it[1] not in self.asked_at), default=(0.0, "")),
        )

    def _find_start(self, state: State, job_type: str) -> float:
        """A busy queue is never empty, and a repeated job has an old key. So a wait needs both signs."""
        queue = state.ready_jobs[job_type]
        since = self.queued_since[job_type]
        if queue.paged or not queue:
            return since
        place = bisect_left(self.marks, next(iter(queue)), key=itemgetter(0))
        return max(since, self.marks[min(place, len(self.marks) - 1)][1])
