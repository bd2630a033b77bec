"""What each kind of source does with its records."""

from __future__ import annotations

import asyncio
from http import HTTPStatus
from itertools import groupby
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from flowplane_engine.core.rejections import FULL_SUSPENSION
from flowplane_engine.protocol.events.records import encode_record, split_events
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.times import MINUTE
from flowplane_engine.view.history.message_ids import digest_message
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.rules import SOURCE_BACKOFF
from flowplane_engine.view.sources.losses import Loss
from flowplane_engine.view.sources.ranges import Range, subtract
from flowplane_engine.view.sources.reader import Reader
from flowplane_engine.view.sources.records import Unusable, to_events, to_messages

if TYPE_CHECKING:
    from flowplane_engine.view.destinations.kafka.client import Partition
    from flowplane_engine.view.destinations.kafka.consumer import Record
    from flowplane_engine.view.sources.reader import Page

_REJECTED: Final = (HTTPStatus.BAD_REQUEST, HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
# An id that the engine knows when a command is sent may have expired when the command arrives.
_COMMAND_MS: Final = MINUTE


class _Doubt(NamedTuple):
    """The engine may have got a message since this time. `is_likely` if the source knows of an unfinished attempt."""

    since: int
    is_likely: bool = True


class EventReader(Reader):
    """Stores a page's offsets after the event log has its events. Their ids make a repetition harmless."""

    PAGE_RECORDS = 1000

    async def _take(self, page: Page) -> None:
        events = []
        skips = []
        for record in page.records:
            try:
                events += to_events(record, self._now)
            except Unusable as reason:
                skips.append((record, str(reason)))
        try:
            for batch in split_events(events, self._now, self.source.id):
                await self._view.append_events(encode_record([batch]))
        except Refused as refusal:
            raise RemoteFailed(str(refusal)) from None
        with self.position.advancing(page.offsets) as tally:
            added = self.position.count_new_events(len(events))
            tally.taken_count += added
            tally.repeated_count += len(events) - added
            for record, why in skips:
                self._skip(record.partition, record.offset, why)


class MessageReader(Reader):
    """Stores a page's offsets after the engine has its messages.

    Their ids make a repetition harmless: the engine knows an id for its time to live, and the history after that.
    """

    PAGE_RECORDS = 100
    # The offsets that a reader begins with may lag, as after a failover, until their partition brings a new message.
    _first_doubts: dict[Partition, _Doubt] | None = None

    async def _take(self, page: Page) -> None:
        outcomes: list[bool] = []
        filtered: list[Record] = []
        skips: list[tuple[Record, str]] = []

        async def publish_in_order(records: list[Record]) -> None:
            assert self.source.message is not None
            for record in records:
                try:
                    messages = to_messages(record, self.source.message, self._now)
                    for message in messages:
                        is_new = await self._publish(message, self._find_doubt(record, interrupted))
                        outcomes.append(is_new)
                        if is_new and self._first_doubts:
                            self._first_doubts.pop(record.partition, None)
                    if not messages:
                        filtered.append(record)
                except Unusable as reason:
                    skips.append((record, str(reason)))
                if self.source.message.condition:
                    # A page of slow conditions must not hold up the view.
                    await asyncio.sleep(0)

        ranges = [Range(it, self.position.offsets.get(it, 0), end) for it, end in page.offsets.items()]
        interrupted = self._note_publishing(ranges)
        try:
            async with asyncio.TaskGroup() as group:
                for _, records in groupby(page.records, lambda record: record.partition):
                    group.create_task(publish_in_order(list(records)))
        except ExceptionGroup as failures:
            # The reader tells failures apart by their kind, and logs where one came from.
            raise failures.exceptions[0] from None
        with self.position.advancing(page.offsets) as tally:
            tally.publishing = subtract(tally.publishing, ranges)
            tally.taken_count += outcomes.count(True)
            tally.repeated_count += outcomes.count(False)
            tally.filtered_count += len(filtered)
            for record, reason in skips:
                self._skip(record.partition, record.offset, reason)

    def _note_publishing(self, ranges: list[Range]) -> list[Range]:
        """Store which records are on their way, and return those of earlier pages that were interrupted."""
        offsets = self.position.offsets
        with self.position.advancing({}) as tally:
            if self._first_doubts is None:
                doubt = _Doubt(tally.publishing_since, is_likely=False)
                self._first_doubts = dict.fromkeys(offsets, doubt) if doubt.since else {}
            # A person may have made the source pass those records, or removed their topic.
            interrupted = [it for it in tally.publishing if offsets.get(it.partition, it.end) < it.end]
            if not interrupted:
                tally.publishing_since = self._now
            tally.publishing = [*subtract(interrupted, ranges), *ranges]
        return interrupted

    def _find_doubt(self, record: Record, interrupted: list[Range]) -> _Doubt | None:
        tally = self.position.tally
        # A person who lets the source go back wants those messages again.
        first = None if _is_among(record, tally.rewound) else (self._first_doubts or {}).get(record.partition)
        if _is_among(record, interrupted):
            return _Doubt(first.since if first else tally.publishing_since)
        return first

    async def _is_in_history(self, message: commands.Message, doubt: _Doubt) -> bool:
        """Return whether the engine has had a message that it may have forgotten since. Raises `Refused`."""
        if self._now + _COMMAND_MS < doubt.since + message["timeToLive"]:
            return False
        cells = self._view.cells
        question = digest_message(message["name"], message["correlationKey"], message["messageId"]), doubt.since
        answers = [msgspec.json.decode(await cells.call(it, "POST /published-messages", question)) for it in cells.all]
        if "yes" in answers:
            return True
        if "unknown" in answers and doubt.is_likely:
            self._report_repetition()
        return False

    def _report_repetition(self) -> None:
        tally = self.position.tally
        places = "; ".join(
            f"offsets {it.start} to {it.end - 1} in partition {it.partition.number} of {it.partition.topic}"
            for it in tally.publishing
        )
        explanation = f"It was interrupted at these records, and the history lacks a part of that time: {places}."
        tally.repetition = Loss(self._now, "A Kafka source may have published messages twice", explanation)

    async def _publish(self, message: commands.Message, doubt: _Doubt | None) -> bool:
        """Wait until the engine has a message, and return whether it is new there. Raises `Unusable`."""
        seconds = SOURCE_BACKOFF.pauses()
        since = doubt.since if doubt else self._now
        while True:
            try:
                if doubt and await self._is_in_history(message, doubt):
                    return False
            except Refused as refusal:
                self._note_failure(f"The source cannot check whether a message is a repetition. {refusal}")
                await asyncio.sleep(next(seconds))
                continue
            reply = await self._view.node.send(commands.publish_message(message))
            if reply.is_success or reply.title == "ALREADY_EXISTS":
                return reply.is_success
            if reply.status in _REJECTED or reply.detail.endswith(FULL_SUSPENSION):
                raise Unusable(f"The engine rejects the message. {reply.detail}")
            # A full engine has certainly not taken the message. After any other failure, only the reply may be lost.
            if reply.title != "RESOURCE_EXHAUSTED":
                doubt = _Doubt(since)
            self._note_failure(f"The engine takes no message now. {reply.detail}")
            await asyncio.sleep(next(seconds))


def _is_among(record: Record, ranges: list[Range]) -> bool:
    return any(it.partition == record.partition and it.start <= record.offset < it.end for it in ranges)
