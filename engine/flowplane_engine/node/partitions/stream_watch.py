"""Keeps jobs from a stream whose worker lets them time out.

A worker that hangs keeps its connection, and would get its share of the jobs again after each timeout. A completion
does not say which worker sends it, so this looks at the jobs just before their deadline.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.tables.instances import Job

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.cells.remote_jobs import RemoteActivation

_MAX_WATCHED: Final = 64
_MARGIN_MS: Final = 50
_SILENT_CHECK_MS: Final = 100
# If no other worker has taken a job in this time, a silent stream may try one. The time doubles with each trial.
_FIRST_PAUSE_MS: Final = 1000
_MAX_PAUSE_MS: Final = 8000


@dataclass(slots=True)
class _SentJob:
    """A job that the stream got.

    `row` is known from the first check on. After the job has ended, the row still shows which worker had it.
    """

    key: int
    deadline: int
    remote: RemoteActivation | None
    row: Job | None = None


class StreamWatch:
    """Watches one stream.

    Attributes:
        slots: how many jobs the stream may get at a time. While its worker answers no job, that is 0, or 1 for a trial.
        on_free_slots: called when the stream may get jobs again.
        has_remote_jobs: tells whether other cells offer jobs of its type.
    """

    def __init__(
        self, job_type: str, slots: int, list_states: Callable[[], Iterable[State]], read_ms: Callable[[], int]
    ) -> None:
        self.slots = slots
        self._max_slots = slots
        self.on_free_slots: Callable[[], None] = lambda: None
        self.has_remote_jobs: Callable[[], bool] = lambda: False
        self._type = job_type
        self._list_states = list_states
        self._read_ms = read_ms
        self._sent: list[_SentJob] = []
        self._timer: asyncio.TimerHandle | None = None
        # These are 0 and empty unless the worker has stopped answering.
        self._pause_ms = 0
        self._marked_at = 0
        self._marked: list[int] = []

    def note_sent(self, key: int, deadline: int, remote: RemoteActivation | None = None) -> None:
        """Note a job that the stream gets."""
        if self._pause_ms:
            self.slots = 0
            self._pause_ms = min(2 * self._pause_ms, _MAX_PAUSE_MS)
        # With less time, the check would come before any worker could answer.
        if self._timer is not None or deadline - self._read_ms() >= 2 * _MARGIN_MS:
            self._sent.append(_SentJob(key, deadline, remote))
            # Workers begin with the oldest jobs, but may hang at some of them.
            del self._sent[_MAX_WATCHED // 2 : -_MAX_WATCHED // 2]
            if self._timer is None:
                self._check_in(deadline - _MARGIN_MS - self._read_ms())

    def close(self) -> None:
        """Stop watching."""
        if self._timer is not None:
            self._timer.cancel()

    def _check_in(self, milliseconds: int) -> None:
        self._timer = asyncio.get_running_loop().call_later(milliseconds / 1000, self._check)

    def _check(self) -> None:
        now = self._read_ms()
        if any(map(self._is_answered, self._sent)):
            self._sent = []
            self._marked = []
            self._timer = None
            self._pause_ms = 0
            self._marked_at = 0
            self.slots = self._max_slots
        else:
            self._pause_ms = self._pause_ms or _FIRST_PAUSE_MS
            if not 0 <= now - self._marked_at < self._pause_ms:
                queues = [
                    state.ready_jobs[self._type] for state in self._list_states() if self._type in state.ready_jobs
                ]
                is_left = any(jobs.paged or not jobs.keys().isdisjoint(self._marked) for jobs in queues)
                self.slots = int(is_left or (self._marked_at > 0 and self.has_remote_jobs()))
                self._marked = [next(reversed(jobs)) for jobs in queues if jobs]
                self._marked_at = now
            self._check_in(_SILENT_CHECK_MS)
        if self.slots:
            self.on_free_slots()

    def _is_answered(self, sent: _SentJob) -> bool:
        if sent.remote is not None:
            return sent.remote.is_answered
        job = self._find(sent.key)
        if job is None:
            if any(state.pages.has(sent.key) for state in self._list_states()):
                return False
            # A late completion counts too, unless another worker had the job by then.
            return sent.row is None or sent.row.due in (0, sent.deadline)
        # The job has failed, or has got more time. A follower may not show a trial's activation yet.
        is_known = sent.row is not None or not self._pause_ms
        sent.row = job
        return is_known and job.due != sent.deadline and self._read_ms() < sent.deadline

    def _find(self, key: int) -> Job | None:
        for state in self._list_states():
            job = state.waits.get(key)
            if isinstance(job, Job):
                return job
        return None
