"""Track the database outages that this process has seen. Pure.

A worker cannot release its lease during an outage, so the lease expires as it does after a crash. That must not count
as a crash: three outages in a row would quarantine a healthy cluster.
"""

from __future__ import annotations

import time
from collections.abc import Callable


class DatabaseOutage:
    """Remembers whether the database is, or recently was, unavailable. Thread-safe.

    Args:
        grace_seconds: how long after an outage an expired lease does not count as a crash.
        now: returns monotonic seconds.
    """

    def __init__(self, grace_seconds: float, now: Callable[[], float] = time.monotonic) -> None:
        self._seconds, self._now = grace_seconds, now
        self._is_unavailable = False
        self._grace_ends_at = now()

    def record_failure(self) -> None:
        """Record that the database is unavailable."""
        self._is_unavailable = True

    def record_success(self) -> None:
        """Record that the database responded, which ends an outage."""
        if self._is_unavailable:
            # Set the deadline before clearing the flag, so that other threads always see one of the two.
            self._grace_ends_at = self._now() + self._seconds
            self._is_unavailable = False

    @property
    def is_recent(self) -> bool:
        """Whether an outage may be the reason for an expired lease."""
        return self._is_unavailable or self._now() < self._grace_ends_at
