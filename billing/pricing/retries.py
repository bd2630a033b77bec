"""When a card is charged again."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

# Counted from the first attempt, so that a member's own attempts do not use up the schedule.
RETRY_AFTER = tuple(timedelta(days=days) for days in (1, 3, 7, 14))
# For one invoice and card, with the requested ones. Banks may take more for fraud.
MAX_ATTEMPTS = 8


def find_next_attempt(failed_at: Sequence[datetime], requested_at: datetime | None, now: datetime) -> datetime | None:
    """Return when an unpaid invoice is charged next, or None if only a member's request will cause an attempt."""
    if not failed_at or (requested_at and requested_at > max(failed_at)):
        return now
    retries = (min(failed_at) + delay for delay in RETRY_AFTER)
    return next((retry for retry in retries if retry > max(failed_at)), None)
