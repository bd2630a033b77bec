"""Divides a job limit among the partitions, from their reports. Pure."""

from __future__ import annotations

from itertools import groupby
from operator import attrgetter
from typing import TYPE_CHECKING

from flowplane_engine.core.records.requests import JobAmount

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from flowplane_engine.core.records.requests import ReportShare


def take_larger(first: JobAmount, second: JobAmount) -> JobAmount:
    """Return the larger number of each kind."""
    return JobAmount(max(first.concurrent, second.concurrent), max(first.per_second, second.per_second))


def take_smaller(first: JobAmount, second: JobAmount) -> JobAmount:
    """Return the smaller number of each kind."""
    return JobAmount(min(first.concurrent, second.concurrent), min(first.per_second, second.per_second))


def subtract(whole: JobAmount, parts: Iterable[JobAmount]) -> JobAmount:
    """Return what is left, which is never negative."""
    for part in parts:
        whole = JobAmount(max(whole.concurrent - part.concurrent, 0), max(whole.per_second - part.per_second, 0))
    return whole


def count_room(limit: JobAmount, amount: JobAmount) -> int:
    """Return for how many jobs an amount is enough, by the kinds that a limit has."""
    if not limit.concurrent:
        return amount.per_second
    if not limit.per_second:
        return amount.concurrent
    return min(amount.concurrent, amount.per_second)


def plan_shares(limit: JobAmount, reports: Collection[ReportShare]) -> dict[int, JobAmount]:
    """Return the share that each partition should get."""
    shares = _divide(limit, limit, reports)
    # A long job can keep a partition above its share for hours. The others then alternate in using what is left.
    taken = []
    others = []
    for report in reports:
        held = take_larger(report.held, shares[report.partition])
        if held == shares[report.partition]:
            others.append(report)
        else:
            taken.append(held)
    return shares | _divide(limit, subtract(limit, taken), others)


def _divide(limit: JobAmount, pool: JobAmount, reports: Collection[ReportShare]) -> dict[int, JobAmount]:
    """Divide both kinds in the same proportion, because a job needs one of each."""
    total = count_room(limit, pool)
    shares = {}
    for partition, count in _deal(total, reports).items():
        whole = max(total, 1)
        shares[partition] = JobAmount(pool.concurrent * count // whole, pool.per_second * count // whole)
        pool = subtract(pool, [shares[partition]])
        total -= count
    return shares


def _deal(left: int, reports: Collection[ReportShare]) -> dict[int, int]:
    """Serve the waiting partitions by priority. Among equals, the one that was served longest ago gets the odd job."""
    counts = dict.fromkeys(sorted(report.partition for report in reports), 0)
    waiting = [it for it in reports if it.wanted]
    # Jobs that a worker has asked for come first, because the others may be jobs that no worker wants.
    waiting.sort(key=lambda it: (not it.is_asked, -it.priority, it.served_at, it.partition))
    for _, group in groupby(waiting, attrgetter("is_asked", "priority")):
        equals = list(group)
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
    return counts
