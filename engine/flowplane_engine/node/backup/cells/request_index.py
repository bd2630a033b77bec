"""The request index: which batches have sent, received or dropped requests between partitions.

It has only numbers, and is much smaller than the logs. Every node downloads the index of all partitions, and so finds
the same cut without the logs or states of other cells.
"""

from __future__ import annotations

from collections import Counter
from enum import IntEnum
from itertools import takewhile
from typing import TYPE_CHECKING, BinaryIO, Final

import msgspec

from flowplane_engine.core.partitioning import ALL_OTHERS
from flowplane_engine.core.records.events import PartitionAdded, RequestReceived, RequestsDelivered, RequestSent
from flowplane_engine.core.records.requests import Renumber
from flowplane_engine.node.backup.contents import name_index
from flowplane_engine.storage.log import frames

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

    from flowplane_engine.core.records.events import Event
    from flowplane_engine.core.tables.snapshot_rows import PartitionRow
    from flowplane_engine.node.backup.contents import Manifest
    from flowplane_engine.storage.records import StoredBatch

_ROWS_IN_A_FRAME: Final = 1000


class PartitionsChanged(Exception):
    """A batch adds a partition. Only the state could tell how many requests that sends."""


class _Action(IntEnum):
    """What a partition has done with requests. The values are a stored format."""

    # Its number says how many requests were sent. All other actions name one request.
    SENT = 0
    RECEIVED = 1
    DROPPED = 2
    # A snapshot's outbox has the mark of a salvage (`core.commands.recovery`).
    MARKED = 3


class _IndexRow(msgspec.Struct, array_like=True, gc=False):
    """A batch, or the snapshot in a partition's first row. Each action has the other partition and a number."""

    position: int
    time: int
    actions: list[tuple[_Action, int, int]]


_decode_rows = msgspec.msgpack.Decoder(list[_IndexRow]).decode


class IndexWriter:
    """Writes one partition's index for one segment."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        self._rows: list[_IndexRow] = []
        self._last_time: int | None = None

    def add_snapshot(self, position: int, others: Iterable[PartitionRow]) -> None:
        """Begin a chain's index."""
        actions = []
        for other in others:
            actions += [
                (_Action.SENT, other.partition, other.sent),
                (_Action.RECEIVED, other.partition, other.received),
            ]
            if Renumber() in other.pending:
                first = other.sent - len(other.pending) + 1
                actions.append((_Action.MARKED, other.partition, first + other.pending.index(Renumber())))
        self._rows.append(_IndexRow(position, 0, actions))

    def add_batch(self, position: int, batch: StoredBatch) -> None:
        """Add the log's next batch. Raises `PartitionsChanged`."""
        actions = list(_list_actions(batch.events))
        # Where a clock has gone back, even a batch without requests decides how much of the log a time covers.
        if actions or self._last_time is None or batch.time < self._last_time:
            self._rows.append(_IndexRow(position, batch.time, actions))
        self._last_time = batch.time
        if len(self._rows) >= _ROWS_IN_A_FRAME:
            self.flush()

    def flush(self) -> None:
        """Write the rows that were added."""
        if self._rows:
            self._file.write(frames.wrap(self._rows[-1].position, msgspec.msgpack.encode(self._rows)))
            self._rows = []


def _list_actions(events: list[Event]) -> Iterator[tuple[_Action, int, int]]:
    for event in events:
        if type(event) is RequestSent:
            yield _Action.SENT, event.receiver, 1
        elif type(event) is RequestReceived:
            yield _Action.RECEIVED, event.sender, event.number
        elif type(event) is RequestsDelivered:
            yield _Action.DROPPED, event.receiver, event.number
        elif type(event) is PartitionAdded:
            raise PartitionsChanged


class _RequestNumbers:
    """How far the requests between partitions have got, by sender and receiver."""

    def __init__(self, partitions: list[int]) -> None:
        self._partitions = partitions
        self._sent: Counter[tuple[int, int]] = Counter()
        self._received: Counter[tuple[int, int]] = Counter()
        self._marks: dict[tuple[int, int], int] = {}

    def has_causes(self, partition: int, row: _IndexRow) -> bool:
        for action, other, number in row.actions:
            if action is _Action.RECEIVED and number > self._sent[other, partition]:
                return False
            is_lost = action is _Action.DROPPED and number > self._received[partition, other]
            if is_lost and not self._drops_mark(partition, other, number):
                return False
        return True

    def apply(self, partition: int, row: _IndexRow) -> None:
        for action, other, number in row.actions:
            match action:
                case _Action.SENT:
                    for receiver in self._partitions if other == ALL_OTHERS else [other]:
                        self._sent[partition, receiver] += number
                case _Action.RECEIVED:
                    self._received[other, partition] = number
                case _Action.DROPPED:
                    self._sent[partition, other] = max(self._sent[partition, other], number)
                    if self._drops_mark(partition, other, number):
                        del self._marks[partition, other]
                case _Action.MARKED:
                    self._marks[partition, other] = number

    def _drops_mark(self, sender: int, receiver: int, number: int) -> bool:
        """The requests from a mark on are dropped without having arrived, and are sent again with new numbers."""
        return (sender, receiver) in self._marks and number >= self._marks[sender, receiver]


def find_cut(folder: Path, manifest: Manifest) -> dict[int, int]:
    """Return the position beyond which each partition's log must not be replayed, whatever the manifest's time.

    A log ends before its first batch that receives a request which is not sent by then, or that drops one which has not
    arrived. This never goes back beyond a snapshot, because the first segments end at one moment after all snapshots.

    Raises:
        LogDamaged, ValueError, FileNotFoundError: the index is damaged.
    """
    numbers = _RequestNumbers(list(manifest.partitions))
    rows = {partition: _select_rows(folder, manifest, partition) for partition in manifest.partitions}
    for partition, content in manifest.partitions.items():
        snapshot = next(rows[partition], None)
        if snapshot is None or snapshot.position != content.snapshot_position:
            raise ValueError("the index does not begin with the snapshot")
        numbers.apply(partition, snapshot)
    upcoming = {partition: next(rows[partition], None) for partition in rows}
    has_advanced = True
    while has_advanced:
        has_advanced = False
        for partition, remaining in rows.items():
            while (row := upcoming[partition]) is not None and numbers.has_causes(partition, row):
                numbers.apply(partition, row)
                upcoming[partition] = next(remaining, None)
                has_advanced = True
    return manifest.ends | {partition: row.position - 1 for partition, row in upcoming.items() if row is not None}


def _select_rows(folder: Path, manifest: Manifest, partition: int) -> Iterator[_IndexRow]:
    """Return the rows of those batches that `node.backup.cut.select_batches` finds for the manifest's time."""

    def read() -> Iterator[_IndexRow]:
        for _, content in frames.read_all(folder / name_index(partition)):
            yield from _decode_rows(content)

    if manifest.until is None or manifest.archive is None:
        return read()
    by_time = max(row.position for row in read() if row.time <= manifest.until)
    end = max(by_time, manifest.archive.first_ends[partition - 1])
    return takewhile(lambda row: row.position <= end, read())
