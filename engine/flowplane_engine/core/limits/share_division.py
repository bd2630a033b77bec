"""Divides a job limit among the partitions, from their reports. Pure."""

from __future__ import annotations

from itertools import groupby
from operator import attrgetter
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.requests import JobAmount

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from flowplane_engine.core.records.requests import ReportShare

# With several cells, a quarter of a limit stays where it is, because no share can leave a cell that is down.
_RESERVE_DIVISOR: Final = 4


def take_larger(first: JobAmount, second: JobAmount) -> JobAmount:
    """Return the larger number of each kind."""
    return JobAmount(max(first.concurrent, second.concurrent), max(first.per_period, second.per_period))


def take_smaller(first: JobAmount, second: JobAmount) -> JobAmount:
    """Return the smaller number of each kind."""
    return JobAmount(min(first.concurrent, second.concurrent), min(first.per_period, second.per_period))


def subtract(whole: JobAmount, parts: Iterable[JobAmount]) -> JobAmount:
    """Return what is left, which is never negative."""
    for part in parts:
        whole = JobAmount(max(whole.concurrent - part.concurrent, 0), max(whole.per_period - part.per_period, 0))
    return whole


def count_room(limit: JobAmount, amount: JobAmount) -> int:
    """Return for how many jobs an amount is enough, by the kinds that a limit has."""
    if not limit.concurrent:
        return amount.per_period
    if not limit.per_period:
        return amount.concurrent
    return min(amount.concurrent, amount.per_period)


def _count_reserves(total: int, partition_ids: Iterable[int], cell_size: int) -> dict[tuple[int, ...], int]:
    """Return the groups of partitions that each keep some jobs of a total, with that number.

    While the first cell is down, shares cannot move within the others, so each of their partitions is a group. If the
    total is too small for that, each cell is one. If it is smaller still, nothing is reserved.
    """
    if not cell_size:
        return {}
    partitions = sorted(partition_ids)
    cells = [tuple(cell) for _, cell in groupby(partitions, lambda partition: (partition - 1) // cell_size)]
    apart = [cells[0], *((partition,) for partition in partitions[len(cells[0]) :])]
    for groups in (apart, cells):
        if 1 < len(groups) <= total:
            return dict.fromkeys(groups, max(total // (_RESERVE_DIVISOR * len(groups)), 1))
    return {}


def plan_reserves(limit: JobAmount, partitions: range, cell_size: int) -> dict[int, JobAmount]:
    """Return the shares with which a limit begins. The first cell may fail before it can grant any others."""
    whole = count_room(limit, limit)
    shares = dict.fromkeys(partitions, JobAmount())
    for group, count in _count_reserves(whole, partitions, cell_size).items():
        shares[group[0]] = _take_part(limit, count, whole)
    return shares


def find_pool(limit: JobAmount, reports: Collection[ReportShare], silent: frozenset[int], cell_size: int) -> JobAmount:
    """Return how much of a limit the partitions that are not `silent` may use together."""
    missing = [report for report in reports if report.partition in silent]
    pool = subtract(limit, (report.held for report in missing))
    if count_room(limit, pool):
        return pool
    # A partition that has not heard of a new or lower limit does not keep it, however long the others wait.
    whole = count_room(limit, limit)
    reserves = _count_reserves(whole, (report.partition for report in reports), cell_size)
    reserved = sum(count for group, count in reserves.items() if not silent.issuperset(group))
    left = subtract(limit, (report.held for report in missing if report.number))
    return take_smaller(_take_part(limit, reserved, whole), left)


def plan_shares(
    limit: JobAmount, pool: JobAmount, reports: Collection[ReportShare], cell_size: int
) -> dict[int, JobAmount]:
    """Return the share of a pool that each partition should get."""
    reserves = _count_reserves(count_room(limit, pool), (report.partition for report in reports), cell_size)
    shares = _divide(limit, pool, reports, reserves)
    # A long job can keep a partition above its share for hours. The others then alternate in using what is left.
    taken = {}
    others = []
    for report in reports:
        held = take_larger(report.held, shares[report.partition])
        if held == shares[report.partition]:
            others.append(report)
        else:
            taken[report.partition] = held
    reserves = {group: count for group, count in reserves.items() if taken.keys().isdisjoint(group)}
    return shares | _divide(limit, subtract(pool, taken.values()), others, reserves)


def _take_part(amount: JobAmount, count: int, whole: int) -> JobAmount:
    return JobAmount(amount.concurrent * count // whole, amount.per_period * count // whole)


def _divide(
    limit: JobAmount, pool: JobAmount, reports: Collection[ReportShare], reserves: dict[tuple[int, ...], int]
) -> dict[int, JobAmount]:
    """Divide both kinds in the same proportion, because a job needs one of each."""
    total = count_room(limit, pool)
    counts = dict.fromkeys(sorted(report.partition for report in reports), 0)
    for group, count in reserves.items():
        _deal(min(count, total // len(reserves)), [it for it in reports if it.partition in group], counts)
    _deal(total - sum(counts.values()), reports, counts)
    shares = {}
    for partition, count in counts.items():
        shares[partition] = _take_part(pool, count, max(total, 1))
        pool = subtract(pool, [shares[partition]])
        total -= count
    return shares


def _deal(left: int, reports: Collection[ReportShare], counts: dict[int, int]) -> None:
    """Add to the waiting partitions by priority. Among equals, the one that was served longest ago gets the odd job."""
    waiting = [it for it in reports if it.wanted]
    # Jobs that a worker has asked for come first, because the others may be jobs that no worker wants.
    waiting.sort(key=lambda it: (not it.is_asked, -it.priority, it.served_at, it.partition))
    for _, group in groupby(waiting, attrgetter("is_asked", "priority")):
        equals = [it for it in group if counts[it.partition] < it.wanted]
        while left and equals:
            portion = max(left // len(equals), 1)
            for report in equals:
                count = min(portion, left, report.wanted - counts[report.partition])
                counts[report.partition] += count
                left -= count
            equals = [it for it in equals if counts[it.partition] < it.wanted]
    # The rest is handed out in advance, so that a job below the limit need not wait for a grant.
    resting = sorted((it for it in reports if not it.wanted), key=lambda it: (it.served_at, it.partition)) or waiting
    for place, report in enumerate(resting):
        count = left // (len(resting) - place)
        counts[report.partition] += count
        left -= count
