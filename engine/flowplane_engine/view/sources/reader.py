"""Reads a source's topics page by page, and says how that goes."""

from __future__ import annotations

import asyncio
import logging
import sqlite3
from abc import ABC, abstractmethod
from contextlib import closing, suppress
from typing import TYPE_CHECKING, ClassVar, Final

import msgspec

from flowplane_engine.support.channel import ChannelClosed
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.support.times import SECOND, describe_duration, to_datetime
from flowplane_engine.view.destinations.kafka.consumer import Consumer, Edge
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.rules import SOURCE_BACKOFF
from flowplane_engine.view.sources import schemas
from flowplane_engine.view.sources.losses import Loss, Skipping, find_losses, find_repetition
from flowplane_engine.view.sources.offset_searches import OffsetSearches
from flowplane_engine.view.sources.position import Position
from flowplane_engine.view.sources.records import NO_VALUE
from flowplane_engine.view.sources.restores import find_missed, follow_timeline
from flowplane_engine.view.stalls.stall import Reason, Stall, count_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from flowplane_engine.view.destinations.kafka.client import Partition
    from flowplane_engine.view.destinations.kafka.consumer import Fetched, Record
    from flowplane_engine.view.sources.dependencies import Dependencies
    from flowplane_engine.view.sources.source import Source

logger = logging.getLogger(__name__)

_PAGE_BYTES: Final = 1024 * 1024
_CURRENT_MS: Final = 10 * SECOND
# Skipping has ended after this many times the longest lag, which makes an hour by default.
_CALM_LAGS: Final = 12
_LOST: Final = "A Kafka source has lost records"
_MAYBE_LOST: Final = "A Kafka source may have lost records"
_NO_SPACE: Final = "The cluster's disk is nearly full."
_UNEXPECTED: Final = "The source has failed unexpectedly. An operator finds the reason in the engine's log."
_RETENTION: Final = "The source continues by itself, but loses what Kafka deletes before that."


class Page(msgspec.Struct):
    """Records in the order of their partitions, and the offsets after them."""

    records: list[Record] = []
    offsets: dict[Partition, int] = {}
    size: int = 0


class Reader(ABC):
    """It holds one response of each broker and one page in memory. A subclass decides what becomes of a page."""

    PAGE_RECORDS: ClassVar[int]

    def __init__(self, source: Source, view: Dependencies, store: Callable[[Source], None]) -> None:
        self.source = source
        self.position = Position(view.events.database, source.id, view.follower.progress.now)
        self.searches = OffsetSearches(self.position)
        self.is_taking = False
        self._is_outdated = False
        self._store = store
        self._view = view
        self._consumer = Consumer(source.kafka, view.settings.networks, source.topics)
        self._ends: dict[Partition, int] = {}
        self._pauses = SOURCE_BACKOFF.pauses()

    @abstractmethod
    async def _take(self, page: Page) -> None:
        """Use the records, and advance the position."""

    def describe(self) -> schemas.SourceProgress:
        """Return the source's progress as JSON."""
        tally = self.position.tally
        offsets = self.position.offsets
        return {
            "state": self._find_state(),
            "lag_ms": self._measure_lag(),
            "pending_count": sum(max(end - offsets[partition], 0) for partition, end in self._ends.items()),
            "taken_count": tally.taken_count,
            "repeated_count": tally.repeated_count,
            "skipped_count": tally.skipped_count,
            "filtered_count": tally.filtered_count,
            "has_missed_records": bool(tally.missed),
            "rewound_count": sum(it.end - it.start for it in self.position.list_ahead(tally.rewound)),
            "lost_count": tally.lost_count,
            "skips": tally.skips,
            "warnings": [f"{stall.summary}. {stall.explanation}" for stall in self._find_losses()],
            "error": tally.error,
            "error_at": to_datetime(tally.error_at) if tally.error_at else None,
        }

    def dump_position(self) -> bytes:
        """Return the position to replicate."""
        return self.position.dump()

    def load_position(self, content: bytes) -> None:
        """Continue at a replicated position."""
        self.position.load(content)

    def follow_timeline(self) -> None:
        """Notice a restore, or an interrupted rewind. Only the active view may call this."""
        has_changed = follow_timeline(self.source, self.position, self._view.settings, self._now)
        has_changed |= self.position.check_rewinds(self.source.rewind_count, self._now)
        if has_changed and self._view.events.has_space:
            self.position.save()

    def find_stalls(self) -> list[Stall]:
        """Return the source's stalls."""
        if self.source.is_paused:
            return []
        return [
            *filter(None, [self._find_lag(), find_missed(self.source.id, self.position.tally)]),
            *self._find_losses(),
        ]

    def _find_losses(self) -> Iterator[Stall]:
        yield from find_repetition(self.source.id, self.position.tally.repetition, self._now)
        yield from find_losses(self.source.id, self.position.tally.loss, self._find_skipping(), self._now)

    def _find_lag(self) -> Stall | None:
        tally = self.position.tally
        lag_ms = self._measure_lag()
        if lag_ms < self._view.settings.max_lag_ms:
            return None
        if tally.is_failing:
            explanation = tally.error or ""
            advice = f"Remove this cause, or edit the source. {_RETENTION}"
        else:
            explanation = "Its topics get records faster than it takes them, or it is still reading their history."
            advice = f"Wait for the load to fall, or give the cluster more CPU. {_RETENTION}"
        summary = f"A Kafka source is {describe_duration(lag_ms)} behind"
        return Stall(Reason.LAGGING_SOURCE, summary, explanation, advice, 0, self._now - lag_ms, subject=self.source.id)

    def change(self, source: Source) -> None:
        """Use these settings from the next `run` on. One that `is_taking` a page cancels itself after that."""
        self.source = source
        self._is_outdated = True

    async def run(self) -> None:
        """Run until this is cancelled."""
        if self._is_outdated:
            self._consumer = Consumer(self.source.kafka, self._view.settings.networks, self.source.topics)
            self._is_outdated = False
            self._pauses = SOURCE_BACKOFF.pauses()
            self._ends = {}
        with closing(self._consumer):
            while True:
                if error := await self._try_to_read():
                    self._note_failure(error)
                    self._consumer.close()
                    await asyncio.sleep(next(self._pauses))

    @property
    def _now(self) -> int:
        return self._view.follower.estimate_now()

    def _measure_lag(self) -> int:
        since = self.position.tally.behind_since
        if since is None:
            return 0
        return max(self._now - since, 0)

    def _find_state(self) -> str:
        if self.source.is_paused:
            return "paused"
        if self.position.tally.is_failing:
            return "failing"
        if not self._ends:
            return "starting"
        if self._measure_lag() > _CURRENT_MS:
            return "behind"
        return "current"

    async def _try_to_read(self) -> str | None:
        """Return why that has failed."""
        if not self._view.events.has_space:
            return _NO_SPACE
        try:
            await self._find_partitions()
            await self._read()
            # The other topics and partitions have had their turn.
            self._consumer.check_topics()
        except RemoteFailed as failure:
            return str(failure)
        except sqlite3.Error, ChannelClosed:
            raise
        except Exception as error:  # noqa: BLE001 - the view must go on, and the message may quote a record
            logger.error("source_crashed source=%s reason=%s", self.source.id, describe_failure(error))
            return _UNEXPECTED
        self._note_success()
        return None

    async def _find_partitions(self) -> None:
        consumer = self._consumer
        position = self.position
        await consumer.refresh()
        if self.source.has_moved:
            self._confirm_move()
        self._forget_removed_topics()
        self._follow_topics()
        new = [partition for partition in consumer.leaders if partition not in position.offsets]
        if new or not position.tally.has_begun:
            is_latest = self.source.start == "latest" and not position.tally.has_begun
            if is_latest:
                # A partition that is hidden now would later pass for a new one, and be read from its beginning.
                consumer.check_topics(may_be_missing=True)
            offsets = await consumer.find_offsets(new, Edge.LATEST if is_latest else Edge.EARLIEST)
            with position.advancing(offsets) as tally:
                tally.has_begun = True

    def _confirm_move(self) -> None:
        """In another Kafka the offsets mean nothing, and reading from the beginning would repeat old messages."""
        known = self.position.tally.topic_ids
        for topic in self.source.topics:
            if topic in known and known[topic] != self._consumer.topic_ids.get(topic):
                self._consumer.check_topics()
                raise RemoteFailed(
                    f"The topic {topic} of these servers is not the one that the source has read. "
                    "Change the servers back, or create a new source for another Kafka."
                )
        self.source = msgspec.structs.replace(self.source, has_moved=False)
        with suppress(OSError):  # the next start checks again
            self._store(self.source)

    def _forget_removed_topics(self) -> None:
        position = self.position
        for topic in {partition.topic for partition in position.offsets} - {*self.source.topics}:
            position.tally.topic_ids.setdefault(topic, "")  # Kafka before 2.8 has no ids
            position.forget_topic(topic)

    def _follow_topics(self) -> None:
        """Forget the offsets of each topic that was created again, so that its partitions count as new."""
        position = self.position
        tally = self.position.tally
        for topic in self.source.topics:
            known = tally.topic_ids.get(topic)
            current = self._consumer.topic_ids.get(topic)
            if current and current != known:
                if known:
                    self._leave_topic(topic)
                tally.topic_ids[topic] = current
                position.save()
            elif not known and self._consumer.is_missing(topic) and any(it.topic == topic for it in position.offsets):
                # A broker that is starting says so too, and reading everything again would repeat old messages.
                explanation = f"The topic {topic} was missing and has no id. If it is new, create the source again."
                tally.loss = Loss(self._now, _MAYBE_LOST, explanation)

    def _leave_topic(self, topic: str) -> None:
        tally = self.position.tally
        offsets = self.position.offsets
        unread = sum(max(self._ends.pop(it) - offsets[it], 0) for it in list(self._ends) if it.topic == topic)
        explanation = (
            f"The topic {topic} was deleted and created again. The source reads the new one from its beginning. "
            "Any records that it had not read of the old one are gone."
        )
        tally.lost_count += unread
        tally.loss = Loss(self._now, _LOST if unread else _MAYBE_LOST, explanation)
        self.position.forget_topic(topic)

    async def _read(self) -> None:
        self.position.jump()
        page = Page()
        parts, failure = await self._consumer.fetch(self.position.offsets)
        known = self.position.tally.topic_ids
        if known and any(part.is_out_of_range or not part.is_empty for part in parts):
            # A fetch goes by the name, so its answer may be from a topic that has just been created again.
            await self._consumer.refresh(is_forced=True)
            if any(known.get(topic, current) != current for topic, current in self._consumer.topic_ids.items()):
                return
        self._ends = {partition: end for partition, end in self._ends.items() if partition in self._consumer.leaders}
        self._ends |= {part.partition: part.end for part in parts if not part.is_out_of_range}
        for part in parts:
            passed = [it for it in self.position.tally.passed if it.partition == part.partition]
            for record in part:
                if passed and any(it.start <= record.offset < it.end for it in passed):
                    continue
                page.records.append(record)
                page.size += record.size
                page.offsets[part.partition] = part.next_offset
                if len(page.records) >= self.PAGE_RECORDS or page.size >= _PAGE_BYTES:
                    await self._finish(page)
                    page = Page()
            if part.next_offset != self.position.offsets[part.partition]:
                page.offsets[part.partition] = part.next_offset
        if page.offsets:
            await self._finish(page)
        for part in parts:
            await self._pass_gap(part)
        if failure:
            raise failure

    async def _finish(self, page: Page) -> None:
        self.is_taking = True
        try:
            await self._take(page)
        finally:
            self.is_taking = False
            if self._is_outdated and (task := asyncio.current_task()):
                task.cancel()
        self._pauses = SOURCE_BACKOFF.pauses()
        await asyncio.sleep(0)

    async def _pass_gap(self, part: Fetched) -> None:
        partition = part.partition
        offset = part.next_offset
        if part.unreadable:
            reason, count, end = part.unreadable
            with self.position.advancing({partition: end}):
                if count:  # compaction may leave a transaction's marker without its record
                    self._skip(partition, offset, reason, count)
        elif part.is_out_of_range:
            first = resumed = (await self._consumer.find_offsets([partition], Edge.EARLIEST))[partition]
            # Beyond the end, the topic has lost its newest records, or was created again in a Kafka without ids.
            if offset > first and self.source.start == "latest":
                resumed = (await self._consumer.find_offsets([partition], Edge.LATEST))[partition]
            with self.position.advancing({partition: resumed}) as tally:
                tally.lost_count += resumed - min(offset, first)
                place = f"partition {partition.number} of the topic {partition.topic}"
                if offset < first:
                    explanation = (
                        f"Kafka deleted {count_of(first - offset, 'record')} of {place} before they were read."
                    )
                    tally.loss = Loss(self._now, _LOST, explanation)
                else:
                    explanation = f"Kafka no longer has offset {offset} in {place}. The source continues at {resumed}."
                    tally.loss = Loss(self._now, _MAYBE_LOST, explanation)

    def _skip(self, partition: Partition, offset: int, reason: str, count: int = 1) -> None:
        tally = self.position.tally
        tally.skip(partition, offset, reason, count)
        # Records without a value are normal in a compacted topic, and have nothing that could be lost.
        if reason != NO_VALUE:
            earlier = self._find_skipping() or Skipping(self._now)
            count += earlier.count
            tally.skipping = Skipping(earlier.since, self._now, count, tally.used_count, tally.skips[0].reason)

    def _find_skipping(self) -> Skipping | None:
        tally = self.position.tally
        calm_ms = _CALM_LAGS * self._view.settings.max_lag_ms
        is_over = tally.skipping is None or tally.skipping.is_over(self._now, tally.used_count, calm_ms)
        return None if is_over else tally.skipping

    def _note_success(self) -> None:
        self._pauses = SOURCE_BACKOFF.pauses()
        tally = self.position.tally
        offsets = self.position.offsets
        is_behind = any(offsets[partition] < end for partition, end in self._ends.items())
        if is_behind:
            behind_since = tally.behind_since or self._now
        else:
            behind_since = None
        if tally.is_failing or behind_since != tally.behind_since:
            tally.is_failing = False
            tally.behind_since = behind_since
            self.position.save()

    def _note_failure(self, error: str) -> None:
        tally = self.position.tally
        tally.is_failing = True
        tally.behind_since = tally.behind_since or self._now
        tally.error = error
        tally.error_at = self._now
        if self._view.events.has_space:
            self.position.save()
