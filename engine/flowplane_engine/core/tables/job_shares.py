"""What a partition stores about job limits. `core.flow.job_limits` has the rules."""

from __future__ import annotations

from typing import Final

import msgspec

from flowplane_engine.core.records.events import ShareRecorded, ShareReported, ShareUsed
from flowplane_engine.core.records.requests import GrantShare, ReportShare

SECOND_MS: Final = 1000
MINUTE_MS: Final = 60_000
# At most a quarter of a period's jobs start within this part of it, so that a service does not get them all at once.
_BURST_PERCENT: Final = 15
# For a limit by the minute, the activations of one such span count as one at its last time. That bounds their list.
_MERGED_MS: Final = 250
_BURSTS: Final = 4


class JobShare(msgspec.Struct, array_like=True, gc=False):
    """A partition's share of one limit. `starts` has the times and counts of the last period's activations."""

    grant: GrantShare
    report: ReportShare | None = None
    starts: list[tuple[int, int]] = []

    @property
    def _burst_ms(self) -> int:
        return self.grant.limit.period_ms * _BURST_PERCENT // 100

    def count_starts(self, now: int, within_ms: int = 0) -> int:
        """Count the activations of the last period, or of a shorter time."""
        since = now - (within_ms or self.grant.limit.period_ms)
        return sum(count for time, count in self.starts if time > since)

    def count_free_starts(self, now: int) -> int:
        """Count the activations that the share of the rate allows now."""
        allowed = self.grant.allowed.per_period
        burst = -(-allowed // _BURSTS)
        return min(allowed - self.count_starts(now), burst - self.count_starts(now, self._burst_ms))

    def find_expiry(self, after: int) -> int | None:
        """Return the next time at which an activation stops counting."""
        periods = self._burst_ms, self.grant.limit.period_ms
        ends = (time + period for time, _ in self.starts for period in periods)
        return min((end for end in ends if end > after), default=None)


class JobShares(msgspec.Struct, array_like=True, gc=False):
    """A partition's own shares by job type. The first partition also has the `ledger`, by job type and partition."""

    own: dict[str, JobShare] = {}
    ledger: dict[str, dict[int, ShareRecorded]] = {}

    def list_empty_grants(self) -> list[GrantShare]:
        """Return requests that tell a partition the limits, and make it ask for its shares."""
        return [GrantShare(job_type, share.grant.limit) for job_type, share in self.own.items()]

    def note_report(self, event: ShareReported) -> None:
        """Apply the event."""
        self.own[event.report.job_type].report = event.report

    def note_use(self, event: ShareUsed) -> None:
        """Apply the event."""
        share = self.own[event.job_type]
        period_ms = share.grant.limit.period_ms
        share.starts = [start for start in share.starts if start[0] > event.time - period_ms]
        count = event.count
        if period_ms > SECOND_MS and share.starts and share.starts[-1][0] // _MERGED_MS == event.time // _MERGED_MS:
            count += share.starts.pop()[1]
        share.starts.append((event.time, count))

    def record(self, event: ShareRecorded) -> None:
        """Apply the event."""
        self.ledger.setdefault(event.grant.job_type, {})[event.report.partition] = event

    def set_clock_back(self, milliseconds: int) -> None:
        """Keep the age of each activation."""
        for share in self.own.values():
            share.starts = [(time - milliseconds, count) for time, count in share.starts]
