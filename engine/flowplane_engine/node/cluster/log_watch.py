"""Asks the log servers regularly about one log: whether they serve it, and whether it has lost records."""

from __future__ import annotations

import logging
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.storage.log.errors import LogUnavailable

if TYPE_CHECKING:
    from flowplane_engine.storage.log.replicated import ReplicatedLog

logger = logging.getLogger(__name__)

# Log servers elect a leader in 4 to 9 s. For about as long, a deposed one may still answer with an outdated end.
ELECTION_SECONDS: Final = 12.0
CHECK_SECONDS: Final = 2.0


class LogWatch:
    """What the log servers have said about a log.

    Attributes:
        doubts: how many answers in a row have lacked this node's last record.
    """

    def __init__(self, log: ReplicatedLog) -> None:
        self.doubts = 0
        self._log = log
        self._answered_at: float | None = None
        self._doubted_since = 0.0
        self._failures = 0
        self._silent_since = 0.0

    @property
    def has_answered(self) -> bool:
        """Whether the servers have answered since this node started."""
        return self._answered_at is not None

    @property
    def has_read_all(self) -> bool:
        """Whether the servers have answered the last check, and this node has read the log as far as it went then."""
        end = self._log.end
        return not self._failures and end is not None and self._log.last_position >= end

    @property
    def is_unavailable(self) -> bool:
        """Whether the servers have stopped answering for longer than an election takes."""
        return self.has_answered and self._failures > 1 and time.monotonic() - self._silent_since > ELECTION_SECONDS

    @property
    def has_lost_records(self) -> bool:
        """Whether the servers have lacked this node's last record for longer than an outdated answer could explain."""
        return self.doubts > 2 and (self._answered_at or 0) - self._doubted_since > ELECTION_SECONDS

    async def check(self, *, may_create: bool) -> None:
        """Ask the servers. If they have no such log and `may_create` is true, create it."""
        if not self._failures:
            # An idle node asks less often, and that time says nothing about the servers.
            self._silent_since = max(self._answered_at or 0, time.monotonic() - CHECK_SECONDS)
        try:
            has_record = await self._log.reaches_last_record()
        except LogUnavailable:
            self._failures += 1
            return
        self._answered_at = time.monotonic()
        self._failures = 0
        if self._log.end is None and may_create:
            with suppress(LogUnavailable):
                await self._log.start()
                logger.info("log_created partition=%d after=%d", self._log.partition, self._log.last_position)
        elif has_record or (self._log.end is None and not self._log.was_read):
            self.doubts = 0
        else:
            if not self.doubts:
                self._doubted_since = self._answered_at
            self.doubts += 1
