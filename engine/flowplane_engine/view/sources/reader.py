"""Reads a source's topics page by page, and says how that goes."""

from __future__ import annotations

import asyncio
import logging
import sqlite3
from abc import ABC, abstractmethod
from contextlib import closing
from typing import TYPE_CHECKING, Any, ClassVar, Final

import msgspec

from flowplane_engine.node.failures import describe_failure
from flowplane_engine.view.channel import ChannelClosed
from flowplane_engine.view.kafka.consumer import Consumer, Edge
from flowplane_engine.view.kafka.errors import KafkaFailed
from flowplane_engine.view.sources.position import Position
from flowplane_engine.view.stalls.stall import Reason, Stall
from flowplane_engine.view.times import SECOND, describe_duration, to_datetime

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.view.kafka.client import Partition
    from flowplane_engine.view.kafka.consumer import Fetched, Record
    from flowplane_engine.view.sources.source import Source
    from flowplane_engine.view.sources.sources import Surroundings

logger = logging.getLogger(__name__)

_PAGE_BYTES: Final = 1024 * 1024
_FIRST_PAUSE_SECONDS: Final = 0.25
_MAX_PAUSE_SECONDS: Final = 15.0
_CURRENT_MS: Final = 10 * SECOND
_NO_SPACE: Final = "The cluster's disk is nearly full."
_UNEXPECTED: Final = "The source has failed unexpectedly. An operator finds the reason in the engine's log."
_RETENTION: Final = "The source continues by itself, but loses what Kafka deletes before that."


class Page(msgspec.Struct):
    """Records in the order of their partitions, and the offsets after them."""

    records: list[Record] = []
    offsets: dict[Partition, int] = {}
    size: int = 0


def pauses() -> Iterator[float]:
    """Yield the growing seconds between attempts."""
    seconds = _FIRST_PAUSE_SECONDS
    while True:
        yield seconds
        seconds = min(2 * seconds, _MAX_PAUSE_SECONDS)


class Reader(ABC):
    """It holds one response of each broker and one page in memory. A subclass decides what becomes of a page."""

    PAGE_RECORDS: ClassVar[int]

    def __init__(self, source: Source, view: Surroundings) -> None:
        self.source = source
        self.position = Position(view.events.database, source.id)
        self._view = view
        self._consumer = Consumer(source.kafka, view.settings.networks, source.topics)
        self._ends: dict[Partition, int] = {}
        self._pauses = pauses()

    @abstractmethod
    async def _take(self, page: Page) -> None:
        """Use the records, and advance the position."""

    def describe(self) -> dict[str, Any]:
        """Return the source's progress as JSON."""
        tally, offsets = self.position.tally, self.position.offsets
        return {
            "state": self._find_state(),
            "lag_ms": self._measure_lag(),
            "pending_count": sum(max(end - offsets[partition], 0) for partition, end in self._ends.items()),
            "taken_count": tally.taken_count,
            "repeated_count": tally.repeated_count,
            "skipped_count": tally.skipped_count,
            "lost_count": tally.lost_count,
            "skips": tally.skips,
            "error": tally.error,
            "error_at": tally.error_at and to_datetime(tally.error_at),
        }

    def find_lag(self) -> Stall | None:
        """Return the source's stall, if it has one."""
        tally, lag_ms = self.position.tally, self._measure_lag()
        if lag_ms < self._view.settings.max_lag_ms:
            return None
        if tally.is_failing:
            explanation, advice = tally.error or "", f"Remove this cause, or replace the source. {_RETENTION}"
        else:
            explanation = "Its topics get records faster than it takes them, or it is still reading their history."
            advice = f"Wait for the load to fall, or give the cluster more CPU. {_RETENTION}"
        summary = f"A Kafka source is {describe_duration(lag_ms)} behind"
        return Stall(Reason.LAGGING_SOURCE, summary, explanation, advice, 0, self._now - lag_ms, subject=self.source.id)

    async def run(self) -> None:
        """Run until this is cancelled."""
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
        return 0 if since is None else max(self._now - since, 0)

    def _find_state(self) -> str:
        if self.position.tally.is_failing:
            return "failing"
        if not self._ends:
            return "starting"
        return "behind" if self._measure_lag() > _CURRENT_MS else "current"

    async def _try_to_read(self) -> str | None:
        """Return why that has failed."""
        if not self._view.events.has_room:
            return _NO_SPACE
        try:
            await self._find_partitions()
            await self._read()
            # The other topics and partitions have had their turn.
            self._consumer.check_topics()
        except KafkaFailed as failure:
            return str(failure)
        except (sqlite3.Error, ChannelClosed):
            raise
        except Exception as error:  # noqa: BLE001 - the view must go on, and the message may quote a record
            logger.error("source_crashed source=%s reason=%s", self.source.id, describe_failure(error))
            return _UNEXPECTED
        self._note_success()
        return None

    async def _find_partitions(self) -> None:
        consumer, position = self._consumer, self.position
        await consumer.refresh()
        new = [partition for partition in consumer.leaders if partition not in position.offsets]
        if new or not position.tally.has_begun:
            is_latest = self.source.start == "latest" and not position.tally.has_begun
            if is_latest:
                # A partition that is hidden now would later pass for a new one, and be read from its beginning.
                consumer.check_topics(may_be_missing=True)
            offsets = await consumer.find_offsets(new, Edge.LATEST if is_latest else Edge.EARLIEST)
            with position.advancing(offsets) as tally:
                tally.has_begun = True

    async def _read(self) -> None:
        page = Page()
        parts, failure = await self._consumer.fetch(self.position.offsets)
        self._ends = {partition: end for partition, end in self._ends.items() if partition in self._consumer.leaders}
        self._ends |= {part.partition: part.end for part in parts if not part.is_out_of_range}
        for part in parts:
            for record in part:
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
        await self._take(page)
        self._pauses = pauses()
        await asyncio.sleep(0)

    async def _pass_gap(self, part: Fetched) -> None:
        partition, offset = part.partition, part.next_offset
        if part.unreadable:
            reason, count, end = part.unreadable
            with self.position.advancing({partition: end}) as tally:
                if count:  # compaction may leave a transaction's marker without its record
                    tally.skip(partition, offset, reason, count)
        elif part.is_out_of_range:
            first = resumed = (await self._consumer.find_offsets([partition], Edge.EARLIEST))[partition]
            # Beyond the end, the topic was created again or has lost its newest records.
            if offset > first and self.source.start == "latest":
                resumed = (await self._consumer.find_offsets([partition], Edge.LATEST))[partition]
            with self.position.advancing({partition: resumed}) as tally:
                tally.lost_count += resumed - min(offset, first)

    def _note_success(self) -> None:
        self._pauses = pauses()
        tally, offsets = self.position.tally, self.position.offsets
        is_behind = any(offsets[partition] < end for partition, end in self._ends.items())
        behind_since = (tally.behind_since or self._now) if is_behind else None
        if tally.is_failing or behind_since != tally.behind_since:
            tally.is_failing, tally.behind_since = False, behind_since
            self.position.save()

    def _note_failure(self, error: str) -> None:
        tally = self.position.tally
        tally.is_failing, tally.behind_since = True, tally.behind_since or self._now
        tally.error, tally.error_at = error, self._now
        if self._view.events.has_room:
            self.position.save()
