"""What the view has missed is a stored gap, which no baseline or comparison takes for a fact."""

import pytest
from flowplane_engine.support.times import DAY, HOUR
from flowplane_engine.view.history.tables.gaps import MAX_GAPS, Gap, add_gap, list_gaps, overlaps
from flowplane_engine.view.history.tables.migrations import migrate
from flowplane_engine.view.monitors.comparison.model import read_model
from flowplane_engine.view.monitors.comparison.report import compare
from flowplane_engine.view.monitors.comparison_routes import read_cases
from flowplane_engine.view.stalls.calendar import Calendar
from tests.languages.bpmn.build import end, process, service_task, start
from tests.view.monitors.comparison.models import model
from tests.view.monitors.scenario import MonitorScenario
from tests.view.scenario import ViewScenario, run_for_a_while

PAYMENT = process(start(), service_task("pay"), end())


def miss_a_start(scenario, seconds=60):
    since, scenario.is_following = scenario.now, False
    scenario.wait(seconds)
    scenario.start()
    scenario.continue_from_snapshot()
    return since, scenario.now


def compare_with(scenario, path):
    scenario.catch_up()
    tracker = scenario.view.monitors.open().read_all()["orders"]
    result = compare(read_model(model(path)), read_cases(tracker, scenario.database, scenario.now))
    return result["compared_count"], result["partial_count"], [it["sentence"] for it in result["deviations"]]


def test_a_snapshot_leaves_a_gap_which_answers_name(tmp_path):
    scenario = MonitorScenario(tmp_path, PAYMENT)
    assert "gaps" not in scenario.ask("overview")["view"]
    gap = miss_a_start(scenario)
    scenario.continue_from_snapshot()
    assert list_gaps(scenario.database, "history") == [gap]

    scenario.rebuild_from_snapshot()
    view = scenario.ask("overview")["view"]
    assert view["gaps"] == [{"kind": "history", "since_at": None, "until_at": view["as_of"]}]


def test_a_snapshot_of_an_unused_engine_leaves_none():
    scenario = ViewScenario()
    scenario.continue_from_snapshot()
    assert list_gaps(scenario.database, "history") == []


def test_too_many_gaps_are_merged_and_none_is_forgotten():
    database, starts = ViewScenario().database, [10 * it**2 for it in range(2 * MAX_GAPS)]
    for since in starts:
        add_gap(database, "events", since, since + 1)
    gaps = list_gaps(database, "events")
    assert len(gaps) == MAX_GAPS
    assert all(overlaps(gaps, since + 1, since + 1) for since in starts)


@pytest.mark.parametrize("has_gap", [False, True])
def test_an_upgrade_finds_the_gaps_that_an_earlier_release_has_left(has_gap):
    scenario = ViewScenario(PAYMENT)
    scenario.start()
    gaps = [miss_a_start(scenario)] if has_gap else []
    scenario.database.executescript(
        "DROP TABLE gaps; DROP INDEX partitions_are_migrated; UPDATE partitions SET checksum = 1"
    )
    migrate(scenario.database)
    assert list_gaps(scenario.database, "history") == gaps


def test_a_duration_with_an_unknown_start_is_not_typical():
    scenario = ViewScenario(PAYMENT)
    miss_a_start(scenario)
    scenario.wait(1)
    scenario.complete("pay")
    assert scenario.ask("processes")["items"][0]["typical_ms"] is None
    run_for_a_while(scenario, 1)
    assert scenario.ask("processes")["items"][0]["typical_ms"] == 2000


def test_a_gap_is_no_absence_of_a_worker():
    scenario = ViewScenario(PAYMENT)
    run_for_a_while(scenario)
    miss_a_start(scenario, 5 * 3600)
    scenario.wait(600)
    assert "for 10 min" in scenario.ask("stalls")["items"][0]["explanation"]


def test_a_gap_is_no_day_off():
    times, wednesday = [day * DAY + hour * HOUR for day in (4, 5, 7, 8) for hour in range(8, 16)], Gap(6 * DAY, 7 * DAY)
    assert [Calendar.learn(times, 9 * DAY, gaps).measure(*wednesday) for gaps in ([], [wednesday])] == [0, 8 * HOUR]


def test_an_instance_without_its_past_is_not_compared(tmp_path):
    scenario = MonitorScenario(tmp_path, process(start(), service_task("pay"), service_task("ship"), end()))
    scenario.start({"id": 1})
    scenario.complete("pay")
    scenario.rebuild_from_snapshot()
    scenario.define(processes=["process"], variable_key="id")
    scenario.wait(2 * 86400)
    scenario.start({"id": 2})
    for job_type in ("ship", "pay", "ship"):
        scenario.complete(job_type)
    assert compare_with(scenario, "start pay ship end") == (1, 1, [])


def test_only_cases_that_a_gap_in_the_events_may_have_cut_are_left_out(tmp_path):
    scenario = MonitorScenario(tmp_path)
    scenario.define(end_activities=["shipped"])
    scenario.send_cases(range(10), "placed", "paid", "shipped", ago=9000)
    scenario.send_cases(["ended in it"], "placed", ago=6000)
    assert scenario.stalls() == [("waiting_case", "placed", 1)]
    add_gap(scenario.database, "events", scenario.now - 5990_000, scenario.now - 4000_000)
    scenario.wait(60)
    assert scenario.stalls() == []

    scenario.send_cases(["across it"], "placed", "shipped", ago=7000, gap=4000)
    scenario.send_cases(["began in it"], "paid", "shipped", ago=3000)
    assert compare_with(scenario, "start placed paid shipped end") == (10, 3, [])
    scenario.send_cases(["unpaid"], "placed", "shipped", ago=3000)
    assert compare_with(scenario, "start placed paid shipped end") == (11, 3, ["“paid” was skipped."])


def test_a_case_that_was_stuck_before_a_gap_or_a_rebuild_stays_stuck(tmp_path):
    scenario = MonitorScenario(tmp_path, PAYMENT)
    scenario.define(end_activities=["paid"], processes=["process"], variable_key="id")
    scenario.send_cases(range(10), "placed", "paid", ago=9000)
    scenario.send_cases(["stuck"], "placed", ago=6000)
    for upset in (miss_a_start, MonitorScenario.rebuild_from_snapshot):
        upset(scenario)
        assert scenario.stalls() == [("waiting_case", "placed", 1)]
