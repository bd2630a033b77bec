"""An operation's deadline, and which time counts towards it. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

# A cluster with a deadline ahead is reconciled more often than this. A longer gap means that no worker ran, or that
# the database's clock has jumped. Neither is a reason to fail an operation.
MAX_GAP = timedelta(minutes=6)
# This much of a longer gap counts, so that deadlines pass even if the workers are always late.
_COUNTED_PART_OF_GAP = timedelta(minutes=1)


@dataclass(frozen=True, slots=True)
class Deadline:
    """When an operation's current step must end, and the steps whose time has already started."""

    at: datetime | None = None
    timed_steps: tuple[str, ...] = ()

    def has_passed(self, now: datetime) -> bool:
        """Return whether there is a deadline, and no time is left."""
        return self.at is not None and self.at <= now


def after_gap(due_at: datetime, *, reconciled_at: datetime | None, now: datetime) -> datetime:
    """Return a due time, moved by the part of the time since the last reconciliation that does not count."""
    if reconciled_at is None:
        return due_at
    gap = now - reconciled_at
    if gap < timedelta(0):
        return due_at + gap
    if gap > MAX_GAP and due_at > reconciled_at:
        return due_at + gap - _COUNTED_PART_OF_GAP
    return due_at
