"""A timer's cycle is refused, or else each of its due times is later than the one before."""

from contextlib import suppress

from flowplane_engine.languages.bpmn import times
from tests.core.scenario import NOON

TIMERS = [
    "0 0 9 * * MON-FRI", "*/5 1,2 3-7/2 ? JAN-JUN *", "0 0 0 L * *", "0 0 0 L-3,15W * ?", "0 0 0 LW * *", "@daily",
    "0 0 0 ? * 5L,2#3", "0 0 0 29 2 *", "0 0 6 ? * 2/2 2030-2040/2", "R3/PT10S", "R/P1Y2M3W4DT5H6M7.5S",
    "R/2024-01-31T06:00:00Z/P1M", "R5/2030-03-30T02:30:00+01:00[Europe/Berlin]/P1D", "R/2024-01-01T00:00+0130/PT1H",
    "R/2024-01-01T10:00:00@America/New_York/P1W", "R-1/PT1.5H-3M",
]  # fmt: skip
WORDS = [*"*?/-,#LWPTZ@ .+0179", "31", "60", "SUN", "DEC", "2199", "[UTC]", "0.0001"]


def list_seeds():
    return [text.encode() for text in TIMERS]


def mutate(data, mutator):
    return mutator.change_text(data.decode(errors="ignore"), WORDS).encode()


def read(data):
    text = data.decode(errors="ignore")
    for is_camunda7 in (False, True):
        try:
            due, interval, _ = times.read_cycle(text, NOON, is_camunda7=is_camunda7)
        except ValueError, OverflowError:
            continue
        times.describe_ignored_zone(text)
        times.is_recent_timer(text)
        assert due >= NOON
        # A cycle may end with its last year, or with the calendar.
        with suppress(ValueError, OverflowError):
            assert times.next_due(interval, due, due) > due
