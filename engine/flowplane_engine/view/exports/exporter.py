"""Passes one export's records to its destination, page by page, and says how far it is behind."""

from __future__ import annotations

import asyncio
import logging
import math
import sqlite3
import time
from dataclasses import replace
from itertools import zip_longest
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.support.times import DAY, SECOND, describe_duration, to_datetime
from flowplane_engine.view.exports import schemas
from flowplane_engine.view.exports.progress import ExportState
from flowplane_engine.view.feeds.journal import COPIED, Position
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.rules import EXPORT_BACKOFF
from flowplane_engine.view.stalls.stall import Reason, Stall

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Sequence

    from flowplane_engine.view.destinations.base.destination import Destination
    from flowplane_engine.view.destinations.base.export import Dependencies, Export
    from flowplane_engine.view.feeds.journal import Feed, Journal

logger = logging.getLogger(__name__)

_IDLE_SECONDS: Final = 1.0
_CLEAN_UP_SECONDS: Final = 900.0
# In a longer pause, a destination may have been replaced by an empty one without any request failing.
_UNWATCHED_SECONDS: Final = 10.0
_CURRENT_MS: Final = 10 * SECOND
_UNEXPECTED: Final = "The export has failed unexpectedly. An operator finds the reason in the engine’s log."
_WITHHELD: Final = (
    "The export waits until the history has removed erased data, which a restore may have brought back. "
    "If this lasts, give the cluster more disk space, or shorten its retention."
)
# The members of a position that mean the same in each view.
_SHARED: Final = ("sent_count", "rejected_count", "failing_since", "error", "error_at", "rejecting_since", "sent_until")
_HISTORY: Final = "The export continues by itself, but loses what the history deletes before that."


class _Replicated(msgspec.Struct):
    """An export's position as an entry. `sent` has each log's last record that the destination has, if known."""

    members: dict[str, Any]
    sent: list[int]
    is_copying: bool
    lost_count: int
    lost_at: int | None = None


class Exporter:
    """Stores its position only after the destination has confirmed a page.

    Attributes:
        sent: as in `_Replicated`.
    """

    def __init__(
        self, export: Export, journal: Journal, feed: Feed[Any], destination: Destination[Any], view: Dependencies
    ) -> None:
        self.export = export
        self.journal = journal
        self._feed = feed
        self._follower = view.follower
        self._max_lag_ms = view.settings.max_lag_ms
        self.destination = destination
        self._position = journal.read_position(export.id)
        self.sent: list[int] = []
        self._reached_at = self._cleaned_at = -math.inf
        self._cleaning: AsyncIterator[None] | None = None

    def describe(self, withheld_since: int = 0) -> schemas.ExportProgress:
        """Return the export's progress as JSON. See `Exports` for `withheld_since`."""
        position = self._position
        lag_ms = self._measure_lag()
        state = self._find_state(lag_ms)
        if withheld_since and state is not ExportState.PAUSED:
            state = ExportState.WAITING
            position = replace(position, error=_WITHHELD, error_at=withheld_since)
        return {
            "state": state,
            "lag_ms": lag_ms,
            "pending_count": self.journal.count_pending(position),
            "sent_count": position.sent_count,
            "rejected_count": position.rejected_count,
            "lost_count": self.journal.count_lost(self.export.id),
            "error": position.error,
            "error_at": to_datetime(position.error_at) if position.error_at else None,
        }

    def find_lag(self) -> Stall | None:
        """Return the export's stall, if it has one."""
        if self.export.is_paused:
            return None
        if (lag_ms := self._measure_lag()) < self._max_lag_ms:
            return self._find_rejection()
        if self._position.failing_since:
            explanation = f"{self._position.error} The engine is not affected."
            advice = f"Check the destination, and the export’s address and credentials. {_HISTORY}"
        else:
            explanation = "Records are written faster than they are exported. The engine is not affected."
            advice = f"Wait for the load to fall, or give the destination or the cluster more CPU. {_HISTORY}"
        summary = f"The export is {describe_duration(lag_ms)} behind"
        since = self._follower.progress.now - lag_ms
        return Stall(Reason.LAGGING_EXPORT, summary, explanation, advice, 0, since, subject=self.export.id)

    def find_loss(self) -> Stall | None:
        """Return a stall for a day after a loss. It also counts during a pause, in which no lag warns of it."""
        lost_at = self.journal.find_last_loss(self.export.id)
        if lost_at is None or (age_ms := read_wall_ms() - lost_at) >= DAY:
            return None
        summary = "The destination of an export may lack records"
        explanation = "Instances expired or were erased, or the history was rebuilt, before the export had sent them."
        if self.export.is_paused:
            advice = "Resume the export, or delete it. This report ends a day after the last loss."
        else:
            advice = "Check what the destination lacks. This report ends a day after the last loss."
        since = self._follower.progress.now - age_ms
        return Stall(Reason.LAGGING_EXPORT, summary, explanation, advice, 0, since, self.export.id, variant="loss")

    def note_rebuild(self, skipped: Sequence[int]) -> None:
        """Note a loss if the destination lacks what a rebuild cannot bring back, such as records up to `skipped`."""
        if not self._position.is_copying and self.journal.find_oldest(self._position) is None:
            return
        skips_unsent = any(sent < last for sent, last in zip_longest(self.sent, skipped, fillvalue=0))
        if skips_unsent or (self.export.includes_variables and self.journal.has_unsent_values(self._position)):
            self.journal.note_loss(self.export.id)

    def dump_position(self) -> bytes:
        """Return what holds of the position for another file too, or nothing before the export has begun."""
        members = {name: getattr(self._position, name) for name in _SHARED}
        if not any(members.values()):
            return b""
        lost_count = self.journal.count_lost(self.export.id)
        lost_at = self.journal.find_last_loss(self.export.id)
        return msgspec.msgpack.encode(_Replicated(members, self.sent, self._position.is_copying, lost_count, lost_at))

    def load_position(self, content: bytes) -> None:
        """Continue where another view has got to. What lies between two milestones is sent again, with the same ids."""
        other = msgspec.msgpack.decode(content, type=_Replicated)
        position = self._position = replace(self._position, **{it: other.members[it] for it in _SHARED})
        self.sent = other.sent
        if other.is_copying or position.is_copying:
            position.source = position.row = 0
        position.copies_from = position.sent_until
        self.journal.store_position(self.export.id, position)
        self.journal.store_lost(self.export.id, other.lost_count, other.lost_at)
        self.follow_active()

    def recall_position(self, content: bytes) -> None:
        """Take `sent` from this view's own entry. The file lacks it, and a move would repeat much without it."""
        if not self.sent and not self._position.is_copying:
            self.sent = msgspec.msgpack.decode(content, type=_Replicated).sent

    def follow_active(self) -> None:
        """As a standby, skip the entries that the active view has sent."""
        if reached := self.journal.milestones.find_before(self.sent):
            self._move(replace(self._position, change=max(self._position.change, reached.number), source=COPIED, row=0))

    def note_progress(self) -> None:
        """Find out up to which positions of the logs the destination has everything."""
        if self._position.is_copying:
            self.sent = []
        elif reached := self.journal.milestones.find_sent(self._position.change):
            self.sent = reached.positions
            self._move(replace(self._position, sent_until=msgspec.json.encode(reached.times).decode()))

    def copy_again(self) -> None:
        """Send all that the view has once more."""
        self.sent = []
        self._position = replace(self._position, source=0, row=0, sent_until=None, copies_from=None)
        self.journal.store_position(self.export.id, self._position)

    async def run(self) -> None:
        """Run until this is cancelled."""
        try:
            await self._keep_working()
        finally:
            await self.destination.close()

    def _find_rejection(self) -> Stall | None:
        """An export whose records are all left out never lags, although its destination gets nothing."""
        first = self._position.rejecting_since
        last = self._position.error_at or 0
        # It takes a later rejection, so that one bad record before a quiet night opens no alert.
        if first is None or last - first < self._max_lag_ms:
            return None
        since = self._follower.progress.now - (read_wall_ms() - first)
        summary = "The destination keeps rejecting records"
        explanation = self._position.error or ""
        advice = "Check the destination, or edit the export. The rejected records are not sent again."
        return Stall(Reason.LAGGING_EXPORT, summary, explanation, advice, 0, since, subject=self.export.id)

    async def _keep_working(self) -> None:
        pauses = EXPORT_BACKOFF.pauses()
        while True:
            try:
                has_more = self._follower.is_complete and self.journal.is_current and await self.work()
            except RemoteFailed as error:
                await asyncio.sleep(max(next(pauses), error.retry_after_seconds))
            else:
                pauses = EXPORT_BACKOFF.pauses()
                await asyncio.sleep(0 if has_more else _IDLE_SECONDS)

    async def work(self) -> bool:
        """Send a page and take a step of cleaning up. Return whether more work waits. Raises `RemoteFailed`."""
        try:
            await self._prepare()
            has_more = await self._send_page()
        except RemoteFailed as error:
            self._note_failure(str(error))
            raise
        except sqlite3.Error:
            raise
        except Exception as error:  # noqa: BLE001 - the view must go on, and the message may quote a record
            logger.error("export_crashed export=%s reason=%s", self.export.id, describe_failure(error))
            self._note_failure(_UNEXPECTED)
            raise RemoteFailed(_UNEXPECTED) from None
        await self._clean_up()
        # What has changed just now waits for others, because few large requests cost less than many small ones.
        return has_more or self._cleaning is not None or self._measure_lag() > 2 * SECOND

    async def _prepare(self) -> None:
        position = self._position
        now = time.monotonic()
        should_clean = now - self._cleaned_at > _CLEAN_UP_SECONDS
        is_unwatched = now - self._reached_at > _UNWATCHED_SECONDS and self.journal.find_oldest(position)
        if position.failing_since or should_clean or is_unwatched:
            if await self.destination.prepare():
                self.copy_again()
            self._reached_at = now
        if should_clean:
            self._cleaning = self._cleaning or self.destination.clean_up()
            self._cleaned_at = now

    async def _send_page(self) -> bool:
        """Return whether the next page should follow at once."""
        # After a rebuild, which may have begun while the destination got ready, the entries would point at other rows.
        if not self.journal.is_current:
            return False
        page = self._feed.read(self._position)
        rejected = 0
        if page.records:
            rejected = await self.destination.send(page.records)
            self._reached_at = time.monotonic()
            is_failure = self.destination.is_failure(rejected, len(page.records))
            if is_failure:
                page.position.rejecting_since = page.position.rejecting_since or read_wall_ms()
            else:
                page.position.rejecting_since = None
        page.position.sent_count += len(page.records) - rejected
        page.position.rejected_count += rejected
        page.position.failing_since = None
        page.position.sent_until = self._position.sent_until
        self._move(page.position)
        if rejected:
            self._note_error(self.destination.rejection)
        return page.is_full or page.position.is_copying

    async def _clean_up(self) -> None:
        """A destination that refuses to delete still gets its records."""
        try:
            # A copy sends instances long before their elements, which nothing would find without them.
            if self._cleaning is not None and not self._position.is_copying:
                await anext(self._cleaning)
        except StopAsyncIteration:
            self._cleaning = None
        except RemoteFailed as error:
            self._cleaning = None
            self._note_error(f"Old records were not deleted. {error}")

    def _move(self, position: Position) -> None:
        if position != self._position:
            self._position = position
            self.journal.store_position(self.export.id, position)

    def _note_failure(self, sentence: str) -> None:
        if self._position.failing_since is None:
            logger.warning("export_failed export=%s", self.export.id)
            self._position.failing_since = read_wall_ms()
        self._note_error(sentence)

    def _note_error(self, sentence: str) -> None:
        self._position.error = sentence
        self._position.error_at = read_wall_ms()
        self.journal.store_position(self.export.id, self._position)

    def _measure_lag(self) -> int:
        now = read_wall_ms()
        return now - min(now, self.journal.find_oldest(self._position) or now, self._position.failing_since or now)

    def _find_state(self, lag_ms: int) -> ExportState:
        if self.export.is_paused:
            return ExportState.PAUSED
        if self._position.failing_since or self._position.rejecting_since:
            return ExportState.FAILING
        if not self._follower.is_complete:
            return ExportState.WAITING
        if self._position.is_copying:
            return ExportState.COPYING
        if lag_ms < _CURRENT_MS:
            return ExportState.CURRENT
        return ExportState.BEHIND
