"""High-water marks find each instance once."""

from collections import Counter
from datetime import UTC, datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st

from billing.pricing.counts import HighWaterMarks, clamp, hour_of, start_of_hour

hours = st.integers(0, 1000)


@given(st.lists(hours, max_size=20), st.lists(st.tuples(st.integers(0, 20), hours), min_size=1, max_size=8))
def test_readings_in_any_order_find_each_instance_once(starts, readings):
    marks, found = HighWaterMarks(0, {}), 0
    for known, first_hour in readings:
        counts = Counter(starts[:known])
        found += marks.find_new(counts).total()
        marks = marks.raise_to(counts, first_hour=first_hour)
    assert found == max(len(starts[:known]) for known, _ in readings)


def test_past_hours_join_their_block_and_stay_there():
    counts = {0: 1, 239: 2, 240: 4, 299: 8, 300: 16}
    marks = HighWaterMarks(0, {}).raise_to(counts, first_hour=300)
    assert marks == HighWaterMarks(300, {0: 3, 240: 12, 300: 16})
    assert marks.raise_to(counts, first_hour=0) == marks


def test_a_forgotten_block_hides_nothing_in_another():
    assert HighWaterMarks(500, {0: 100, 240: 5}).find_new({250: 5, 260: 2}) == {240: 2}


def test_counts_outside_the_hours_move_to_the_nearer_end():
    assert clamp({9: 1, 10: 2, 11: 4, 12: 8, 13: 16}, 10, 12) == {10: 3, 11: 4, 12: 24}


def test_an_hour_includes_its_start_and_excludes_its_end():
    start = datetime(2028, 2, 29, 23, tzinfo=UTC)
    assert start_of_hour(hour_of(start)) == start
    assert hour_of(start - timedelta.resolution) == hour_of(start) - 1
