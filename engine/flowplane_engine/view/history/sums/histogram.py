"""A histogram of durations in ms, whose percentiles are within 1.5 % of the exact ones."""

from __future__ import annotations

import struct
import zlib
from bisect import bisect_left, bisect_right
from collections import Counter
from functools import cached_property
from itertools import accumulate
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import DAY, HOUR, MINUTE, SECOND

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

_COUNTER_BYTES: Final = 8


def _list_bounds() -> list[int]:
    """Buckets also end at the round times that people choose as targets, so that the share within one is exact."""
    longest = 36_500 * DAY
    round_times = sorted({longest, *(count * unit for unit in (SECOND, MINUTE, HOUR, DAY) for count in range(1, 121))})
    bounds = [0]
    while (lowest := bounds[-1] + 1) <= longest:
        widest = lowest + 2 * (lowest * 15 // 1000)
        bounds.append(min(widest, round_times[bisect_left(round_times, lowest)]))
    return bounds


# The longest duration of each bucket. Stored histograms depend on these, so they must never change.
BOUNDS: Final = _list_bounds()
_LAST_BUCKET: Final = len(BOUNDS) - 1


def find_bucket(duration: int) -> int:
    """Return the number of a duration's bucket."""
    return bisect_left(BOUNDS, duration, 0, _LAST_BUCKET)


def find_shortest(bucket: int) -> int:
    """Return the shortest duration in a bucket."""
    return BOUNDS[bucket - 1] + 1 if bucket else 0


class Histogram:
    """All counters lie side by side in one integer, so a merge is one addition, however full the buckets are."""

    def __init__(self, counters: int = 0) -> None:
        self._counters = counters

    @classmethod
    def of_durations(cls, durations: Iterable[int]) -> Histogram:
        """Return the histogram of these durations."""
        ordered = sorted(durations)
        counts = Counter[int]()
        start = 0
        while start < len(ordered):
            bucket = find_bucket(ordered[start])
            end = bisect_right(ordered, BOUNDS[bucket], start + 1)
            counts[bucket] += end - start
            start = end
        return cls.of_buckets(counts)

    @classmethod
    def of_buckets(cls, counts: Mapping[int, int]) -> Histogram:
        """Return the histogram with these counts, by the numbers of their buckets."""
        content = bytearray(_COUNTER_BYTES * (max(counts, default=0) + 1))
        for bucket, count in counts.items():
            struct.pack_into("<Q", content, _COUNTER_BYTES * bucket, count)
        return cls(int.from_bytes(content, "little"))

    @classmethod
    def decode(cls, content: bytes) -> Histogram:
        """Read what `encode` has written."""
        return cls(int.from_bytes(zlib.decompress(content), "little"))

    def encode(self) -> bytes:
        """Return it for a row or a message."""
        return zlib.compress(self._to_bytes(), 1)

    def __add__(self, other: Histogram) -> Histogram:
        return Histogram(self._counters + other._counters)

    def __sub__(self, part: Histogram) -> Histogram:
        counts = Counter(dict(enumerate(self._list_counts())))
        return Histogram.of_buckets(counts - Counter(dict(enumerate(part._list_counts()))))

    @property
    def count(self) -> int:
        """How many durations it has."""
        return self._running_totals[-1]

    def count_within(self, limit: int) -> int:
        """Return how many durations are certain to be at most this long. That is exact for a limit in `BOUNDS`."""
        return self._running_totals[: bisect_right(BOUNDS, limit)][-1]

    def find_percentile(self, percent: int) -> int | None:
        """Return the shortest duration that this share of all does not exceed, or None if there are none."""
        return self.find_nth(-(-self.count * percent // 100))

    def find_nth(self, rank: int) -> int | None:
        """Return the duration with this rank, where 1 is the shortest, or None if there is none."""
        if not 1 <= rank <= self.count:
            return None
        bucket = bisect_left(self._running_totals, rank)
        return (find_shortest(bucket) + BOUNDS[bucket] + 1) // 2

    @cached_property
    def _running_totals(self) -> list[int]:
        return list(accumulate(self._list_counts()))

    def _list_counts(self) -> tuple[int, ...]:
        content = self._to_bytes()
        return struct.unpack(f"<{len(content) // _COUNTER_BYTES}Q", content)

    def _to_bytes(self) -> bytes:
        buckets = self._counters.bit_length() // (8 * _COUNTER_BYTES) + 1
        return self._counters.to_bytes(buckets * _COUNTER_BYTES, "little")
