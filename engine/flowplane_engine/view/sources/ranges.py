"""Ranges of offsets in Kafka's partitions."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, NamedTuple

from flowplane_engine.view.destinations.kafka.client import Partition

if TYPE_CHECKING:
    from collections.abc import Iterable


class Range(NamedTuple):
    """The offsets from `start` up to, but without, `end`."""

    partition: Partition
    start: int
    end: int


def subtract(ranges: Iterable[Range], removed: Iterable[Range]) -> list[Range]:
    """Return what is left of ranges, in order and without empty ones."""
    holes = defaultdict(list)
    for hole in sorted(removed):
        holes[hole.partition].append(hole)
    left = []
    for partition, start, end in ranges:
        offset = start
        for hole in holes[partition]:
            left.append(Range(partition, offset, min(hole.start, end)))
            offset = max(offset, hole.end)
        left.append(Range(partition, offset, end))
    return sorted(it for it in left if it.start < it.end)


def find_starts(ranges: Iterable[Range]) -> dict[Partition, int]:
    """Return the lowest offset in each partition."""
    return {it.partition: it.start for it in sorted(ranges, reverse=True)}
