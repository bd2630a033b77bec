"""The schedule on which a declined card is charged again."""

from datetime import UTC, datetime, timedelta

import pytest

from billing.pricing.retries import find_next_attempt


def on_day(number):
    return None if number is None else datetime(2028, 2, 25, tzinfo=UTC) + timedelta(days=number)


@pytest.mark.parametrize(
    ("failed", "requested", "expected"),
    [
        pytest.param([], None, 20, id="the first attempt is now"),
        pytest.param([0], None, 1, id="first retry"),
        pytest.param([0, 1], None, 3, id="second retry"),
        pytest.param([3, 0, 1], None, 7, id="third retry, with failures in any order"),
        pytest.param([0, 1, 3, 7], None, 14, id="last retry"),
        pytest.param([0, 1, 3, 7, 14], None, None, id="the schedule ends"),
        pytest.param([0, 8], None, 14, id="missed retries are dropped"),
        pytest.param([0, 0.1, 0.2, 0.3, 0.4], 0.4, 1, id="a member's attempts use up nothing"),
        pytest.param([0, 1, 3, 7, 14], 15, 20, id="a request causes an attempt now"),
        pytest.param([0, 1, 3, 7, 14, 16], 15, None, id="a request causes only one attempt"),
    ],
)
def test_the_next_attempt(failed, requested, expected):
    assert find_next_attempt(list(map(on_day, failed)), on_day(requested), now=on_day(20)) == on_day(expected)
