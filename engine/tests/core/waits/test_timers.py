"""Timers: durations, dates and cycles, also when nothing ran while they were due."""

from datetime import UTC, datetime, timedelta

import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from tests.core.scenario import NOON, Scenario
from tests.languages.bpmn.build import (
    boundary,
    catch,
    end,
    process,
    service_task,
    start,
    timer,
)


def pause(**time):
    return process(start(), catch("wait", timer(**time)), service_task("after"), end())


def reminder(cycle):
    reaction = [boundary("due", "pay", timer(cycle=cycle), interrupting=False), service_task("remind"), end("reminded")]
    return process(start(), service_task("pay"), end(), reaction)


def text(seconds):
    return (datetime.fromtimestamp(NOON / 1000, UTC) + timedelta(seconds=seconds)).isoformat()


@pytest.mark.parametrize("time", [{"duration": "PT1M"}, {"duration": "=pause"}, {"date": "=moment"}])
def test_a_token_waits_for_its_time(time):
    scenario = Scenario(pause(**time))
    scenario.start({"pause": "PT1M", "moment": text(60)})
    scenario.wait(59.999)
    assert not scenario.jobs()
    scenario.wait(0.001)
    assert scenario.jobs() == ["after"]


def test_a_date_in_the_past_is_due_at_once():
    scenario = Scenario(pause(date="=moment"))
    scenario.start({"moment": text(-60)})
    scenario.wait(0)
    assert scenario.jobs() == ["after"]


@pytest.mark.parametrize("value", [None, 5, "soon", "PT", [1]])
def test_anything_but_a_time_is_an_incident(value):
    scenario = Scenario(pause(duration="=pause"))
    key = scenario.start({"pause": value})
    (problem,) = scenario.problems()
    assert "'=pause'" in problem
    scenario.do(scenario.engine.set_variables, key, b'{"pause":"PT1S"}')
    scenario.resolve()
    scenario.wait(1)
    assert scenario.jobs() == ["after"]


def test_a_cycle_repeats_the_given_number_of_times():
    scenario = Scenario(reminder("R2/PT5S"))
    scenario.start()
    for count in (1, 2, 2):
        scenario.wait(5)
        assert scenario.jobs().count("remind") == count


def test_a_cycle_that_is_fired_early_skips_that_time_and_keeps_the_next():
    scenario = Scenario(reminder("R2/PT5S"))
    scenario.start()
    (key,) = (key for key, wait in scenario.engine.state.waits.items() if wait.due)
    scenario.do(scenario.engine.fire_timer, key)
    assert scenario.jobs().count("remind") == 1
    for count in (1, 2, 2):
        scenario.wait(5)
        assert scenario.jobs().count("remind") == count


def test_an_endless_cycle_ends_with_its_activity():
    scenario = Scenario(reminder("R/PT5S"))
    scenario.start()
    for _ in range(4):
        scenario.wait(5)
    scenario.complete("pay")
    scenario.wait(5)
    assert scenario.jobs() == ["remind"] * 4


def test_missed_repetitions_fire_once():
    scenario = Scenario(reminder("R/PT5S"))
    scenario.start()
    scenario.wait(3600)
    assert scenario.jobs() == ["pay", "remind"]
    scenario.wait(5)
    assert scenario.jobs() == ["pay", "remind", "remind"]


def test_a_cycle_can_begin_at_a_date():
    scenario = Scenario(reminder("=cycle"))
    scenario.start({"cycle": f"R2/{text(60)}/PT5S"})
    scenario.wait(59)
    assert scenario.jobs() == ["pay"]
    scenario.wait(1)
    scenario.wait(5)
    assert scenario.jobs() == ["pay", "remind", "remind"]


def test_a_timer_starts_instances_until_another_version_is_deployed():
    scenario = Scenario(process(start("start", timer(cycle="R/PT1H")), service_task("count"), end()))
    scenario.wait(3600)
    scenario.wait(3600)
    assert scenario.jobs() == ["count", "count"]
    scenario.do(scenario.engine.deploy, [("new.bpmn", process(start(), service_task("other"), end()))])
    scenario.wait(3600)
    assert scenario.jobs() == ["count", "count"]


def test_a_start_timer_cannot_read_variables():
    with pytest.raises(CommandRejected, match="=pause"):
        Scenario(process(start("start", timer("=pause")), end()))


def test_a_timer_that_interrupts_ends_its_activity():
    model = process(start(), service_task("pay"), end(), [boundary("late", "pay", timer("PT1M")), end("gave-up")])
    scenario = Scenario(model)
    key = scenario.start({"x": 1})
    scenario.wait(60)
    assert scenario.results == {key: {"x": 1}}
    assert not scenario.all_jobs()


def test_the_first_moment_of_1970_is_in_the_past_too():
    scenario = Scenario(pause(date="1970-01-01T00:00:00Z"))
    scenario.start()
    scenario.wait(0)
    assert scenario.jobs() == ["after"]


@pytest.mark.parametrize("model", [pause(duration="P1M2DT3H"), reminder("R/P1M2DT3H")], ids=["duration", "cycle"])
def test_a_timer_can_have_months_together_with_days(model):
    scenario = Scenario(model)
    scenario.start()
    assert scenario.engine.next_due() == NOON + ((31 + 2) * 24 + 3) * 3_600_000


@pytest.mark.parametrize(("cycle", "count"), [('=cycle(2, duration("PT5S"))', 2), ('=cycle(@"PT5S")', 3)])
def test_a_function_makes_a_cycle(cycle, count):
    scenario = Scenario(reminder(cycle))
    scenario.start()
    for _ in range(3):
        scenario.wait(5)
    assert scenario.jobs().count("remind") == count


def test_more_repetitions_than_the_log_can_count_are_an_incident():
    scenario = Scenario(reminder("=cycle"))
    scenario.start({"cycle": f"R{10**30}/PT1S"})
    assert "needs a cycle" in scenario.problems()[0]


def test_an_incident_names_the_variable_that_a_timer_lacks():
    scenario = Scenario(pause(date="=now() + delay"))
    scenario.start()
    assert "there is no variable 'delay'" in scenario.problems()[0]


def test_timers_deadlines_and_messages_keep_their_remaining_time_when_the_clock_moves_backwards():
    scenario = Scenario(reminder("R1/PT1M"))
    scenario.start()
    scenario.take("pay")
    scenario.publish("paid", ttl=60)

    scenario.do(scenario.engine.set_time, NOON - 86_400_000)

    scenario.wait(59)
    assert (scenario.jobs(), len(scenario.engine.state.messages)) == ([], 1)
    scenario.wait(1)
    assert (scenario.jobs(), len(scenario.engine.state.messages)) == (["pay", "remind"], 0)


def test_while_tokens_are_paused_deadlines_pass_and_messages_expire():
    scenario = Scenario(reminder("R1/PT1S"))
    scenario.start()
    scenario.take("pay")
    scenario.publish("paid", ttl=60)
    scenario.engine.set_time(NOON + 60_000)

    scenario.engine.take_over(room := MemoryLimits(max_growth=0))
    scenario.do(scenario.engine.process_due)

    assert (scenario.jobs(), len(scenario.engine.state.messages)) == (["pay"], 0)
    room.max_growth = None
    scenario.wait(0)
    assert scenario.jobs() == ["pay", "remind"]


# NOON is Friday, 15 January 2027, 08:00 UTC.
@pytest.mark.parametrize(
    ("cron", "times"),
    [
        ("0 0 9-17 * * MON-FRI", ["2027-01-15 09:00:00", "2027-01-15 10:00:00"]),
        ("*/20 * * * * ?", ["2027-01-15 08:00:20", "2027-01-15 08:00:40"]),
        (" 0 30 6 L * * ", ["2027-01-31 06:30:00", "2027-02-28 06:30:00"]),
        ("0 0 0 13 * fri", ["2027-08-13 00:00:00", "2028-10-13 00:00:00"]),
        ("0 0 0 ? * MON#1", ["2027-02-01 00:00:00", "2027-03-01 00:00:00"]),
        ("0 0 0 * * 7", ["2027-01-17 00:00:00", "2027-01-24 00:00:00"]),
        ("0 0 9-09 * * SUN-SUN", ["2027-01-17 09:00:00", "2027-01-24 09:00:00"]),
        ("@daily", ["2027-01-16 00:00:00", "2027-01-17 00:00:00"]),
    ],
)
def test_a_cron_timer_starts_instances_at_its_times(cron, times):
    scenario = Scenario(process(start("start", timer(cycle=cron)), service_task("report"), end()))

    for count, time in enumerate(times):
        due = datetime.fromisoformat(f"{time}Z").timestamp()
        scenario.wait(due - scenario.engine.state.now / 1000 - 1)
        assert len(scenario.jobs()) == count
        scenario.wait(1)
        assert len(scenario.jobs()) == count + 1
    assert scenario.engine.state.format == 3


def test_a_cron_timer_from_a_variable_raises_the_format_and_fires_once_for_missed_times():
    scenario = Scenario(reminder("=when"))
    assert scenario.engine.state.format == 1
    scenario.start({"when": "0 * * * * *"})

    scenario.wait(3600)

    assert (scenario.jobs(), scenario.engine.state.format) == (["pay", "remind"], 3)


@pytest.mark.parametrize("cron", ["0 0 0 30 2 *", "61 * * * * *", "R * * * * *", "@often", "* * * * * * 2030", "a b"])
def test_a_cron_expression_that_gives_no_time_is_refused_or_an_incident(cron):
    with pytest.raises(CommandRejected, match="never matches, or is no supported cron"):
        Scenario(reminder(cron))
    scenario = Scenario(reminder("=when"))

    scenario.start({"when": cron})

    assert "needs a cycle" in scenario.problems()[0]


@pytest.mark.parametrize(
    ("cycle", "times"),
    [
        ("R/2027-03-27T10:00:00+01:00[Europe/Berlin]/P1D", ["03-27 09:00", "03-28 08:00", "03-29 08:00"]),
        ("R/2027-03-27T02:30:00@Europe/Berlin/P1D", ["03-27 01:30", "03-28 01:30", "03-29 00:30"]),
        ("R/2027-10-31T02:30:00+02:00[Europe/Berlin]/PT1H", ["10-31 00:30", "10-31 01:30", "10-31 02:30"]),
        ("R3/2027-01-31T10:00:00+01:00[Europe/Berlin]/P1M", ["01-31 09:00", "02-28 09:00", "03-31 08:00"]),
        ("R/2001-07-01T10:00:00+02:00[Europe/Paris]/P1D", ["01-15 08:00", "01-15 09:00", "01-16 09:00"]),
        ("R/2027-03-27T10:00:00[Europe/Berlin]/P1D", ["03-27 09:00", "03-28 08:00"]),
        ("R/PT30s", ["01-15 08:00:30", "01-15 08:01"]),
        ("R-1/2027-02-01t10:00+0100/PT0,5H", ["02-01 09:00", "02-01 09:30"]),
        ("0 0 9 ? * 5L", ["01-29 09:00", "02-26 09:00"]),
        ("0 0 9 ? * SUNL,MON#1", ["01-31 09:00", "02-01 09:00"]),
        ("0 0 0,9 LW * *", ["01-29 00:00", "01-29 09:00", "02-26 00:00"]),
        ("0 0 9 1,L-3 2 ?", ["02-01 09:00", "02-25 09:00"]),
    ],
)
def test_zones_and_further_spellings_keep_their_times_across_snapshots(cycle, times):
    scenario = Scenario(process(start("start", timer(cycle=cycle)), service_task("report")))

    for time in times:
        scenario.restore_from_snapshot()
        due = datetime.fromisoformat(f"2027-{time}Z").timestamp()
        assert scenario.engine.next_due() == due * 1000
        scenario.wait(due - scenario.engine.state.now / 1000)
    assert (len(scenario.jobs()), scenario.engine.state.format) == (len(times), 5)


def test_a_computed_cycle_with_a_zone_waits_for_the_upgrade_of_all_nodes():
    scenario = Scenario(reminder("=when"))
    scenario.engine.take_over(MemoryLimits(), host := StaticHost(common_format=4))
    scenario.start({"when": "R/2030-01-01T10:00:00+01:00[Europe/Berlin]/P1D"})
    assert "needs release 1.7.0" in scenario.problems()[0]
    host.common_format = 5
    scenario.resolve()
    assert (scenario.problems(), scenario.engine.state.format) == ([], 5)
