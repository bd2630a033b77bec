"""How far a source has read. This is in the file of events, so that it is never ahead of them."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.view.destinations.kafka.client import Partition
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.sources.losses import Loss, Skipping
from flowplane_engine.view.sources.ranges import Range, find_starts, subtract
from flowplane_engine.view.sources.schemas import Skip

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator, Mapping

_SHOWN_SKIPS: Final = 10
_MAX_REASON_LENGTH: Final = 300
_TABLES: Final = """
CREATE TABLE IF NOT EXISTS source_offsets (source TEXT, topic TEXT, partition INT, next_offset INT,
    PRIMARY KEY (source, topic, partition)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS source_tallies (source TEXT PRIMARY KEY, content BLOB);
"""


class Departure(msgspec.Struct):
    """What the engine's data with an origin had got when a restore replaced it. A rollback brings that data back."""

    origin: str
    time: int
    dump: bytes


class Tally(msgspec.Struct):
    """What has become of a source's records.

    Attributes:
        has_begun: it has seen its first partitions. Later ones are read from their beginning.
        skips: the latest ones, the newest first.
        behind_since: when it last had everything, or None if it still has.
        topic_ids: of the topics that the offsets belong to. An earlier release drops them, as it must: it moves the
            offsets without looking at ids.
        timeline, origin: those of the engine's data which has got the messages. None means that it is not known.
        missed: the records whose messages a restore has taken back, until a person decides about them.
        missed_since: if the backup had no offsets, only those of them from this time on.
        passed: the records ahead whose messages the engine has, so that the source jumps over them.
        rewound, recovered: the records that it was told to read again, and those of them that were missed.
        publishing, publishing_since: the records of an unfinished page, whose messages the engine may have.
        repetition: the last time that such records were published without knowing whether the engine had them.
        rewind_count: the source's own count when the offsets last followed it, or None if that is not known.
    """

    has_begun: bool = False
    taken_count: int = 0
    repeated_count: int = 0
    skipped_count: int = 0
    lost_count: int = 0
    skips: list[Skip] = []
    behind_since: int | None = None
    is_failing: bool = False
    error: str | None = None
    error_at: int | None = None
    topic_ids: dict[str, str] = {}
    loss: Loss | None = None
    skipping: Skipping | None = None
    filtered_count: int = 0
    timeline: int | None = None
    restored_at: int = 0
    backup_time: int = 0
    missed: list[Range] = []
    missed_since: int = 0
    passed: list[Range] = []
    rewound: list[Range] = []
    recovered: list[Range] = []
    publishing: list[Range] = []
    publishing_since: int = 0
    repetition: Loss | None = None
    rewind_count: int | None = None
    origin: str = ""
    departures: list[Departure] = []

    @property
    def used_count(self) -> int:
        """How many events or messages the source could use."""
        return self.taken_count + self.repeated_count

    def skip(self, partition: Partition, offset: int, reason: str, count: int = 1) -> None:
        """Count the records from an offset on that cannot be used."""
        self.skipped_count += count
        self.skips = [Skip(*partition, offset, reason[:_MAX_REASON_LENGTH]), *self.skips[: _SHOWN_SKIPS - 1]]


_decode_dump = msgspec.msgpack.Decoder(tuple[list[tuple[Partition, int]], Tally]).decode


class Position:
    """A source's next offset in each partition, and its tally."""

    def __init__(self, database: sqlite3.Connection, source_id: str, now: int) -> None:
        database.executescript(_TABLES)
        self._database = database
        self._id = source_id
        query = "SELECT topic, partition, next_offset FROM source_offsets WHERE source = ?"
        self.offsets = {Partition(*row[:2]): row[2] for row in database.execute(query, (source_id,))}
        found = database.execute("SELECT content FROM source_tallies WHERE source = ?", (source_id,)).fetchone()
        try:
            if found:
                self.tally = msgspec.json.decode(found[0], type=Tally)
            else:
                self.tally = Tally()
        except msgspec.MsgspecError, UnicodeError:
            database.execute("REPLACE INTO source_tallies VALUES (? || '.damaged', ?)", (source_id, found[0]))
            explanation = (
                "The damaged counts were set aside, and counting restarts at zero. The source still has its offsets."
            )
            self.tally = Tally(has_begun=True, loss=Loss(now, "A Kafka source's counts cannot be read", explanation))

    @contextmanager
    def advancing(self, offsets: Mapping[Partition, int]) -> Iterator[Tally]:
        """Store these offsets and the tally, in one transaction with what the block writes."""
        with transaction(self._database):
            yield self.tally
            rows = [(self._id, *partition, offset) for partition, offset in offsets.items()]
            self._database.executemany("REPLACE INTO source_offsets VALUES (?, ?, ?, ?)", rows)
            self.save()
        self.offsets.update(offsets)

    def count_new_events(self, at_most: int) -> int:
        """Return how many events of a page were new. Those that an interrupted attempt has stored count too."""
        found = self._database.execute("SELECT count FROM uncounted_events WHERE reader = ?", (self._id,)).fetchone()
        count = min(found[0] if found else 0, at_most)
        self._database.execute("UPDATE uncounted_events SET count = count - ? WHERE reader = ?", (count, self._id))
        return count

    def forget_topic(self, topic: str) -> None:
        """Forget a topic's offsets and id, in one transaction with the tally."""
        with self.advancing({}) as tally:
            del tally.topic_ids[topic]
            for ranges in (tally.missed, tally.passed, tally.rewound, tally.recovered):
                ranges[:] = [it for it in ranges if it.partition.topic != topic]
            self._database.execute("DELETE FROM source_offsets WHERE source = ? AND topic = ?", (self._id, topic))
        self.offsets = {partition: offset for partition, offset in self.offsets.items() if partition.topic != topic}

    def go_back(self, ranges: list[Range]) -> None:
        """Read these records again, and none of those between or after them that were read already."""
        starts = {it: min(start, self.offsets[it]) for it, start in find_starts(ranges).items()}
        behind = [Range(partition, start, self.offsets[partition]) for partition, start in starts.items()]
        with self.advancing(starts) as tally:
            still_missed = subtract(tally.missed, ranges)
            tally.passed = subtract([*tally.passed, *behind], ranges)
            tally.rewound = [*subtract(self.list_ahead(tally.rewound), ranges), *ranges]
            tally.recovered = [*self.list_ahead(tally.recovered), *subtract(tally.missed, still_missed)]
            tally.missed = still_missed

    def check_rewinds(self, count: int, now: int) -> bool:
        """Report a rewind that a crash has stored in the source only. Return whether the tally has changed."""
        followed = self.tally.rewind_count
        self.tally.rewind_count = count
        if followed is not None and followed < count:
            explanation = "The change log lists the request, but it was interrupted. Let the source go back again."
            self.tally.loss = Loss(now, "A Kafka source has not gone back", explanation)
        return followed != count

    def cancel_rewinds(self) -> None:
        """Continue where the source was before it went back. Missed records that are left are offered again."""
        with self.advancing({}) as tally:
            tally.passed = sorted([*tally.passed, *self.list_ahead(tally.rewound)])
            tally.missed = sorted([*tally.missed, *self.list_ahead(tally.recovered)])
            tally.rewound = []
            tally.recovered = []
        self.jump()

    def list_reached(self) -> list[Range]:
        """Return all records that the source has come by, also before it went back."""
        behind = [Range(partition, 0, offset) for partition, offset in self.offsets.items()]
        return sorted([*behind, *self.list_ahead([*self.tally.passed, *self.tally.rewound])])

    def list_ahead(self, ranges: list[Range]) -> list[Range]:
        """Return the parts of ranges that the source has yet to reach."""
        return subtract(ranges, (Range(partition, 0, offset) for partition, offset in self.offsets.items()))

    def jump(self) -> None:
        """Move behind each passed range that the source has reached."""
        while reached := [it for it in self.tally.passed if it.start <= self.offsets[it.partition]]:
            ends = {it.partition: max(it.end, self.offsets[it.partition]) for it in reached}
            with self.advancing(ends) as tally:
                tally.passed = subtract(tally.passed, (Range(partition, 0, end) for partition, end in ends.items()))

    def compare_with_backup(self, dump: bytes, since: int) -> None:
        """Note in the tally what the restored data lacks. Without the backup's `dump`, that begins at `since`."""
        tally = self.tally
        offsets, earlier = _decode_dump(dump) if dump else ([], Tally(missed_since=since))
        replaced = {topic for topic, known in earlier.topic_ids.items() if tally.topic_ids.get(topic, known) != known}
        # The backup may be from a time at which an earlier restore was not settled.
        had = [
            *subtract((Range(partition, 0, offset) for partition, offset in offsets), earlier.missed),
            *earlier.passed,
        ]
        had = [it for it in had if it.partition in self.offsets and it.partition.topic not in replaced]
        read = [Range(partition, 0, offset) for partition, offset in self.offsets.items()]
        tally.missed = subtract(read, had) if tally.used_count else []
        tally.missed_since = earlier.missed_since if earlier.missed or not dump else 0
        if earlier.missed:
            tally.backup_time = earlier.backup_time
        tally.passed = subtract(had, read)
        # The restored data has not got what is left to read, so nobody may cancel that.
        tally.rewound = []
        tally.recovered = []

    def dump(self) -> bytes:
        """Return the offsets and the tally, or nothing before the source has begun."""
        if self.tally.has_begun:
            return msgspec.msgpack.encode((sorted(self.offsets.items()), self.tally))
        return b""

    def load(self, content: bytes) -> None:
        """Store what `dump` has returned."""
        offsets, self.tally = _decode_dump(content)
        self.offsets = {}
        with self.advancing(dict(offsets)):
            self._forget_progress()

    def save(self) -> None:
        """Store the tally."""
        content = msgspec.json.encode(self.tally)
        self._database.execute("REPLACE INTO source_tallies VALUES (?, ?)", (self._id, content))

    def delete(self) -> None:
        """Forget the source."""
        with transaction(self._database):
            self._forget_progress()
            self._database.execute("DELETE FROM source_tallies WHERE source IN (?1, ?1 || '.damaged')", (self._id,))

    def _forget_progress(self) -> None:
        self._database.execute("DELETE FROM source_offsets WHERE source = ?", (self._id,))
        self._database.execute("DELETE FROM uncounted_events WHERE reader = ?", (self._id,))
