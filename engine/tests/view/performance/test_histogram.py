"""A histogram against the sorted durations themselves."""

import math
import random
import zlib

import pytest
from flowplane_engine.view.history.sums.histogram import BOUNDS, Histogram


def test_both_ends_of_every_bucket_are_within_the_stated_error():
    for duration in (*BOUNDS, *(it + 1 for it in BOUNDS[:-1])):
        assert Histogram.of_durations([duration]).find_percentile(50) == pytest.approx(duration, rel=0.015)


def test_the_buckets_of_stored_histograms_stay_the_same():
    assert zlib.crc32(str(BOUNDS).encode()) == 1_542_488_485


@pytest.mark.parametrize("count", [2, 7, 5000])
def test_merged_parts_have_the_percentiles_and_shares_of_the_whole(count):
    chance = random.Random(count)
    durations = sorted(int(chance.lognormvariate(11, 3)) for _ in range(count))
    first, second = (Histogram.decode(Histogram.of_durations(durations[it::2]).encode()) for it in (0, 1))
    whole = first + second
    for percent in (1, 50, 95, 100):
        exact = durations[math.ceil(count * percent / 100) - 1]
        assert whole.find_percentile(percent) == pytest.approx(exact, rel=0.015)
    for limit in (1000, 90_000, 7 * 60_000, 48 * 3_600_000):
        assert whole.count_within(limit) == sum(it <= limit for it in durations)
    assert (whole - first).encode() == second.encode()
    assert (first - whole).count == 0
