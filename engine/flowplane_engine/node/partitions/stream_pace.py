"""Keeps a slow stream from taking the jobs that workers on other nodes would finish sooner.

A stream on the leader's node sees each job first, and has no limit of its own. So it gets new jobs only while it holds
less than about a second of its work. Beyond that, it gets those that other workers have left for a while.
"""

from __future__ import annotations

import math
import time
from bisect import bisect_left
from collections import deque
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.tables.instances import Job

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.cells.remote_jobs import RemoteActivation

_MIN_ALLOWANCE: Final = 4
# The delay for each second of work that a stream holds. So a lone worker's jobs are delayed by a small share of their
# duration.
_DELAY_SECONDS: Final = 0.05
_MAX_DELAY_SECONDS: Final = 2.0
_MAX_COUNTED: Final = 10_000
# Counting takes about a hundredth of this.
_PAUSE_FOR_EACH_JOB_SECONDS: Final = 0.00005
_SAMPLE_SECONDS: Final = 0.02


class StreamPace:
    """How fast one stream's worker is.

    Attributes:
        unfinished: the deadlines of its jobs, by their keys. A job of another cell has its activation instead.
    """

    def __init__(self, find_state: Callable[[int], State]) -> None:
        """`find_state` returns this node's state of a key's partition."""
        self.unfinished: dict[int, int | RemoteActivation] = {}
        self._find_state = find_state
        self._finished = 0.0
        self._counted_at = 0.0

    def limit(self, free_slots: int, waited_seconds: float) -> int:
        """Return how many of its free slots the stream may fill from a queue whose first job has waited this long."""
        allowance = self._find_allowance(1)
        held = len(self.unfinished)
        if held < allowance:
            return min(free_slots, allowance - held)
        if waited_seconds >= min(_DELAY_SECONDS * (1 + held / allowance), _MAX_DELAY_SECONDS):
            return free_slots
        return 0

    def holds_less_than(self, seconds: float) -> bool:
        """Return whether the worker will have finished its jobs in about this time."""
        allowance = self._find_allowance(seconds)
        return len(self.unfinished) < allowance

    def _find_allowance(self, seconds: float) -> int:
        """Bring `unfinished` up to date, and return how many jobs the worker does in this time, and a few more."""
        now = time.monotonic()
        if now - self._counted_at > len(self.unfinished) * _PAUSE_FOR_EACH_JOB_SECONDS:
            finished = self._finished * math.exp(self._counted_at - now) + self._drop_finished()
            # A worker has not become slower by having nothing to do.
            if self.unfinished:
                self._finished = finished
            else:
                self._finished = max(finished, self._finished)
            self._counted_at = now
        return _MIN_ALLOWANCE + int(self._finished * seconds)

    def _drop_finished(self) -> int:
        """Return how many jobs the worker has answered in time since the last call."""
        counted = list(self.unfinished.items())[-_MAX_COUNTED:]
        self.unfinished = {}
        finished = 0
        for key, held in counted:
            if not isinstance(held, int):
                finished += held.is_answered
                if held.is_open:
                    self.unfinished[key] = held
                continue
            state = self._find_state(key)
            if held > state.now:
                # A follower may not show the activation yet.
                job = state.waits.get(key)
                if isinstance(job, Job):
                    is_open = job.is_active or job.is_ready
                else:
                    is_open = state.pages.has(key)
                if is_open:
                    self.unfinished[key] = held
                else:
                    finished += 1
        return finished


class KeyAges:
    """Tells roughly how long ago this node saw a key of one partition on disk. Jobs store no time of their own."""

    def __init__(self) -> None:
        self._last_key = 0
        # Each sample has a key, and the time at which the keys after it began to appear.
        self._samples = deque([(0, -math.inf)], maxlen=int(_MAX_DELAY_SECONDS / _SAMPLE_SECONDS) + 2)

    def note(self, last_key: int) -> None:
        """Note the partition's newest key."""
        if last_key > self._last_key:
            now = time.monotonic()
            if now - self._samples[-1][1] > _SAMPLE_SECONDS:
                self._samples.append((self._last_key, now))
            self._last_key = last_key

    def find_age(self, key: int) -> float:
        """Return the age of a key in seconds."""
        if key > self._last_key:
            return 0.0
        return time.monotonic() - self._samples[max(bisect_left(self._samples, (key,)) - 1, 0)][1]
