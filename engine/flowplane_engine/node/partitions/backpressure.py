"""Tells whether running instances should wait for the view, and which jobs must not (ADR 58)."""

from __future__ import annotations

import math
import time
from itertools import chain, islice
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.waits.rivals import list_rivals_of_end

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.job_queue import JobQueue
    from flowplane_engine.node.cells.other_cells import OtherCells

# However long the lag lasts, a worker or a response waits no longer than this.
MAX_YIELD_SECONDS: Final = 3.0
_RACING_FACT: Final = "racing jobs"
_SEARCH_SECONDS: Final = 0.5
_SEARCHED_JOBS: Final = 2000
# A type's next racing job may come at any moment.
_REMEMBERED_SECONDS: Final = 600.0
_decode_types = msgspec.msgpack.Decoder(set[str]).decode


class Backpressure:
    """A job that races a timer, a message or a signal could lose by waiting. So its whole type is exempt.

    Attributes:
        is_on: tells whether the view lags so much that slower starts are not enough.
    """

    def __init__(self, list_states: Callable[[], Iterable[State]], cells: OtherCells) -> None:
        self.is_on: Callable[[], bool] = lambda: False
        self._list_states = list_states
        self._cells = cells
        self._searched_at = -math.inf
        self._raced_at: dict[str, float] = {}
        cells.share(_RACING_FACT, lambda: msgspec.msgpack.encode(sorted(self._find_racing()) if self.is_on() else []))

    def holds_jobs(self, *job_types: str) -> bool:
        """Return whether a worker of these types should get no jobs now."""
        if not self.is_on():
            return False
        facts = filter(None, (report.facts.get(_RACING_FACT) for report in self._cells.reports.values()))
        return self._find_racing().union(*map(_decode_types, facts)).isdisjoint(job_types)

    def _find_racing(self) -> set[str]:
        now = time.monotonic()
        if now - self._searched_at >= _SEARCH_SECONDS:
            self._searched_at = now
            self._raced_at = {name: at for name, at in self._raced_at.items() if now - at < _REMEMBERED_SECONDS}
            queues = [item for state in self._list_states() for item in state.ready_jobs.items()]
            for job_type, queue in queues:
                if _has_racing_job(queue, _SEARCHED_JOBS // len(queues)):
                    self._raced_at[job_type] = now
            for state in self._list_states():
                self._raced_at |= dict.fromkeys(_list_racing_on_disk(state), now)
        return set(self._raced_at)


def _has_racing_job(queue: JobQueue, count: int) -> bool:
    """In a long queue, the first and the last jobs stand for all."""
    ends = (islice(jobs, count // 2 + 1) for jobs in (queue.values(), reversed(queue.values())))
    return any(any(list_rivals_of_end(job.owner)) for job in chain.from_iterable(ends))


def _list_racing_on_disk(state: State) -> list[str]:
    """Return the types of the paged jobs whose processes also have paged timers. Loading them would cost too much."""
    with_timers = {process_id for group in state.pages.count("due") for process_id in group}
    return [
        job_type
        for job_type in state.ready_jobs
        if not all(map(with_timers.isdisjoint, state.pages.count("jobs", job_type)))
    ]
