"""Camunda 7 models count in the cluster's time zone, and a change of it runs no occurrence twice.

In 2027, Berlin's clocks go from 2:00 to 3:00 on 28 March, and from 3:00 back to 2:00 on 31 October.
"""

from datetime import UTC, datetime

import pytest
from flowplane_engine.core.commands.timer_moves import TimerMove
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.records.events import TimerRepeated
from flowplane_engine.core.records.requests import Controls
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.state.formats import INBOX_FORMAT, OUTAGES_FORMAT
from flowplane_engine.core.tables.instances import Timer
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.feel import days
from tests.core.camunda7.build import Camunda7, chain, external, line, model, node, tag
from tests.languages.bpmn import build as camunda8

BERLIN = "Europe/Berlin"
NEW_YORK = "America/New_York"
DAILY = "0 0 9 * * ?"


def at(text):
    """Return the time of a day of 2027 in UTC, as in "01-15T09:00"."""
    return int(datetime.fromisoformat(f"2027-{text}Z").timestamp()) * 1000


def write(time):
    return f"{datetime.fromtimestamp(time // 1000, UTC):%m-%dT%H:%M}"


def timer(text):
    kind = "timeDuration" if text[0] == "P" else "timeDate" if text[:2] == "20" else "timeCycle"
    return tag("timerEventDefinition", tag(kind, text))


def starting(text):
    return model(chain(node("startEvent", "start", timer(text)), external("run")))


def reminding(text):
    late = node("boundaryEvent", "late", timer(text), attachedToRef="review", cancelActivity="false")
    return line(node("userTask", "review"), beside=chain(late, external("run")))


def begin(build, text, zone, now="01-15T06:00"):
    scenario = Camunda7(line(process_id="other"), now=at(now))
    choose(scenario, zone)
    scenario.deployed = scenario.deploy(build(text))
    if build is reminding:
        scenario.start()
    return scenario


def choose(scenario, zone, **options):
    return scenario.do(scenario.engine.set_time_zone, zone, **options)


def list_timers(scenario):
    return [wait for wait in scenario.engine.state.waits.values() if isinstance(wait, Timer)]


def fire(scenario, count):
    """Let the only timer fire, and return when it has done so."""
    times = []
    while len(times) < count and list_timers(scenario):
        (waiting,) = list_timers(scenario)
        before = len(scenario.jobs())
        scenario.wait((waiting.due - scenario.engine.state.now) / 1000)
        assert len(scenario.jobs()) == before + 1
        times.append(write(scenario.engine.state.now))
    return " ".join(times)


@pytest.mark.parametrize(
    ("text", "now", "expected"),
    [
        (DAILY, "03-27T00:00", "03-27T08:00 03-28T07:00 03-29T07:00"),
        (DAILY, "10-30T00:00", "10-30T07:00 10-31T08:00 11-01T08:00"),
        ("0 30 2 * * ?", "03-27T00:00", "03-27T01:30 03-29T00:30 03-30T00:30"),
        ("0 30 2 * * ?", "10-30T00:00", "10-30T00:30 10-31T00:30 11-01T01:30"),
        ("0 0,30 2 * * ?", "10-30T23:00", "10-31T00:00 10-31T00:30 11-01T01:00"),
        ("0 15 * * * ?", "03-28T00:00", "03-28T00:15 03-28T01:15 03-28T02:15"),
        ("0 15 * * * ?", "10-31T00:00", "10-31T00:15 10-31T01:15 10-31T02:15"),
        ("R/2020-07-01T09:00:00/P1D", "03-27T00:00", "03-27T08:00 03-28T07:00 03-29T07:00"),
        ("R/2020-07-01T07:00:00Z/P1D", "10-30T00:00", "10-30T07:00 10-31T08:00 11-01T08:00"),
        ("R2/P1D", "03-26T12:00", "03-27T12:00 03-28T11:00"),
        ("R2/PT24H", "03-26T12:00", "03-27T12:00 03-28T12:00"),
        ("R/P1M", "02-28T23:30", "03-31T22:30 04-30T22:30 05-31T22:30"),
        ("P1D", "10-30T12:00", "10-31T13:00"),
        ("2027-07-01T08:00:00", "01-15T06:00", "07-01T06:00"),
        ("2027-07-01T08:00:00Z", "01-15T06:00", "07-01T08:00"),
    ],
)
def test_a_timer_keeps_berlins_local_time(text, now, expected):
    assert fire(begin(reminding, text, BERLIN, now), 3) == expected


def test_a_daily_timer_that_fires_late_in_the_repeated_hour_runs_once():
    scenario = begin(starting, "0 30 2 * * ?", BERLIN, "10-31T00:00")

    scenario.wait(70 * 60)

    assert scenario.jobs() == ["run"]
    assert fire(scenario, 1) == "11-01T01:30"


def test_a_camunda8_model_stays_in_utc():
    scenario = begin(reminding, "PT1H", BERLIN)
    file = camunda8.process(camunda8.start(), camunda8.catch("wait", camunda8.timer(date="2027-07-01T08:00:00")))
    scenario.deploy(file, choice=DialectChoice.IF_REFUSED)

    scenario.start()

    assert write(list_timers(scenario)[-1].due) == "07-01T08:00"


@pytest.mark.parametrize("text", [DAILY, "R/2027-01-01T09:00:00/P1D"])
@pytest.mark.parametrize(
    ("build", "former", "zone", "expected"),
    [
        (starting, BERLIN, "UTC", "01-15T08:00 01-16T09:00 01-17T09:00"),
        (starting, "", NEW_YORK, "01-15T09:00 01-16T14:00 01-17T14:00"),
        (starting, NEW_YORK, BERLIN, "01-15T14:00 01-16T08:00 01-17T08:00"),
        (reminding, BERLIN, "", "01-15T08:00 01-16T08:00 01-17T09:00"),
        (reminding, "", NEW_YORK, "01-15T09:00 01-16T09:00 01-17T14:00"),
        (reminding, NEW_YORK, BERLIN, "01-15T14:00 01-16T14:00 01-17T08:00"),
    ],
)
def test_each_day_has_one_run_across_a_change(text, build, former, zone, expected):
    scenario = begin(build, text, former)
    first = fire(scenario, 1)

    choose(scenario, zone)
    scenario.restore_from_snapshot()

    assert f"{first} {fire(scenario, 2)}" == expected


@pytest.mark.parametrize("text", [DAILY, "R/2027-01-01T09:00:00/P1D"])
@pytest.mark.parametrize("is_deleted", [False, True])
@pytest.mark.parametrize(
    ("zone", "now", "expected"),
    [(NEW_YORK, "01-15T10:00", "01-16T14:00 01-17T14:00"), (BERLIN, "01-15T08:30", "01-15T09:00 01-16T08:00")],
)
def test_each_day_has_one_run_if_the_latest_version_changes_after_the_zone(text, is_deleted, zone, now, expected):
    scenario = begin(starting, text, "")
    scenario.wait((at(now) - scenario.engine.state.now) / 1000)
    choose(scenario, zone)

    (second,) = scenario.deploy(model(chain(node("startEvent", "start", timer(text)), external("run"), external("b"))))
    if is_deleted:
        scenario.do(scenario.engine.delete_resource, second.model.key)

    assert fire(scenario, 2) == expected


def test_a_version_with_another_cycle_begins_anew():
    scenario = begin(starting, DAILY, BERLIN)

    scenario.deploy(starting("0 0 12 * * ?"))

    assert fire(scenario, 1) == "01-15T11:00"


@pytest.mark.parametrize("text", [DAILY, "R/2027-01-01T09:00:00/P1D"])
def test_a_postponed_run_does_not_come_again_in_the_west(text):
    scenario = begin(reminding, text, BERLIN)
    (waiting,) = list_timers(scenario)
    scenario.do(scenario.engine.move_timers, TimerMove([waiting.key], by_ms=300_000))

    choose(scenario, NEW_YORK)

    assert fire(scenario, 2) == "01-15T08:05 01-16T14:00"


@pytest.mark.parametrize(
    ("build", "expected"), [(starting, "01-29T00:00 03-01T00:00"), (reminding, "02-01T00:00 03-01T00:00")]
)
def test_a_monthly_cycle_that_drifts_in_the_new_zone_loses_no_month(build, expected):
    """In New York, this cycle began on 31 December, and has been due on the 28th at 19:00 since February."""
    scenario = begin(build, "R/2026-01-01T00:00:00Z/P1M", "")

    choose(scenario, NEW_YORK)

    assert fire(scenario, 2) == expected


def test_a_run_whose_local_time_has_passed_in_the_new_zone_is_not_lost():
    scenario = begin(starting, DAILY, "", "01-15T08:30")

    choose(scenario, BERLIN)

    assert fire(scenario, 2) == "01-15T09:00 01-16T08:00"


@pytest.mark.parametrize("text", ["0 0/10 * * * ?", "R/2027-01-01T00:00:00/PT10M"])
@pytest.mark.parametrize("build", [starting, reminding])
def test_a_frequent_timer_goes_on_without_a_pause(build, text):
    scenario = begin(build, text, BERLIN, "01-15T06:05")

    choose(scenario, NEW_YORK)

    assert fire(scenario, 2) == "01-15T06:10 01-15T06:20"


@pytest.mark.parametrize(
    ("text", "interval"),
    [
        (DAILY, DAILY),
        ("R/2027-01-01T09:00:00/P1D", "2027-01-15T08:00:00.000Z/P1D"),
        ("R/2027-01-01T09:00:00/P1D", "2027-01-01T09:00:00.000Z/P1D"),
    ],
)
def test_a_cycle_that_an_earlier_release_has_imported_from_berlin_runs_once_a_day(text, interval):
    scenario = begin(starting, text, "")
    (waiting,) = list_timers(scenario)
    scenario.log.append(TimerRepeated(waiting.key, at("01-15T08:00"), waiting.repetitions, interval))
    scenario.engine.apply_all(scenario.log[-1:])

    choose(scenario, BERLIN)

    assert fire(scenario, 2) == "01-15T08:00 01-16T08:00"


def test_a_bounded_cycle_keeps_its_number_of_runs():
    scenario = begin(starting, "R2/2027-01-15T09:00:00/P1D", BERLIN)
    fire(scenario, 1)

    choose(scenario, NEW_YORK)

    assert fire(scenario, 9) == "01-16T14:00 01-17T14:00"


@pytest.mark.parametrize(
    ("text", "before", "after"),
    [
        (DAILY, "01-15T09:00 01-16T09:00 01-17T09:00", "01-15T08:00 01-16T08:00 01-17T08:00"),
        ("2027-07-01T08:00:00", "07-01T08:00", "07-01T06:00"),
        ("R1/2026-07-17T07:00:00Z/P6M", "01-17T07:00", "01-17T08:00"),
        ("R2/P90D", "04-15T06:00 07-14T06:00", "04-15T06:00 07-14T06:00"),
    ],
)
def test_the_preview_has_the_times_at_which_a_start_event_then_fires(text, before, after):
    scenario = begin(starting, text, "")

    (shown,) = choose(scenario, BERLIN).timers

    assert " ".join(map(write, shown.before)) == before
    assert " ".join(map(write, shown.after)) == after
    assert fire(scenario, 3) == after


def test_an_outdated_preview_changes_nothing():
    scenario = begin(starting, DAILY, "")

    with pytest.raises(CommandRejected, match="Check the new preview"):
        choose(scenario, BERLIN, preview_id="other")

    assert scenario.engine.state.controls.time_zone == ""


def test_a_zone_needs_the_new_data_format_on_each_partition():
    scenario = begin(starting, DAILY, "")
    with pytest.raises(CommandRejected, match=r"need release 1\.10\.0 on all nodes"):
        choose(scenario, BERLIN, max_format=OUTAGES_FORMAT)

    choose(scenario, BERLIN)

    assert scenario.engine.state.format == INBOX_FORMAT


def test_a_replay_of_the_log_reads_no_database_of_zones(monkeypatch):
    scenario = begin(starting, DAILY, BERLIN)
    fire(scenario, 2)
    choose(scenario, NEW_YORK)
    monkeypatch.setattr(days, "load_zone", None)
    replayed = Engine()

    replayed.apply_all(scenario.log)

    assert replayed.state.controls == Controls(time_zone=NEW_YORK)
    assert write(next(it.due for it in replayed.state.waits.values() if isinstance(it, Timer))) == "01-17T14:00"


@pytest.mark.parametrize(
    ("text", "is_warned"),
    [
        (DAILY, True),
        ("0 0 * * * MON", True),
        ("@daily", True),
        ("2027-07-01T08:00:00", True),
        ("R/2027-07-01T08:00:00Z/P1D", True),
        ("R/PT1H/2027-07-01T08:00:00", True),
        ("${schedule}", True),
        ("0 0/5 * * * ?", False),
        ("2027-07-01T08:00:00+02:00", False),
        ("R/2027-07-01T08:00:00Z/PT1H", False),
        ("R/2027-07-01T08:00:00+02:00[Europe/Berlin]/P1D", False),
        ("R3/P1D", False),
        ("P1D", False),
    ],
)
def test_a_deployment_warns_at_a_timer_until_a_zone_is_chosen(text, is_warned):
    def list_warned(deployed):
        return [it.element_id for it in deployed[0].warnings if it.code == "NO_TIME_ZONE"]

    scenario = Camunda7(reminding(text))
    choose(scenario, "UTC")

    assert list_warned(scenario.deployed) == ["late"] * is_warned
    assert list_warned(scenario.deploy(reminding(text))) == []
