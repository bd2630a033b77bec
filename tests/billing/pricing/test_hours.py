"""Weekly hours, in a time zone."""

from datetime import datetime, time

import pytest

from billing.pricing.hours import WEEKDAYS, parse_hours, parse_time_of_day
from common.errors import InvalidRequest


def at(text):
    return datetime.fromisoformat(f"2026-{text}Z")


@pytest.mark.parametrize(
    ("days", "starts", "ends", "now", "since", "until"),
    [
        pytest.param(WEEKDAYS[:5], "8", "19", "11-03 12:00", "11-03 18:00", "11-04 07:00", id="the next night"),
        pytest.param(WEEKDAYS[:5], "8", "19", "11-04 07:00", "11-04 18:00", "11-05 07:00", id="the end is excluded"),
        pytest.param(WEEKDAYS[:5], "8", "19", "03-29 12:00", "03-27 18:00", "03-30 06:00", id="summer time begins"),
        pytest.param(WEEKDAYS[:5], "8", "19", "10-25 12:00", "10-23 17:00", "10-26 07:00", id="summer time ends"),
        pytest.param(["Fri"], "22", "6", "11-07 02:00", "11-07 05:00", "11-13 21:00", id="overnight"),
        pytest.param(WEEKDAYS[:5], "0", "24", "11-03 12:00", "11-06 23:00", "11-08 23:00", id="whole days"),
        pytest.param(WEEKDAYS, "2:30", "9", "03-29 00:00", "03-28 08:00", "03-29 01:30", id="a skipped time"),
        pytest.param(WEEKDAYS, "2:30", "9", "10-25 00:00", "10-24 07:00", "10-25 00:30", id="a repeated time"),
        pytest.param(["sun"], "2:30", "3", "03-23 00:00", "03-22 02:00", "04-05 00:30", id="all of it skipped"),
    ],
)
def test_pauses_follow_the_local_clock(days, starts, ends, now, since, until):
    assert parse_hours(days, starts, ends, " europe/berlin ").find_pause(at(now)) == (at(since), at(until))


@pytest.mark.parametrize("text", ["19:30", " 19.30 ", "1930", "7:30 PM", "7:30p.m.", "19h30", "19:30:00"])
def test_a_time_is_read_as_people_type_it(text):
    assert parse_time_of_day(text, field="ends") == time(19, 30)


@pytest.mark.parametrize(
    ("arguments", "field"),
    [
        (([], "8", "19", "UTC"), "weekdays"),
        ((["someday"], "8", "19", "UTC"), "weekdays"),
        ((["mon"], "24:01", "19", "UTC"), "starts"),
        ((["mon"], "8", "13pm", "UTC"), "ends"),
        ((["mon"], "8", "19", "Berlin/../x"), "time_zone"),
        ((WEEKDAYS, "8", "8", "UTC"), "ends"),
    ],
)
def test_bad_hours_name_their_field(arguments, field):
    with pytest.raises(InvalidRequest) as caught:
        parse_hours(*arguments)
    assert caught.value.details["field"] == field
