"""Keeps the limits of job types for a whole cluster, by requests between partitions alone.

A partition activates jobs only within its share. The first partition grants the shares, and grants a part again only
after its holder has reported it as free. So the limit holds however late a request arrives.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine.core.limits.share_division import (
    count_room,
    find_pool,
    plan_reserves,
    plan_shares,
    subtract,
    take_larger,
    take_smaller,
)
from flowplane_engine.core.partitioning import ALL_OTHERS, FIRST_PARTITION
from flowplane_engine.core.records.events import ShareReceived, ShareRecorded, ShareReported, ShareUsed
from flowplane_engine.core.records.requests import NO_JOBS, GrantShare, JobAmount, ReportShare
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import FLOW_CONTROL_FORMAT, OUTAGES_FORMAT, check_format, require_format

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.job_shares import JobShare

MAX_LIMITED_TYPES: Final = 100
# A share is idle while it moves, so a partition with waiting jobs keeps its place in the line for this long.
TURN_MS: Final = 2000
# A share waits this long for the worker that has asked for it. A worker that got nothing may pause for a minute.
_ASKED_MS: Final = 90_000
# Until a partition has counted its jobs, it may hold more than any limit.
_UNCOUNTED: Final = JobAmount(2**31, 2**31)


@dataclass(slots=True)
class _Turn:
    """Only fairness depends on these times, so a new leader can begin without them."""

    began_at: int = 0
    served_at: int = 0
    asked_until: int = 0


class JobLimits:
    """Both sides: the share of each partition, and the first partition's ledger."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._turns: dict[str, _Turn] = {}
        self._woken_at = 0
        self._unavailable: frozenset[int] | None = None

    # Each partition ---------------------------------------------------------------------------------------------------

    def adopt(self, grant: GrantShare) -> None:
        """Take a new share. `settle` confirms it."""
        require_format(self._tokens, _find_format(grant.limit), OUTAGES_FORMAT)
        share = self._state.job_shares.own.get(grant.job_type)
        if grant.limit == NO_JOBS:
            self._turns.pop(grant.job_type, None)
        elif share is not None and not count_room(grant.limit, share.grant.allowed):
            self._find_turn(grant.job_type).began_at = self._state.now
        self._tokens.emit(ShareReceived(grant))

    def note_refusal(self, job_type: str) -> None:
        """Note that a worker wants particular jobs here, so that free places on other partitions are no use to it."""
        grant = self._state.job_shares.own[job_type].grant
        if not count_room(grant.limit, grant.allowed):
            self._find_turn(job_type).asked_until = self._state.now + _ASKED_MS

    def note_activation(self, job_type: str, count: int) -> None:
        """Count jobs of a limited type that were just activated."""
        turn = self._find_turn(job_type)
        turn.served_at = self._state.now
        turn.asked_until = min(turn.asked_until, self._state.now + TURN_MS)
        if self._state.job_shares.own[job_type].grant.limit.per_period:
            self._tokens.emit(ShareUsed(job_type, self._state.now, count))

    def settle(self, *, repeats: bool = False) -> bool:
        """Report on the shares whose use has changed, or on all. Return whether anything has changed."""
        has_reported = self._follow_outages()
        for job_type, share in self._state.job_shares.own.items():
            if job_type not in self._state.ready_jobs and _is_at_rest(share) and not repeats:
                continue
            report = self._describe(job_type, share)
            if repeats or report != share.report:
                has_reported = True
                self._tokens.emit(ShareReported(report))
                if self._state.partition == FIRST_PARTITION:
                    self.take_report(report)
                else:
                    self._tokens.send(FIRST_PARTITION, report)
        return has_reported

    def find_next(self) -> int | None:
        """Return when time alone frees a part of a share that jobs wait for, here or elsewhere."""
        after = min(self._woken_at, self._state.now)
        times = [
            share.find_expiry(after)
            for job_type, share in self._state.job_shares.own.items()
            if job_type in self._state.ready_jobs or not _is_at_rest(share)
        ]
        times += [turn.asked_until for turn in self._turns.values() if turn.asked_until > after]
        return min(filter(None, times), default=None)

    def note_due_check(self) -> None:
        """Note that the node is about to hand out jobs, and to call `settle`."""
        self._woken_at = self._state.now

    def _find_turn(self, job_type: str) -> _Turn:
        return self._turns.setdefault(job_type, _Turn())

    def _describe(self, job_type: str, share: JobShare) -> ReportShare:
        state = self._state
        grant = share.grant
        turn = self._find_turn(job_type)
        used = state.measure_share(job_type, state.now)
        last = share.report or ReportShare(job_type, state.partition, 0, NO_JOBS)
        report = replace(last, number=grant.number, held=take_larger(used, grant.allowed), wanted=0, priority=0)
        queue = state.ready_jobs.get(job_type)
        is_turn_over = bool(last.wanted)
        if queue is not None and (
            last.wanted or queue.total > count_room(grant.limit, subtract(grant.allowed, [used]))
        ):
            # The number is rounded up and never falls, so that a changing queue causes few reports.
            needed = max(used.concurrent, used.per_period) + queue.total
            rounded = max(1 << (needed - 1).bit_length(), last.wanted)
            report.wanted = min(rounded, count_room(grant.limit, grant.limit))
            report.priority = state.find_top_priority(job_type)
            is_turn_over = not last.wanted or abs(state.now - turn.began_at) >= TURN_MS
            if not is_turn_over:
                report.priority = max(report.priority, last.priority)
        report.is_asked = bool(report.wanted) and 0 < turn.asked_until - state.now <= _ASKED_MS
        if is_turn_over:
            report.served_at = turn.served_at or last.served_at
            if report.served_at != last.served_at or report.priority != last.priority:
                turn.began_at = state.now
        return report

    # The first partition ----------------------------------------------------------------------------------------------

    def set_limit(self, job_type: str, limit: JobAmount, max_format: int, unchanged: tuple[str, ...]) -> None:
        """Set a job type's limit but for the `unchanged` fields. `NO_JOBS` removes it. Raises `CommandRejected`."""
        shares = self._state.job_shares.own
        if unchanged:
            stored = shares[job_type].grant.limit if job_type in shares else NO_JOBS
            limit = replace(limit, **{name: getattr(stored, name) for name in unchanged})
            if limit == stored:
                return
        if job_type not in shares:
            if limit == NO_JOBS:
                raise CommandRejected(RejectionCode.NOT_FOUND, f"The job type {job_type!r} has no limit.")
            if len(shares) >= MAX_LIMITED_TYPES:
                reason = f"At most {MAX_LIMITED_TYPES} job types can have a limit. Remove another limit first."
                raise CommandRejected(RejectionCode.INVALID_STATE, reason)
        elif shares[job_type].grant.limit == limit:
            return
        check_limit_support(self._state, limit, max_format)
        require_format(self._tokens, _find_format(limit), max_format, "Job limits")
        if limit == NO_JOBS:
            self.adopt(GrantShare(job_type, limit))
            self._tokens.send(ALL_OTHERS, GrantShare(job_type, limit))
            return
        ledger = self._state.job_shares.ledger.get(job_type, {})
        partitions = range(FIRST_PARTITION, self._state.partitions + 1)
        for partition, reserve in plan_reserves(limit, partitions, self._tokens.cells.cell_size).items():
            held, allowed = _carry_over(ledger.get(partition), limit, reserve)
            self._grant(ReportShare(job_type, partition, 0, held), limit, allowed)
        self.settle()

    def take_report(self, report: ReportShare) -> None:
        """Record a partition's report, and grant what has become free."""
        ledger = self._state.job_shares.ledger.get(report.job_type)
        if ledger is None:
            self._tokens.send(report.partition, GrantShare(report.job_type, NO_JOBS))
            return
        limit = ledger[FIRST_PARTITION].grant.limit
        entry = ledger.get(report.partition)
        if entry is None or not 0 < report.number <= entry.grant.number:
            # The partition is new, or a salvage has discarded records on either side.
            self._grant(replace(report, held=_UNCOUNTED), limit, NO_JOBS)
        elif report.number == entry.grant.number:
            self._tokens.emit(ShareRecorded(entry.grant, report))
            self._rebalance(ledger)

    def _follow_outages(self) -> bool:
        """Divide the limits again if other cells have gone or returned, and return whether they have."""
        cells = self._tokens.cells
        if not cells.cell_size or cells.unavailable == self._unavailable:
            return False
        self._unavailable = cells.unavailable
        for ledger in self._state.job_shares.ledger.values():
            self._rebalance(ledger)
        return True

    def _rebalance(self, ledger: dict[int, ShareRecorded]) -> None:
        cells = self._tokens.cells
        limit = ledger[FIRST_PARTITION].grant.limit
        if not count_room(limit, limit):
            # The job type is only paused, so there is nothing to divide.
            return
        reports = [entry.report for entry in ledger.values()]
        pool = find_pool(limit, reports, cells.unavailable, cells.cell_size)
        available = [report for report in reports if report.partition not in cells.unavailable]
        if not all(report.number for report in available):
            # The first shares of a limit stay until these partitions have counted their jobs.
            return
        shares = plan_shares(limit, pool, available, cells.cell_size)
        for partition, planned in shares.items():
            entry = ledger[partition]
            # Only one grant is on its way to a partition, so its next report says exactly what it holds.
            if entry.report.number == entry.grant.number:
                free = subtract(pool, (ledger[other].report.held for other in shares if other != partition))
                allowed = take_smaller(planned, free)
                if allowed != entry.grant.allowed:
                    self._grant(entry.report, limit, allowed)

    def _grant(self, report: ReportShare, limit: JobAmount, allowed: JobAmount) -> None:
        state = self._state
        number = report.number
        if entry := state.job_shares.ledger.get(report.job_type, {}).get(report.partition):
            number = max(number, entry.grant.number)
        if report.partition != FIRST_PARTITION:
            # A late report on a limit that was removed and set again must not fit the new grant.
            number = max(number, state.outboxes[report.partition].sent)
        grant = GrantShare(report.job_type, limit, allowed, number + 1)
        self._tokens.emit(ShareRecorded(grant, replace(report, held=take_larger(report.held, allowed))))
        if report.partition == FIRST_PARTITION:
            self.adopt(grant)
        else:
            self._tokens.send(report.partition, grant)


def check_limit_support(state: State, limit: JobAmount, max_format: int) -> None:
    """Raise `CommandRejected` while a node would ignore a limit's pause, or read its minute as a second."""
    if _find_format(limit) == OUTAGES_FORMAT:
        check_format(state, OUTAGES_FORMAT, max_format, "Paused job types and limits by the minute")


def _find_format(limit: JobAmount) -> int:
    if limit.is_paused or limit.period_ms != NO_JOBS.period_ms:
        return OUTAGES_FORMAT
    return FLOW_CONTROL_FORMAT


def _carry_over(entry: ShareRecorded | None, limit: JobAmount, reserve: JobAmount) -> tuple[JobAmount, JobAmount]:
    """Return the most that a partition holds of a changed limit, and the share with which it begins."""
    if entry is None:
        return _UNCOUNTED, reserve
    earlier = entry.grant.limit
    has_new_rate = limit.per_period and (not earlier.per_period or limit.period_ms != earlier.period_ms)
    if has_new_rate or (limit.concurrent and not earlier.concurrent):
        return _UNCOUNTED, reserve
    if 0 < limit.concurrent < earlier.concurrent or 0 < limit.per_period < earlier.per_period:
        return entry.report.held, take_smaller(entry.grant.allowed, reserve)
    return entry.report.held, take_smaller(entry.grant.allowed, limit)


def _is_at_rest(share: JobShare) -> bool:
    """Return whether the first partition knows that this one neither needs more, nor owes anything."""
    report = share.report
    grant = share.grant
    return report is not None and report.number == grant.number and report.held == grant.allowed and not report.wanted
