"""Periods are the calendar months of UTC."""

from datetime import UTC, date, datetime, timedelta
from fractions import Fraction
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st

from billing.pricing.periods import Period
from common.errors import InvalidRequest
from tests.billing.rows import NOVEMBER


@given(st.datetimes(datetime.fromisoformat("2000-01-01"), datetime.fromisoformat("2999-12-31"), timezones=st.just(UTC)))
def test_periods_follow_each_other_without_a_gap(moment):
    period = Period.at(moment)
    assert period.since <= moment < period.until
    assert Period.at(period.until - timedelta.resolution) == period
    assert Period.at(period.until) == period.next
    assert period.next.previous == period == Period.parse(str(period))


def test_a_local_time_belongs_to_its_month_in_utc():
    assert Period.at(datetime(2026, 12, 1, 0, 59, tzinfo=ZoneInfo("Europe/Berlin"))) == NOVEMBER
    assert Period.at(datetime(2026, 10, 31, 20, tzinfo=ZoneInfo("America/New_York"))) == NOVEMBER


@pytest.mark.parametrize(
    ("month", "length"), [("2027-02", 28), ("2028-02", 29), ("2100-02", 28), ("2026-11", 30), ("2026-12", 31)]
)
def test_a_month_has_its_own_length(month, length):
    period = Period.parse(month)
    assert period.days == [period.month.replace(day=day) for day in range(1, length + 1)]
    assert period.share_of(period.since, period.since + timedelta(seconds=1)) == Fraction(1, length * 86_400)


@pytest.mark.parametrize("text", ["2027-03", "2027-3", " 2027-03\n"])
def test_a_month_is_read_as_people_type_it(text):
    assert Period.parse(text) == Period(date(2027, 3, 1))


@pytest.mark.parametrize("text", ["", "2027", "27-03", "2027-00", "2027-13", "2027-03-01", "9999-12"])
def test_any_other_text_is_refused(text):
    with pytest.raises(InvalidRequest, match="such as 2026-11"):
        Period.parse(text)
