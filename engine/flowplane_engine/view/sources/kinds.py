"""What each kind of source does with its records."""

from __future__ import annotations

import asyncio
from http import HTTPStatus
from itertools import groupby
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.rejections import FULL_SUSPENSION
from flowplane_engine.protocol.events.records import encode_record, split_events
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.times import SECOND
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.rules import SOURCE_BACKOFF
from flowplane_engine.view.sources.losses import Loss
from flowplane_engine.view.sources.ranges import Range, subtract
from flowplane_engine.view.sources.reader import Reader
from flowplane_engine.view.sources.records import Unusable, to_events, to_messages

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import Command
    from flowplane_engine.view.destinations.kafka.consumer import Record
    from flowplane_engine.view.sources.reader import Page

_REJECTED: Final = (HTTPStatus.BAD_REQUEST, HTTPStatus.REQUEST_ENTITY_TOO_LARGE)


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
    """Stores a page's offsets after the engine has its messages. Their ids make a repetition harmless."""

    PAGE_RECORDS = 100
    # Whether the engine may have got some of the present page's messages from an earlier attempt.
    _may_repeat = False

    async def _take(self, page: Page) -> None:
        outcomes: list[bool] = []
        filtered: list[Record] = []
        skips: list[tuple[Record, str]] = []

        async def publish_in_order(records: list[Record]) -> None:
            assert self.source.message is not None
            for record in records:
                try:
                    messages = to_messages(record, self.source.message, self._now)
                    outcomes.extend([await self._publish(commands.publish_message(it)) for it in messages])
                    if not messages:
                        filtered.append(record)
                except Unusable as reason:
                    skips.append((record, str(reason)))
                if self.source.message.condition:
                    # A page of slow conditions must not hold up the view.
                    await asyncio.sleep(0)

        ranges = [Range(it, self.position.offsets.get(it, 0), end) for it, end in page.offsets.items()]
        self._note_publishing(ranges)
        try:
            async with asyncio.TaskGroup() as group:
                for _, records in groupby(page.records, lambda record: record.partition):
                    group.create_task(publish_in_order(list(records)))
        except ExceptionGroup as failures:
            # The reader tells failures apart by their kind, and logs where one came from.
            raise failures.exceptions[0] from None
        with self.position.advancing(page.offsets) as tally:
            if self._may_repeat and any(outcomes) and self._is_overdue():
                self._report_repetition()
            tally.publishing = subtract(tally.publishing, ranges)
            tally.taken_count += outcomes.count(True)
            tally.repeated_count += outcomes.count(False)
            tally.filtered_count += len(filtered)
            for record, reason in skips:
                self._skip(record.partition, record.offset, reason)

    def _note_publishing(self, ranges: list[Range]) -> None:
        """Store which records are on their way, and report an interrupted page that the engine has forgotten."""
        with self.position.advancing({}) as tally:
            # A person may have made the source pass those records, or removed their topic.
            tally.publishing = [
                it for it in tally.publishing if self.position.offsets.get(it.partition, it.end) < it.end
            ]
            if tally.publishing and self._is_overdue():
                self._report_repetition()
                tally.publishing = []
            self._may_repeat = bool(tally.publishing)
            if not tally.publishing:
                tally.publishing_since = self._now
            tally.publishing = [*subtract(tally.publishing, ranges), *ranges]

    def _is_overdue(self) -> bool:
        """Return whether the engine may have forgotten the first messages of the records that are on their way."""
        assert self.source.message is not None
        return self._now - self.position.tally.publishing_since >= self.source.message.time_to_live_seconds * SECOND

    def _report_repetition(self) -> None:
        tally = self.position.tally
        places = "; ".join(
            f"offsets {it.start} to {it.end - 1} in partition {it.partition.number} of {it.partition.topic}"
            for it in tally.publishing
        )
        explanation = f"It was interrupted for longer than their time to live, at these records: {places}."
        tally.repetition = Loss(self._now, "A Kafka source may have published messages twice", explanation)

    async def _publish(self, command: Command) -> bool:
        """Wait until the engine has a message, and return whether it is new there. Raises `Unusable`."""
        seconds = SOURCE_BACKOFF.pauses()
        while not (reply := await self._view.node.send(command)).is_success:
            if reply.title == "ALREADY_EXISTS":
                return False
            if reply.status in _REJECTED or reply.detail.endswith(FULL_SUSPENSION):
                raise Unusable(f"The engine rejects the message. {reply.detail}")
            # A full engine has certainly not taken the message. After any other failure, only the reply may be lost.
            self._may_repeat |= reply.title != "RESOURCE_EXHAUSTED"
            self._note_failure(f"The engine takes no message now. {reply.detail}")
            await asyncio.sleep(next(seconds))
        return True
