"""Dates, times, durations and time zones."""

import re

import pytest
from flowplane_engine.languages.feel import decode_json, due_time, encode_json, parse_temporal
from tests.languages.feel.evaluation import NOW_MS, evaluate, failure_of, written

DAY_MS = 86_400_000


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("now()", '@"2024-02-29T12:00:00Z"'),
        ("today()", '@"2024-02-29"'),
        ("date(ordered)", '@"2024-01-31"'),
        ("date(2024, 2, 29)", '@"2024-02-29"'),
        ("date(now())", '@"2024-02-29"'),
        ('time("10:15:30.5+02:00")', '@"10:15:30.5+02:00"'),
        ('time(10, 15, 0, @"PT2H")', '@"10:15:00+02:00"'),
        ('date and time("2024-02-29T10:00:00@Europe/Berlin")', '@"2024-02-29T10:00:00@Europe/Berlin"'),
        ('date and time(date(ordered), time("10:00:00"))', '@"2024-01-31T10:00:00"'),
        ('date and time(now(), "Asia/Tokyo")', '@"2024-02-29T21:00:00@Asia/Tokyo"'),
        ('duration("P1DT2H")', '@"P1DT2H"'),
        ('duration("PT36H")', '@"P1DT12H"'),
        ('years and months duration(date("2022-12-15"), date("2024-02-14"))', '@"P1Y1M"'),
        ("date(coupon)", "null"),
    ],
)
def test_constructors(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ('date(ordered) + duration("P1M")', '@"2024-02-29"'),
        ('@"P1M" + @"2023-12-31"', '@"2024-01-31"'),
        ('@"2024-03-31" - @"P1M"', '@"2024-02-29"'),
        ("today() - date(ordered)", '@"P29D"'),
        ('today() - date(ordered) > duration("P14D")', "true"),
        ('@"2024-01-01T23:30:00" + @"PT1H"', '@"2024-01-02T00:30:00"'),
        ('@"23:30:00" + @"PT1H"', '@"00:30:00"'),
        ('@"P1D" * 1.5', '@"P1DT12H"'),
        ('@"P1Y" / @"P3M"', "4"),
        ('@"P1D" / 2', '@"PT12H"'),
        ('-@"P1Y2M"', '@"-P1Y2M"'),
        ('@"12000-01-01" - @"P1D"', '@"11999-12-31"'),
    ],
)
def test_arithmetic(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        # In the night to 2024-03-31, clocks in Berlin went from 2 to 3.
        ('@"2024-03-30T12:00:00@Europe/Berlin" + @"P1D"', '@"2024-03-31T13:00:00@Europe/Berlin"'),
        ('@"2024-03-31T12:00:00@Europe/Berlin" - @"2024-03-30T12:00:00@Europe/Berlin"', '@"PT23H"'),
        ('@"2024-07-01T12:00:00@Europe/Berlin" = @"2024-07-01T10:00:00Z"', "true"),
        ('@"2024-07-01T12:00:00@Europe/Berlin".time offset', '@"PT2H"'),
        ('@"2024-07-01T12:00:00@Europe/Berlin".timezone', '"Europe/Berlin"'),
        ('@"2024-07-01T12:00:00+02:00[Europe/Berlin]".timezone', '"Europe/Berlin"'),
        ('now() > @"2024-02-29T12:59:00+01:00"', "true"),
    ],
)
def test_time_zones(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ('@"10:00:00.0014" = @"10:00:00.0017"', "true"),
        ('@"10:00:00.0014" < @"10:00:00.0017"', "false"),
        ('@"10:00:00.001" = @"10:00:00.002"', "false"),
        ('string(@"10:00:00.0014")', '"10:00:00.0014"'),
    ],
)
def test_times_are_compared_to_the_millisecond(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("[today().year, today().month, today().day, today().weekday]", "[2024, 2, 29, 4]"),
        ('[@"10:15:30.5".hour, @"10:15:30.5".minute, @"10:15:30.5".second]', "[10, 15, 30.5]"),
        ('[@"P1DT2H3M4S".days, @"P1DT2H3M4S".hours, @"P1DT2H3M4S".seconds]', "[1, 2, 4]"),
        ('[@"P14M".years, @"P14M".months]', "[1, 2]"),
        ("day of week(today())", '"Thursday"'),
        ("day of year(today())", "60"),
        ("week of year(today())", "9"),
        ("month of year(today())", '"February"'),
        ('last day of month(@"2023-02-01")', '@"2023-02-28"'),
    ],
)
def test_parts(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ('date("31.12.2024")', "date(): '31.12.2024' is not a date, time or duration"),
        ('date("10:00:00")', "date(): the text is not a date"),
        ('time("25:00:00")', "time(): '25:00:00' is not a date, time or duration: there is no such time of day"),
        ('now() > @"2024-02-29T10:00:00"', "a time with a zone cannot be compared to one without"),
        ("today() > ordered", "> does not work for date and string"),
        ("today() + 1", "+ does not work for date and number"),
        ('@"P1D" + @"P1M"', "+ does not work for days and time duration and years and months duration"),
        ('date and time(now(), "Mars")', "date and time(): there is no time zone 'Mars'"),
    ],
)
def test_failures(text, reason):
    assert failure_of(text) == f"'={text}': {reason}"


@pytest.mark.parametrize(
    ("timer", "due_ms"),
    [
        ("PT1.5S", NOW_MS + 1500),
        ("P1M", NOW_MS + 29 * DAY_MS),
        ("2024-02-29T13:00:00+01:00", NOW_MS),
        ("2024-03-01", NOW_MS + DAY_MS // 2),
    ],
)
def test_when_a_timer_is_due(timer, due_ms):
    assert due_time(timer, NOW_MS) == due_time(parse_temporal(timer), NOW_MS) == due_ms


@pytest.mark.parametrize("timer", ["soon", "10:00:00", 5, None, "P9999Y", f"P{'9' * 28}Y", "2024-02-30"])
def test_invalid_timer_values_are_rejected(timer):
    with pytest.raises(ValueError, match=r"not a date|neither|beyond the year 9999"):
        due_time(timer, NOW_MS)


def test_a_date_becomes_text_in_json():
    assert decode_json(encode_json(evaluate("{due: today(), rate: 0.10}"))) == {
        "due": "2024-02-29",
        "rate": evaluate("0.10"),
    }


def test_a_day_that_does_not_exist():
    # Python words the reason, and differently from 3.14 on.
    assert re.search(r"date\(\): day .*range.* for month", failure_of("date(2023, 2, 29)"))
