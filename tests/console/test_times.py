"""The times that people type."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from console.times import UnreadableTime, format_time, format_time_input, parse_time, zone_named

NOW = datetime(2027, 1, 2, 9, 30, 41, 500_000, tzinfo=UTC)


@pytest.mark.parametrize(
    "text",
    [
        "2026-12-26 14:03",
        "  2026-12-26   14:03:00 utc ",
        "2026-12-26T14:03",
        "2026-12-26T14:03:00.000000Z",
        "2026-12-26T15:03:00+01:00",
        "2026-12-26 09:03 -0500",
        "2026-12-26 09:03 UTC\N{MINUS SIGN}5",
        "2026-12-26 19:33 GMT+5:30",
        "2026-12-26 15:03 europe/berlin",
        "2026-12-26 9:03 (America/New York)",
        "2026/12/26 14:03",
        *("12/26/2026 2:03 PM", "26/12/2026 14:03", "12/26/26, 2:03\u202fPM", "26-12-2026 14:03", "26.12.26 14:03"),
        "26.12.2026 14:03",
        "26.12. 14:03",
        "26 Dec 2026 14:03 UTC",
        "26 December 2026, 14:03 UTC",
        "Sat, 26 Dec 2026 14:03:00 GMT",
        "December 26th, 2026 at 2:03\N{NARROW NO-BREAK SPACE}PM",
        "Dec 26 2:03 p.m.",
        "26 Dec 14:03",
    ],
)
def test_one_time_can_be_written_in_many_ways(text: str) -> None:
    assert parse_time(text, NOW) == datetime(2026, 12, 26, 14, 3, tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("9:15", "2027-01-02 09:15"),
        ("14:03", "2027-01-01 14:03"),
        ("10:15 +01:00", "2027-01-02 09:15"),
        ("12 am", "2027-01-02 00:00"),
        ("12pm", "2027-01-01 12:00"),
        ("today 14:03", "2027-01-02 14:03"),
        ("Yesterday at 8:00", "2027-01-01 08:00"),
        ("8:00 yesterday", "2027-01-01 08:00"),
        ("yesterday 8:00 Pacific/Honolulu", "2026-12-31 18:00"),
        ("3 Jan 8:00", "2027-01-03 08:00"),
        ("now", "2027-01-02 09:30:41"),
        ("10 minutes ago", "2027-01-02 09:20"),
        ("an hour ago", "2027-01-02 08:30"),
        ("1h30m ago", "2027-01-02 08:00"),
        ("2 days and 5 min ago", "2026-12-31 09:25"),
        ("30 s ago", "2027-01-02 09:30:11"),
        ("2026-12-26 14:03:07,123999", "2026-12-26 14:03:07.123"),
        ("2026-12-26 14:03:07.123999", "2026-12-26 14:03:07.123"),
    ],
)
def test_a_partial_time_is_completed_from_now(text: str, expected: str) -> None:
    assert format_time_input(parse_time(text, NOW)) == expected


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        *(
            (text, "such as 2027-01-02 09:30.")
            for text in (
                "",
                "ago",
                "soon",
                "2026-12-26",
                "yesterday",
                "2026-02-30 14:03",
                "2026-12-26 25:03",
                "0001-01-01 00:00 +01:00",
                "9999-12-31 23:59",
                "2 months ago",
                "99999999999999 days ago",
                "\0 14:03",
            )
        ),
        ("03/04/2026 14:03", "could be 4 Mar 2026 or 3 Apr 2026"),
        ("26/12/25 14:03", "could be 26 Dec 2025 or 25 Dec 2026"),
        ("2026-12-26 14:03 CST", "add an offset or a zone’s full name"),
        ("2026-12-26 14:03 Etc/GMT+1", "add an offset or a zone’s full name"),
        ("2026-12-26 14:03 +25:00", "add an offset or a zone’s full name"),
        ("2026-10-25 02:30 Europe/Berlin", "The clocks in Europe/Berlin were changed"),
        ("2026-03-29 02:30 Europe/Berlin", "The clocks in Europe/Berlin were changed"),
    ],
)
def test_an_unclear_time_is_never_guessed(text: str, advice: str) -> None:
    with pytest.raises(UnreadableTime, match=advice):
        parse_time(text, NOW)


@pytest.mark.parametrize(("second", "shown"), [(0, "2 Jan 2027 09:30 UTC"), (7, "2 Jan 2027 09:30:07 UTC")])
def test_a_shown_time_can_be_typed_again(second: int, shown: str) -> None:
    moment = NOW.replace(second=second, microsecond=0)
    assert format_time(moment) == shown
    assert parse_time(shown, NOW) == parse_time(format_time_input(moment), NOW) == moment


@pytest.mark.parametrize(
    ("name", "shown"),
    [
        ("Europe/Berlin", "25 Oct 2026 02:30 UTC+1"),  # the second 02:30 of that night
        ("America/St_Johns", "24 Oct 2026 23:00 UTC-2:30"),
        ("Europe/London", "25 Oct 2026 01:30 UTC"),
        ("../../etc/passwd", "25 Oct 2026 01:30 UTC"),
        ("", "25 Oct 2026 01:30 UTC"),
    ],
)
def test_a_time_in_the_readers_zone_can_be_typed_again(name: str, shown: str) -> None:
    moment, zone = datetime(2026, 10, 25, 1, 30, tzinfo=UTC), zone_named(name)
    assert format_time(moment, zone) == shown
    assert parse_time(shown, moment, zone) == parse_time(format_time_input(moment, zone), moment, zone) == moment
