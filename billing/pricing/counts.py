"""Finds the new instances in an engine's counts, however often and in whatever order those are read."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime

# Instances by hour since 1970.
Counts = Mapping[int, int]

_HOUR_SECONDS = 3600
# An engine keeps 10,000 hours and then forgets the oldest. One sum for all past hours would shrink with that, and hide
# what an engine with a slow clock adds to them. A mark for each hour would outweigh all other usage.
_BLOCK_HOURS = 240


@dataclass(frozen=True, slots=True)
class Reading:
    """What a node has counted on one timeline.

    Attributes:
        inherited: the part of `counts` that came with a backup. None if the node does not know it.
        is_partial: it lacks a cell of the cluster, so the true counts may be higher.
    """

    timeline: int
    counts: Counts
    inherited: Counts | None
    is_partial: bool = False


@dataclass(frozen=True, slots=True)
class HighWaterMarks:
    """The highest counts so far: by hour from `first_hour` on, and before it by the first hour of each block."""

    first_hour: int
    counts: Counts

    def find_new(self, counts: Counts) -> Counter[int]:
        """Return by how much these counts exceed the marks."""
        return _group(counts, self.first_hour) - _group(self.counts, self.first_hour)

    def raise_to(self, counts: Counts, *, first_hour: int) -> HighWaterMarks:
        """Return the marks after these counts. Hours that are in a block stay there."""
        highest = _group(counts, self.first_hour) | _group(self.counts, self.first_hour)
        first_hour = max(first_hour, self.first_hour)
        return HighWaterMarks(first_hour, _group(highest, first_hour))


def _group(counts: Counts, first_hour: int) -> Counter[int]:
    grouped: Counter[int] = Counter()
    for hour, count in counts.items():
        grouped[hour if hour >= first_hour else hour - hour % _BLOCK_HOURS] += count
    return grouped


def clamp(counts: Counts, first_hour: int, last_hour: int) -> Counter[int]:
    """Move counts outside these hours to the nearer of the two."""
    clamped: Counter[int] = Counter()
    for hour, count in counts.items():
        clamped[min(max(hour, first_hour), last_hour)] += count
    return clamped


def hour_of(moment: datetime) -> int:
    """Return the hour since 1970 that contains the moment."""
    return int(moment.timestamp()) // _HOUR_SECONDS


def start_of_hour(hour: int) -> datetime:
    """Return the first moment of an hour since 1970."""
    return datetime.fromtimestamp(hour * _HOUR_SECONDS, UTC)
