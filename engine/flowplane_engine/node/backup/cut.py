"""Replays a backup's logs up to a time, and to positions that fit together.

One log may record a request that its sender's log lacks, which would take effect twice or never: two nodes' clocks
differ, or a deposed log server has reported an outdated end. Such a batch is left out, with all that follows it.
"""

from __future__ import annotations

from itertools import takewhile
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.records.events import RequestReceived, RequestsDelivered
from flowplane_engine.node.backup.contents import file_names
from flowplane_engine.storage.log import frames
from flowplane_engine.storage.records import RecordReader

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from pathlib import Path

    from flowplane_engine.core.records.events import Event
    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.backup.contents import Manifest
    from flowplane_engine.storage.records import StoredBatch
    from flowplane_engine.storage.replay import Replay


def read_batches(records: Iterable[bytes], after: int) -> Iterator[tuple[int, StoredBatch]]:
    """Yield the batches in the records that follow a position, each with the position of its last record."""
    reader = RecordReader()
    read = ((position, reader.read(record)) for position, record in enumerate(records, after + 1))
    return ((position, batch) for position, batch in read if batch is not None)


def find_position(batches: Iterable[tuple[int, StoredBatch]], time: int) -> int:
    """Return the position of the last batch up to a time, or 0. Earlier batches may be from a clock that was ahead."""
    return max((position for position, batch in batches if batch.time <= time), default=0)


def select_batches(folder: Path, manifest: Manifest, partition: int, limit: int) -> Iterator[tuple[int, StoredBatch]]:
    """Return the batches that follow a partition's snapshot, up to a position and to any time in the manifest."""
    content = manifest.partitions[partition]

    def read() -> Iterator[tuple[int, StoredBatch]]:
        records = frames.read_file(folder / file_names(partition)[1], content.snapshot_position, content.position)
        return read_batches(records, content.snapshot_position)

    if not content.position:
        return iter(())
    if manifest.until is not None and manifest.archive is not None:
        # The first segment counts whatever its times, because the other partitions' snapshots may depend on it.
        first_ends = dict(enumerate(manifest.archive.first_ends, manifest.first_partition))
        limit = min(limit, max(find_position(read(), manifest.until), first_ends.get(partition, 0)))
    return takewhile(lambda found: found[0] <= limit, read())


def replay_together(replays: Mapping[int, Replay], batches: Mapping[int, Iterator[tuple[int, StoredBatch]]]) -> None:
    """Apply the batches that follow each partition's snapshot, as far as their causes are among them.

    With several cells, the batches must end where `node.backup.cells.request_index` has found the cut.
    """
    states = {partition: replay.engine.state for partition, replay in replays.items()}
    upcoming = {partition: next(batches[partition], None) for partition in replays}
    has_advanced = True
    while has_advanced:
        has_advanced = False
        for partition, replay in replays.items():
            while (found := upcoming[partition]) is not None:
                position, batch = found
                if not _has_causes(batch, partition, states):
                    break
                replay.position = position
                replay.apply_batch(batch)
                replay.free_memory(len(msgspec.msgpack.encode(batch.events)))
                upcoming[partition] = next(batches[partition], None)
                has_advanced = True


def _has_causes(batch: StoredBatch, partition: int, states: Mapping[int, State]) -> bool:
    events: list[Event] = batch.events
    for event in events:
        match event:
            case RequestReceived() if event.sender in states:
                outbox = states[event.sender].outboxes.get(partition)
                if outbox is None or event.number > outbox.sent:
                    return False
            case RequestsDelivered() if event.receiver in states:
                if event.number > states[event.receiver].received.get(partition, 0):
                    return False
    return True
