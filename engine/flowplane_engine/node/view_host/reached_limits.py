"""Tells the view which job types are at their limits."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.core.records.requests import JobAmount
    from flowplane_engine.core.state.state import State

# The use dips between two jobs, and while a share moves to another partition.
_NEARLY: Final = 0.9
_REMEMBERED_MS: Final = 10_000


class ReachedLimits:
    """Remembers when each limit was last used up."""

    def __init__(self) -> None:
        self._reached_at: dict[tuple[str, JobAmount], int] = {}

    def list_types(self, states: Sequence[State], now: int) -> tuple[str, ...]:
        """Return the job types whose ready jobs wait for their limit, and not for a worker."""
        earlier = self._reached_at
        self._reached_at = {}
        for job_type, share in states[0].job_shares.own.items():
            limit = share.grant.limit
            used = [state.measure_share(job_type, now) for state in states if job_type in state.limited_jobs]
            is_full = 0 < limit.concurrent * _NEARLY <= sum(it.concurrent for it in used)
            is_fast = 0 < limit.per_second * _NEARLY <= sum(it.per_second for it in used)
            if is_full or is_fast:
                self._reached_at[job_type, limit] = now
            elif 0 <= now - earlier.get((job_type, limit), 0) < _REMEMBERED_MS:
                self._reached_at[job_type, limit] = earlier[job_type, limit]
        return tuple(job_type for job_type, _ in self._reached_at)
