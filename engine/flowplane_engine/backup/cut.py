"""Replays a backup's logs up to positions that fit together.

A backup holds all logs as of one moment, unless a deposed log server has reported an outdated end. One log may then
record a request that its sender's log lacks, which would take effect twice or never. Such a batch is left out, with all
that follows it.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

from flowplane_engine.core.events import RequestReceived, RequestsDelivered
from flowplane_engine.node.records import RecordReader

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from flowplane_engine.core.events import Event
    from flowplane_engine.core.state import State
    from flowplane_engine.node.records import StoredBatch
    from flowplane_engine.node.replay import Replay


def replay_together(replays: Mapping[int, Replay], records: Mapping[int, Iterable[bytes]]) -> None:
    """Apply the records that follow each partition's snapshot, as far as their causes are among them."""
    states = {partition: replay.engine.state for partition, replay in replays.items()}
    pending = {partition: _read_batches(records[partition], replay.position) for partition, replay in replays.items()}
    has_advanced = True
    while has_advanced:
        has_advanced = False
        for partition, batches in pending.items():
            while batches and _has_causes(batches[0][1], partition, states):
                replay = replays[partition]
                replay.position, batch = batches.popleft()
                replay.apply_batch(batch)
                has_advanced = True


def _read_batches(records: Iterable[bytes], after: int) -> deque[tuple[int, StoredBatch]]:
    reader = RecordReader()
    read = ((position, reader.read(record)) for position, record in enumerate(records, after + 1))
    return deque((position, batch) for position, batch in read if batch is not None)


def _has_causes(batch: StoredBatch, partition: int, states: Mapping[int, State]) -> bool:
    events: list[Event] = batch.events
    for event in events:
        match event:
            case RequestReceived() if event.number > states[event.sender].outboxes[partition].sent:
                return False
            case RequestsDelivered() if event.number > states[event.receiver].received[partition]:
                return False
    return True
