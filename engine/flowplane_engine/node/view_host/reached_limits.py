"""Tells the view which job types are at their limits, and which have no share because a cell is down."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.limits.share_division import count_room
from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.core.records.requests import NO_JOBS, JobAmount
from flowplane_engine.core.tables.job_shares import SECOND_MS
from flowplane_engine.protocol.messages import StarvedJobs

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.partitions.node import Node

_USE_FACT: Final = "job limit use"
# The use dips between two jobs, and while a share moves to another partition.
_NEARLY: Final = 0.9
_REMEMBERED_MS: Final = 10_000
# A share that only moves between partitions is back sooner.
_STARVED_MS: Final = 5000
_decode_use = msgspec.msgpack.Decoder(dict[str, list[JobAmount]]).decode


class ReachedLimits:
    """Remembers when each limit was last used up."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._reached_at: dict[tuple[str, JobAmount], int] = {}
        self._starved_since: dict[str, int] = {}
        node.cells.share(_USE_FACT, lambda: msgspec.msgpack.encode(self._measure_own(node.clock.read_ms())))

    def list_types(self, now: int) -> tuple[str, ...]:
        """Return the job types whose ready jobs wait for their limit, and not for a worker."""
        earlier = self._reached_at
        self._reached_at = {}
        node = self._node
        cells = self._measure_all(now)
        for job_type, share in node.first_replica.state.job_shares.own.items():
            limit = share.grant.limit
            used = [amount for of_cell in cells for amount in of_cell.get(job_type, ())]
            is_full = 0 < limit.concurrent * _NEARLY <= sum(it.concurrent for it in used)
            is_fast = 0 < limit.per_period * _NEARLY <= sum(it.per_period for it in used)
            # The reserves of idle cells, and the shares of cells that are down, are never used up.
            is_share_used = node.layout.cells > 1 and any(_uses_share(it, job_type, now) for it in node.list_states())
            # A limit by the minute is spread over that minute, so jobs wait for it before it is used up.
            is_paced = limit.period_ms > SECOND_MS and any(_uses_share(it, job_type, now) for it in node.list_states())
            if is_full or is_fast or is_share_used or is_paced or limit.is_paused:
                self._reached_at[job_type, limit] = now
            elif 0 <= now - earlier.get((job_type, limit), 0) < _REMEMBERED_MS:
                self._reached_at[job_type, limit] = earlier[job_type, limit]
        return tuple(job_type for job_type, _ in self._reached_at)

    def list_starved(self, now: int) -> dict[str, StarvedJobs]:
        """Return the jobs of this cell that get no share of their limit until another cell is back, by type."""
        counts = self._count_starved(now)
        self._starved_since = {job_type: self._starved_since.get(job_type, now) for job_type in counts}
        return {
            job_type: StarvedJobs(counts[job_type], since)
            for job_type, since in self._starved_since.items()
            if now - since >= _STARVED_MS
        }

    def _count_starved(self, now: int) -> Counter[str]:
        counts: Counter[str] = Counter()
        unavailable = self._node.first_replica.partition.cells.unavailable
        if not unavailable:
            return counts
        with_share: set[str] = set()
        for state in self._node.list_states():
            for job_type, share in state.job_shares.own.items():
                if share.grant.limit.is_paused or count_room(share.grant.limit, share.grant.allowed):
                    with_share.add(job_type)
                elif job_type in state.ready_jobs:
                    counts[job_type] += state.ready_jobs[job_type].total
        if FIRST_PARTITION not in unavailable:
            # The first partition lets the healthy ones take turns with whatever one of them has.
            for of_cell in self._measure_all(now):
                with_share.update(job_type for job_type, used in of_cell.items() if set(used) != {NO_JOBS})
            for job_type in with_share:
                del counts[job_type]
        return counts

    def _measure_all(self, now: int) -> list[dict[str, list[JobAmount]]]:
        """Return the use in each available cell. Any node of a cell has the use of all its partitions."""
        node = self._node
        unavailable = node.first_replica.partition.cells.unavailable
        reports = [report for report in node.cells.reports.values() if not unavailable.issuperset(report.leads)]
        facts = {report.cell: report.facts.get(_USE_FACT) for report in reports}
        return [self._measure_own(now), *map(_decode_use, filter(None, facts.values()))]

    def _measure_own(self, now: int) -> dict[str, list[JobAmount]]:
        used: dict[str, list[JobAmount]] = {}
        for state in self._node.list_states():
            for job_type in state.limited_jobs:
                used.setdefault(job_type, []).append(state.measure_share(job_type, now))
        return used


def _uses_share(state: State, job_type: str, now: int) -> bool:
    """Return whether jobs wait on a partition because workers have taken its whole share."""
    is_waiting = job_type in state.ready_jobs and not state.count_available(job_type, now)
    return is_waiting and job_type in state.limited_jobs and state.measure_share(job_type, now) != NO_JOBS
