"""What a partition stores about job limits. `core.flow.job_limits` has the rules."""

from __future__ import annotations

from typing import Final

import msgspec

from flowplane_engine.core.records.events import ShareRecorded, ShareReported, ShareUsed
from flowplane_engine.core.records.requests import GrantShare, ReportShare

SECOND_MS: Final = 1000
# At most a quarter of a second's jobs start within this time, so that a service does not get them all at once.
_BURST_MS: Final = 150
_BURSTS: Final = 4


class JobShare(msgspec.Struct, array_like=True, gc=False):
    """A partition's share of one limit. `starts` has the times and counts of the last second's activations."""

    grant: GrantShare
    report: ReportShare | None = None
    starts: list[tuple[int, int]] = []

    def count_starts(self, now: int, within_ms: int = SECOND_MS) -> int:
        """Count the recent activations."""
        since = now - within_ms
        return sum(count for time, count in self.starts if time > since)

    def count_free_starts(self, now: int) -> int:
        """Count the activations that the share of jobs a second allows now."""
        allowed = self.grant.allowed.per_second
        burst = -(-allowed // _BURSTS)
        return min(allowed - self.count_starts(now), burst - self.count_starts(now, _BURST_MS))

    def find_expiry(self, after: int) -> int | None:
        """Return the next time at which an activation stops counting."""
        ends = (time + period for time, _ in self.starts for period in (_BURST_MS, SECOND_MS))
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
        share.starts = [start for start in share.starts if start[0] > event.time - SECOND_MS]
        share.starts.append((event.time, event.count))

    def record(self, event: ShareRecorded) -> None:
        """Apply the event."""
        self.ledger.setdefault(event.grant.job_type, {})[event.report.partition] = event

    def set_clock_back(self, milliseconds: int) -> None:
        """Keep the age of each activation."""
        for share in self.own.values():
            share.starts = [(time - milliseconds, count) for time, count in share.starts]
