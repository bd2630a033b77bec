"""Tells the view which job types are at their limits."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.records.requests import JobAmount

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node

_USE_FACT: Final = "job limit use"
# The use dips between two jobs, and while a share moves to another partition.
_NEARLY: Final = 0.9
_REMEMBERED_MS: Final = 10_000
_decode_use = msgspec.msgpack.Decoder(dict[str, list[JobAmount]]).decode


class ReachedLimits:
    """Remembers when each limit was last used up."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._reached_at: dict[tuple[str, JobAmount], int] = {}
        node.cells.share(_USE_FACT, lambda: msgspec.msgpack.encode(self._measure_own(node.clock.read_ms())))

    def list_types(self, now: int) -> tuple[str, ...]:
        """Return the job types whose ready jobs wait for their limit, and not for a worker."""
        earlier = self._reached_at
        self._reached_at = {}
        node = self._node
        # Any node of a cell has the use of all its partitions.
        facts = {report.cell: report.facts.get(_USE_FACT) for report in node.cells.reports.values() if report.leads}
        cells = [self._measure_own(now), *map(_decode_use, filter(None, facts.values()))]
        for job_type, share in node.first_replica.state.job_shares.own.items():
            limit = share.grant.limit
            used = [amount for of_cell in cells for amount in of_cell.get(job_type, ())]
            is_full = 0 < limit.concurrent * _NEARLY <= sum(it.concurrent for it in used)
            is_fast = 0 < limit.per_second * _NEARLY <= sum(it.per_second for it in used)
            if is_full or is_fast:
                self._reached_at[job_type, limit] = now
            elif 0 <= now - earlier.get((job_type, limit), 0) < _REMEMBERED_MS:
                self._reached_at[job_type, limit] = earlier[job_type, limit]
        return tuple(job_type for job_type, _ in self._reached_at)

    def _measure_own(self, now: int) -> dict[str, list[JobAmount]]:
        used: dict[str, list[JobAmount]] = {}
        for state in self._node.list_states():
            for job_type in state.limited_jobs:
                used.setdefault(job_type, []).append(state.measure_share(job_type, now))
        return used
