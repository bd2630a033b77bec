"""The forms in which the REST API accepts a point in time."""

from datetime import UTC, datetime

import pytest

from tenants.api.times import parse_time
from tenants.errors import InvalidTime

MINUTE = datetime(2030, 3, 31, 14, 3, tzinfo=UTC)


@pytest.mark.parametrize(
    "text",
    [
        "2030-03-31T14:03Z",
        "2030-03-31T14:03:00Z",
        "2030-03-31t14:03:00.000z",
        "2030-03-31T16:03+02:00",
        "2030-03-31T16:03:00+0200",
        "2030-03-31T16:03+02",
        "2030-03-31T08:33-05:30",
        "2030-04-01T03:03+13:00",
        "2030-03-31T16:03 02:00",
        "2030-03-31T16:03:00 0200",
        "2030-03-31 16:03:00 +0200",
        "2030-03-31 16:03:00  0200",
        "2030-03-31 14:03 UTC",
        "20300331T140300Z",
        " 2030-03-31T14:03Z\n",
    ],
)
def test_accepted(text):
    assert parse_time(text, field="as_of").isoformat() == MINUTE.isoformat()


@pytest.mark.parametrize("fraction", [".123", ",123", ".123999999"])
def test_parts_of_a_millisecond_are_dropped(fraction):
    assert parse_time(f"2030-03-31T14:03:00{fraction}Z", field="as_of") == MINUTE.replace(microsecond=123_000)


@pytest.mark.parametrize("text", ["2030-03-31T14:03", "2030-03-31 14:03:20.5"])
def test_a_time_without_a_zone_is_refused_with_a_correction(text):
    with pytest.raises(InvalidTime, match=f"no time zone.* {text}Z"):
        parse_time(text, field="as_of")


@pytest.mark.parametrize(
    "value",
    [
        "",
        "yesterday",
        "2030-03-31",
        "2030-03-31Z",
        "2030-02-30T14:03Z",
        "2030-03-31T14:60Z",
        "2030-03-31T14:03+25:00",
        "2030-03-31T14:03+02:75",
        "2030-03-31T14:03 CET",
        "2030-03-31T14:03Z\0",
        "0001-01-01T00:00+02:00",
        "9999-12-31T23:59-02:00",
        1901196180,
        True,
        ["2030-03-31T14:03Z"],
    ],
)
def test_anything_else_is_refused_with_an_example(value):
    with pytest.raises(InvalidTime, match=r"not a valid time.*such as"):
        parse_time(value, field="as_of")
