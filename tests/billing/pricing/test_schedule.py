"""Which changes to coming prices break a notice of 30 days."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from billing.pricing.changes import NO_PRICES
from billing.pricing.rating import Terms
from billing.pricing.schedule import PriceSchedule
from billing.pricing.timeline import NEVER

NOW = datetime(2027, 1, 1, tzinfo=UTC)
TRIAL = 999


def schedule(fees_by_day):
    starts = [NOW + timedelta(days=day) for day in fees_by_day]
    return PriceSchedule(
        [
            ("EUR", Terms(since, until, "", replace(NO_PRICES, monthly_fee=fee), until if fee == TRIAL else None))
            for since, until, fee in zip(starts, [*starts[1:], NEVER], fees_by_day.values(), strict=True)
        ]
    )


@pytest.mark.parametrize(
    ("promised", "planned", "is_broken"),
    [
        pytest.param({0: 5}, {0: 6}, True, id="at once"),
        pytest.param({0: 5}, {0: 5, 29: 6}, True, id="a day early"),
        pytest.param({0: 5}, {0: 5, 30: 6}, False, id="in time"),
        pytest.param({0: 5, 9: 7}, {0: 5, 8: 7}, True, id="brought forward"),
        pytest.param({0: 5, 9: 7}, {0: 5, 9: 8}, True, id="more than announced"),
        pytest.param({0: 5, 9: 7}, {0: 5, 9: 6}, False, id="less than announced"),
        pytest.param({0: 5}, {0: 4, 9: 5}, False, id="a short discount"),
        pytest.param({0: 5, 9: 1}, {0: 5}, False, id="a cancelled reduction"),
        pytest.param({0: TRIAL, 90: 5}, {0: TRIAL, 60: 5}, True, id="a shorter trial"),
        pytest.param({0: TRIAL, 9: 5}, {0: TRIAL, 9: 6}, True, id="dearer after a trial"),
        pytest.param({0: 5}, {0: TRIAL, 30: 6}, False, id="a trial as the notice"),
    ],
)
def test_notice(promised, planned, is_broken):
    until = NOW + timedelta(days=30)
    assert schedule(planned).breaks_notice(schedule(promised), now=NOW, notice_until=until) is is_broken
