"""Counts what the history loses before the end of its retention."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.losses import Loss, LossCause, LossKind
from flowplane_engine.storage.continuation import SKIPPED_POSITIONS
from flowplane_engine.support.times import DAY

if TYPE_CHECKING:
    import sqlite3

REPORTED_MS: Final = 7 * DAY

_ADD: Final = """
INSERT INTO losses VALUES (:day, :kind, :cause, :count, :now)
ON CONFLICT (day, kind, cause) DO UPDATE SET count = count + :count, last_at = :now"""
_RECENT: Final = """
SELECT kind, cause, sum(count), max(last_at) FROM losses WHERE day >= ? AND last_at > ? GROUP BY 1, 2 ORDER BY 1, 2"""


class LossCounter:
    """Stores the losses that have one cause."""

    def __init__(self, database: sqlite3.Connection, cause: LossCause, now: int) -> None:
        self._database = database
        self._cause = cause
        self._now = now

    def add(self, kind: LossKind, count: int) -> None:
        """Count a loss. Call this within the transaction that deletes, so that a crash cannot hide the loss."""
        if count > 0:
            row = {"day": self._now // DAY, "kind": kind, "cause": self._cause, "count": count, "now": self._now}
            self._database.execute(_ADD, row)

    def add_records(self, after: int, through: int) -> None:
        """Count the records between two positions. A log that continues after a loss skips positions without any."""
        distance = max(through - after, 0)
        if after and distance > SKIPPED_POSITIONS // 2:
            LossCounter(self._database, LossCause.LOST_DATA, self._now).add(LossKind.LOG_ENDS, 1)
        else:
            self.add(LossKind.RECORDS, distance % SKIPPED_POSITIONS)


def list_losses(database: sqlite3.Connection, now: int) -> tuple[Loss, ...]:
    """Return the losses of the last week."""
    since = now - REPORTED_MS
    return tuple(Loss(*row) for row in database.execute(_RECENT, (since // DAY, since)))
