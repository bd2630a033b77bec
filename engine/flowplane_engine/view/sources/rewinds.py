"""Plans which records a source reads again, and previews what they would do."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.erasures import make_digest
from flowplane_engine.protocol.routes.changes import make_etag
from flowplane_engine.support.times import SECOND, describe_duration
from flowplane_engine.view.destinations.kafka.consumer import Consumer
from flowplane_engine.view.sources.ranges import Range, find_starts, subtract
from flowplane_engine.view.sources.records import Unusable, to_events, to_messages
from flowplane_engine.view.stalls.stall import count_of

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.protocol.erasures import Erasure
    from flowplane_engine.view.destinations.kafka.client import Partition
    from flowplane_engine.view.destinations.kafka.consumer import Record
    from flowplane_engine.view.sources import schemas
    from flowplane_engine.view.sources.reader import Reader

_MAX_CHECKED: Final = 10_000
_MAX_NAMES: Final = 20
# For the search and the check together. This is below a request's deadline.
_PREVIEW_SECONDS: Final = 7.0
# By default, a broker with tiered storage searches its remote store for this long.
_REMOTE_SEARCH_SECONDS: Final = 30.0


class Rewind:
    """One request. Without a `time`, it is for the records that a restore has taken back."""

    def __init__(self, reader: Reader, time: int | None, erasures: Sequence[Erasure], now: int) -> None:
        self._source = reader.source
        self._position = reader.position
        self._searches = reader.searches
        self._time = time
        self._now = now
        since = self._position.tally.backup_time if time is None else time
        self._erasures = [it for it in erasures if it.created_at >= since and not (it.for_cell or it.changes)]
        self._erased_keys = {it.business_key for it in erasures}
        self._secrets = {it.secret for it in erasures}
        self._firsts: dict[Partition, int] = {}
        self._starts: dict[Partition, int] = {}
        self._is_compacted: dict[str, bool] = {}
        self._names = Counter[str]()
        self._counts = Counter[str]()
        self._is_complete = False

    @property
    def preview_id(self) -> str:
        """Changes with the source, so that a repeated request does not go back twice."""
        tally = self._position.tally
        erasures = [it.id for it in self._erasures if not it.is_deletion]
        return make_etag((self._source.etag, self._time, tally.timeline, erasures)).strip('"')

    async def ask_kafka(self, networks: Sequence[str], *, checks_records: bool) -> None:
        """Find the offsets, and perhaps read the first records. Raises `RemoteFailed`."""
        deadline = asyncio.get_running_loop().time() + _PREVIEW_SECONDS
        time = self._position.tally.missed_since if self._time is None else self._time
        consumer = Consumer(self._source.kafka, networks, self._source.topics, _REMOTE_SEARCH_SECONDS)
        self._firsts, self._starts, self._is_compacted = await self._searches.find(consumer, self._source.etag, time)
        with closing(consumer), suppress(TimeoutError):
            if checks_records:
                async with asyncio.timeout_at(deadline):
                    self._is_complete = await self._check_records(consumer)

    def list_ranges(self) -> list[Range]:
        """Return the records to read again. The source may have moved on since the last call."""
        wanted = self._position.list_reached()
        if self._time is None:
            wanted = self._position.tally.missed
        available = (it for it in wanted if self._starts.get(it.partition, -1) >= 0)
        return subtract(available, (Range(it, 0, start) for it, start in self._starts.items()))

    def describe(self) -> schemas.RewoundRecords:
        """Return the preview."""
        return {
            "record_count": sum(it.end - it.start for it in self.list_ranges()),
            "checked_count": self._counts["checked"],
            "is_complete": self._is_complete,
            "names": [{"name": name, "count": count} for name, count in self._names.most_common(_MAX_NAMES)],
            "filtered_count": self._counts["filtered"],
            "skipped_count": self._counts["skipped"],
            "erased_count": self._counts["erased"],
            "warnings": self._list_warnings(),
            "preview_id": self.preview_id,
        }

    async def _check_records(self, consumer: Consumer) -> bool:
        """Return whether all were checked."""
        ranges = self.list_ranges()
        while ranges:
            await consumer.refresh()
            parts, failure = await consumer.fetch(find_starts(ranges))
            if failure:
                raise failure
            for part in parts:
                wanted = [it for it in ranges if it.partition == part.partition]
                for record in part:
                    if any(it.start <= record.offset < it.end for it in wanted):
                        if self._counts["checked"] >= _MAX_CHECKED:
                            return False
                        self._check(record)
                        await asyncio.sleep(0)
                if part.unreadable or part.is_out_of_range:
                    return False
            ranges = subtract(ranges, (Range(it.partition, 0, it.next_offset) for it in parts))
        return True

    def _check(self, record: Record) -> None:
        counts = self._counts
        counts["checked"] += 1
        try:
            if rule := self._source.message:
                found = [(it["name"], it["correlationKey"]) for it in to_messages(record, rule, self._now)]
            else:
                found = [(it.type, it.subject or "") for it in to_events(record, self._now)]
        except Unusable:
            counts["skipped"] += 1
            return
        self._names.update(name for name, _ in found)
        digests = {make_digest(secret, key) for secret in self._secrets for _, key in found}
        counts["filtered"] += not found
        counts["erased"] += not digests.isdisjoint(self._erased_keys)
        counts["before_backup"] += bool(found) and record.timestamp <= self._position.tally.backup_time

    def _list_warnings(self) -> list[str]:
        warnings = []
        if erased_count := self._counts["erased"]:
            warnings.append(
                f"Erased data comes back with {count_of(erased_count, 'record')} whose key was erased. "
                "Erase these keys again afterwards."
            )
        if self._erasures:
            warnings.append(
                f"The cluster has had {count_of(len(self._erasures), 'erasure')} since that time. "
                "An erasure does not reach Kafka, so these records may bring erased data back."
            )
        if (rule := self._source.message) and self._time is not None:
            warnings.append(
                f"A message that was published more than {describe_duration(rule.time_to_live_seconds * SECOND)} ago, "
                "or with another name or key, is published again. It can start or continue an instance a second time."
            )
        elif rule and (count := self._counts["before_backup"]):
            warnings.append(
                f"The restored instances may already have got {count_of(count, 'record')} from before the restored "
                "time. After its time to live, such a message can start or continue an instance a second time."
            )
        if self._lacks_records():
            warnings.append(
                "Kafka may have deleted some of the wanted records. The source begins with the oldest one left."
            )
        return warnings + self._warn_of_compaction()

    def _warn_of_compaction(self) -> list[str]:
        """Compaction leaves a partition's first offset where it is, so only the topic's settings show it."""
        wanted = self._position.tally.missed if self._time is None else self._position.list_reached()
        topics = sorted({it.partition.topic for it in wanted if it.start < it.end})
        warnings = []
        if compacted := [it for it in topics if self._is_compacted.get(it)]:
            warnings.append(
                f"Kafka compacts {', '.join(compacted)}, and may have removed each record that a later one with the "
                "same key has replaced. The source reads only the records that are left."
            )
        if unknown := [it for it in topics if it not in self._is_compacted]:
            warnings.append(
                f"Kafka does not tell this user whether it compacts {', '.join(unknown)}. If it does, some of the "
                "wanted records may be gone. With the right DescribeConfigs, the preview can check that."
            )
        return warnings

    def _lacks_records(self) -> bool:
        if self._time is None:
            return any(it.start < self._firsts.get(it.partition, 0) for it in self._position.tally.missed)
        return any(first > 0 and self._starts.get(it) == first for it, first in self._firsts.items())
