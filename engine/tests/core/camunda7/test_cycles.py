"""A cycle of Camunda 7 keeps its schedule, whenever it is armed and however late it fires."""

import pytest
from flowplane_engine.core.records.events import TimerStarted, WaitEnded
from flowplane_engine.core.tables.instances import Timer
from tests.core.camunda7.build import Camunda7, chain, external, model, node, tag
from tests.core.scenario import NOON

HOUR_MS = 3_600_000
# `NOON` is on 2027-01-15 at 08:00 in UTC.
DAILY = "R/2024-01-01T09:00:00Z/P1D"


def deploy(cycle):
    timer = tag("timerEventDefinition", tag("timeCycle", cycle))
    return Camunda7(model(chain(node("startEvent", "start", timer), external("run"))))


def list_hours_after_noon(scenario):
    return [(it.due - NOON) / HOUR_MS for it in scenario.engine.state.waits.values() if isinstance(it, Timer)]


@pytest.mark.parametrize("cycle", [DAILY, "R/2024-07-01T10:00:00+02:00[Europe/Berlin]/P1D"])
def test_a_start_in_the_past_is_not_due_at_once(cycle):
    assert list_hours_after_noon(deploy(cycle)) == [1]


@pytest.mark.parametrize(("cycle", "expected"), [(DAILY, [97]), ("R/P1D", [96]), ("R4/P1D", [96]), ("R3/P1D", [])])
def test_missed_times_fire_once_and_shift_nothing(cycle, expected):
    scenario = deploy(cycle)

    scenario.wait(75 * 3600)

    assert scenario.jobs() == ["run"]
    assert list_hours_after_noon(scenario) == expected


@pytest.mark.parametrize(
    ("cycle", "count"),
    [
        ("R2/PT1H", 2),
        ("R2/2027-01-15T08:30:00Z/PT1H", 3),
        ("R2/2027-01-15T06:30:00Z/PT1H", 1),
        ("R2/PT1H/2027-01-15T11:30:00Z", 3),
        ("R/PT1H/2027-01-15T11:30:00Z", 4),
    ],
)
def test_the_repetitions_are_the_intervals_after_the_start(cycle, count):
    scenario = deploy(cycle)

    for _ in range(5):
        scenario.wait(3600)

    assert len(scenario.jobs()) == count


def test_a_timer_that_an_earlier_release_has_armed_keeps_its_rule():
    scenario = deploy(DAILY)
    (timer,) = scenario.engine.state.waits.values()
    armed = [WaitEnded(timer.key), TimerStarted(timer.key + 1, timer.owner.key, timer.element.index, NOON, "P1D", 1)]
    scenario.engine.apply_all(armed)
    scenario.log += armed

    scenario.wait(75 * 3600)

    assert list_hours_after_noon(scenario) == [99]


def test_a_cycle_ends_with_the_calendar():
    scenario = deploy("R/2027-01-15T09:00:00Z/P7000Y")
    scenario.wait(3600)

    scenario.wait(7001 * 366 * 86400)

    assert scenario.jobs() == ["run", "run"]
    assert list_hours_after_noon(scenario) == []
