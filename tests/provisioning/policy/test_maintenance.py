"""When maintenance starts, also across daylight saving."""

from datetime import datetime
from uuid import UUID

import pytest

from billing.pricing.hours import parse_window
from provisioning.policy.maintenance import MIN_WINDOW, default_window, next_start, postponed_start


def at(text):
    return datetime.fromisoformat(f"2027-{text}Z")


def sundays(starts="02:00", ends="04:00", zone="Europe/Berlin"):
    return parse_window(["sun"], starts, ends, zone)


@pytest.mark.parametrize(
    ("window", "earliest", "expected"),
    [
        (sundays(), "01-01 12:00", "01-03 01:00"),
        (sundays(), "01-03 02:29", "01-03 02:29"),
        (sundays(), "01-03 02:30", "01-10 01:00"),
        (sundays(), "07-01 12:00", "07-04 00:00"),
        # The clocks skip 02:00 to 03:00 on 28 March, and repeat that hour on 31 October.
        (sundays(), "03-27 12:00", "03-28 01:00"),
        (sundays(), "03-28 01:30", "04-04 00:00"),
        (sundays(ends="03:00"), "03-21 12:00", "04-04 00:00"),
        (sundays(), "10-30 12:00", "10-31 00:00"),
        (sundays(), "10-31 02:15", "10-31 02:15"),
        (sundays("23:00", "22:00", "Pacific/Pago_Pago"), "01-05 08:00", "01-05 08:00"),
        (sundays(zone="Pacific/Kiritimati"), "01-01 12:00", "01-02 12:00"),
        (sundays(), "11-30 12:00", "12-01 00:00"),
        (sundays(), "12-02 12:00", "12-02 12:00"),
    ],
)
def test_maintenance_starts_early_in_a_window_or_at_the_deadline(window, earliest, expected):
    assert next_start(window, earliest=at(earliest), deadline=at("12-01 00:00")) == at(expected)


def test_postponing_never_passes_the_deadline():
    assert postponed_start(sundays(), planned=at("01-03 01:10"), deadline=at("01-10 01:00")) == at("01-10 01:00")
    assert postponed_start(sundays(), planned=at("01-03 01:10"), deadline=at("01-10 00:59")) is None


def test_default_windows_are_spread_over_the_night():
    windows = {default_window(UUID(int=number)) for number in range(100)}
    assert len(windows) == 8
    assert all(window.length >= MIN_WINDOW and window.ends.hour < 6 for window in windows)
