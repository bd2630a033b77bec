"""The documented rules of timers. A scenario begins on Friday, 15 January 2027, at 08:00 UTC.

Pages: timer-events in components/modeler/bpmn.
"""

from datetime import datetime

import pytest
from tests.conformance.elements import (
    NEXT,
    WORK,
    assert_refused,
    assert_warned,
    attach,
    begin,
    handle,
    list_blocked,
    started_by,
)
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

NINE = "2027-01-15T09:00:00Z"


def assert_fires_at(scenario, job_type, *times):
    """Check that one more job exists at each of these times in UTC, and not a second earlier."""
    for count, time in enumerate(times):
        scenario.wait(datetime.fromisoformat(f"{time}Z").timestamp() - scenario.engine.state.now / 1000 - 1)
        assert scenario.jobs().count(job_type) == count
        scenario.wait(1)
        assert scenario.jobs().count(job_type) == count + 1


def remind(timer):
    return begin(WORK, attach("work", timer, interrupting=False))[0]


def test_each_timer_start_event_starts_its_own_instances():
    second = [b.start("b", b.timer(cycle="R/PT2H")), NEXT]
    scenario = Scenario(b.process(b.start("a", b.timer(date=NINE)), WORK, second))
    assert_fires_at(scenario, "work", "2027-01-15T09:00")
    assert_fires_at(scenario, "next", "2027-01-15T10:00", "2027-01-15T12:00")


def test_difference_a_timer_start_event_can_have_a_duration():
    scenario = Scenario(started_by(b.timer("PT1H")))
    assert_fires_at(scenario, "work", "2027-01-15T09:00")
    assert_warned(scenario, "has a duration")


def test_a_new_version_cancels_the_start_timers_of_the_old_one():
    scenario = Scenario(started_by(b.timer(date=NINE), "old"), started_by(b.timer(date=NINE), "new"))
    scenario.wait(3600)
    assert scenario.jobs() == ["new"]


def test_a_start_timers_expression_is_evaluated_at_deployment():
    scenario = Scenario(started_by(b.timer(date='=now() + duration("PT1H")')))
    assert_fires_at(scenario, "work", "2027-01-15T09:00")


def test_a_catch_event_cannot_have_a_cycle():
    assert_refused(b.start(), b.catch("wait", b.timer(cycle="R/PT1H")), reason="has a time cycle")


def test_an_interrupting_boundary_event_cannot_have_a_cycle():
    assert_refused(b.start(), WORK, attach("work", b.timer(cycle="R/PT1H")), reason="has a time cycle")


def test_a_timer_needs_a_date_a_duration_or_a_cycle():
    assert_refused(b.start(), b.catch("wait", b.timer()), reason="without a time")


@pytest.mark.parametrize("timer", [b.timer("PT1H"), b.timer(date=NINE)])
def test_an_interrupting_timer_terminates_its_activity(timer):
    scenario, _ = begin(WORK, attach("work", timer))
    assert_fires_at(scenario, "react", "2027-01-15T09:00")
    assert scenario.active() == ["react"]


@pytest.mark.parametrize("timer", [b.timer("PT1H"), b.timer(date=NINE)])
def test_a_date_or_duration_that_does_not_interrupt_fires_once(timer):
    scenario = remind(timer)
    scenario.wait(3600)
    scenario.wait(3600)
    assert scenario.active() == ["react", "work"]


@pytest.mark.parametrize("date", [NINE, "2027-01-15T11:00:00+02:00", "2027-01-15T10:00:00+01:00[Europe/Berlin]"])
def test_a_date_has_an_offset_and_may_have_a_zone(date):
    scenario, _ = begin(b.catch("wait", b.timer(date=date)), NEXT)
    assert_fires_at(scenario, "next", "2027-01-15T09:00")


def test_difference_a_date_without_an_offset_is_in_utc():
    scenario, _ = begin(WORK, handle(b.timer(date="2027-01-15T09:00:00")))
    assert_fires_at(scenario, "handle", "2027-01-15T09:00")
    assert_warned(scenario, "read as UTC")


@pytest.mark.parametrize("timer", [b.timer(f'="{NINE}"'), b.timer(date='="PT1H"')])
def test_difference_dates_and_durations_can_replace_each_other(timer):
    assert_fires_at(remind(timer), "react", "2027-01-15T09:00")


@pytest.mark.parametrize(
    ("duration", "time"),
    [
        ("PT20S", "2027-01-15T08:00:20"),
        ("P2W", "2027-01-29T08:00"),
        ("P1W2D", "2027-01-24T08:00"),
        ("P1M", "2027-02-15T08:00"),
        ("P2Y1M3DT4H5M6S", "2029-02-18T12:05:06"),
    ],
)
def test_a_duration_counts_in_calendar_units(duration, time):
    scenario, _ = begin(b.catch("wait", b.timer(duration)), NEXT)
    assert_fires_at(scenario, "next", time)


@pytest.mark.parametrize("duration", ["PT0S", "-PT1H", "PT-1H", '=duration("-P1D")'])
def test_a_duration_of_zero_or_less_fires_at_once(duration):
    scenario, _ = begin(b.catch("wait", b.timer(duration)), NEXT)
    scenario.wait(0)
    assert scenario.jobs() == ["next"]


@pytest.mark.parametrize(
    "timer",
    [
        b.timer("=span"),
        b.timer("=duration(span)"),
        b.timer("=date and time(due) - now()"),
        b.timer(date="=due"),
        b.timer(date="=date and time(due)"),
        b.timer(cycle='="R/" + span'),
        b.timer(cycle="=cycle(2, duration(span))"),
        b.timer(cycle="=cycle(duration(span))"),
    ],
)
def test_an_expression_gives_a_string_or_a_temporal_value(timer):
    scenario, _ = begin(WORK, attach("work", timer, interrupting=False), variables={"span": "PT1H", "due": NINE})
    assert_fires_at(scenario, "react", "2027-01-15T09:00")


@pytest.mark.parametrize("value", [None, 5, "soon"])
def test_an_expression_of_another_type_raises_an_incident(value):
    scenario, _ = begin(b.catch("wait", b.timer("=value")), variables={"value": value})
    assert list_blocked(scenario) == ["wait"]


def test_an_expression_is_evaluated_only_at_activation():
    scenario, key = begin(b.catch("wait", b.timer("=span")), NEXT, variables={"span": "PT1H"})
    scenario.set(key, span="PT1M")
    assert_fires_at(scenario, "next", "2027-01-15T09:00")


def test_a_cycle_ends_after_its_repetitions():
    scenario = remind(b.timer(cycle="R2/PT1H"))
    assert_fires_at(scenario, "react", "2027-01-15T09:00", "2027-01-15T10:00")
    scenario.wait(7200)
    assert scenario.jobs().count("react") == 2


def test_a_cycle_without_a_count_repeats_until_its_activity_ends():
    scenario = remind(b.timer(cycle="R/P1D"))
    assert_fires_at(scenario, "react", "2027-01-16T08:00", "2027-01-17T08:00", "2027-01-18T08:00")
    scenario.complete("work")
    scenario.wait(86_400)
    assert scenario.jobs().count("react") == 3


@pytest.mark.parametrize("start", [NINE, "2027-01-15T11:00:00+02:00[Europe/Berlin]"])
def test_a_cycle_first_fires_at_its_start_time(start):
    assert_fires_at(remind(b.timer(cycle=f"R2/{start}/P1D")), "react", "2027-01-15T09:00", "2027-01-16T09:00")


def test_a_cycle_can_be_a_cron_expression_in_utc():
    scenario = remind(b.timer(cycle="0 30 9-10 * * MON-FRI"))
    assert_fires_at(scenario, "react", "2027-01-15T09:30", "2027-01-15T10:30", "2027-01-18T09:30")
