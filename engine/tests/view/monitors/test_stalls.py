"""Which cases are stuck, and which have only ended."""

import pytest
from tests.languages.bpmn.build import end, process, service_task, start
from tests.view.monitors.scenario import MonitorScenario

MINUTE, HOUR, DAY = 60, 3600, 86_400
USUAL = "placed", "paid", "shipped"


def send_history(scenario, *types, count=20, name="usual", until=HOUR):
    """Send a case for each of some minutes."""
    for number in range(count):
        scenario.send_cases([f"{name} {number}"], *types, ago=until + number * MINUTE)


def test_a_case_is_stuck_until_its_missing_event_arrives(scenario):
    send_history(scenario, *USUAL)
    scenario.send_cases(["stuck"], "placed", "paid", ago=10)
    scenario.wait(4 * MINUTE)
    assert scenario.stalls() == []
    scenario.send_cases(["young"], "placed", "paid", ago=10)
    scenario.wait(2 * MINUTE)
    assert scenario.stalls() == [("waiting_case", "paid", 1)]
    (stall,) = scenario.ask("overview", scopes={"workflows:read"})["stalls"]["items"]
    assert [stall[it] for it in ("subject", "process_id", "process_name")] == ["orders", "orders", "Orders"]
    assert stall["summary"] == "Waiting 6 min, usually 10 s"
    assert scenario.case_keys(stuck="true") == scenario.case_keys(stall=stall["id"]) == ["stuck"]
    assert scenario.case_keys(stall="other") == []
    assert [scenario.show("steps", key=it)["case"]["is_stuck"] for it in ("stuck", "young")] == [True, False]
    assert {it["id"]: it["stuck_count"] for it in scenario.show()["activities"]} == {
        "placed": 0,
        "paid": 1,
        "shipped": 0,
    }

    scenario.send_cases(["stuck"], "shipped", ago=0)
    assert (scenario.stalls(), scenario.case_keys(stuck="true")) == ([], [])


def test_an_activity_needs_a_past(scenario):
    send_history(scenario, *USUAL, count=4)
    scenario.send_cases(["early"], "placed", ago=30 * MINUTE)
    assert scenario.stalls() == []


def test_an_activity_where_many_cases_have_always_ended_is_an_end(scenario):
    send_history(scenario, *USUAL)
    send_history(scenario, "placed", name="browsing")
    assert scenario.stalls() == []
    scenario.change("PUT", "monitors/orders", name="Orders", event_types=["*"], end_activities=["Shipped"])
    assert scenario.stalls() == [("waiting_case", "placed", 20)]


def test_an_outage_does_not_teach_that_cases_end_there(scenario):
    send_history(scenario, *USUAL, until=5 * HOUR)
    send_history(scenario, "placed", name="lost", count=100)
    assert scenario.stalls() == [("waiting_case", "placed", 100)]
    # Neither does the recovery.
    send_history(scenario, *USUAL, name="later", count=5, until=10 * MINUTE)
    assert scenario.stalls() == [("waiting_case", "placed", 100)]


@pytest.mark.parametrize("ends", [[], ["shipped"]])
def test_a_case_whose_last_steps_have_swapped_is_complete(scenario, ends):
    scenario.change("PUT", "monitors/orders", name="Orders", event_types=["*"], end_activities=ends)
    send_history(scenario, *USUAL)
    scenario.send_cases(["swapped"], "placed", "shipped", "paid", ago=30 * MINUTE)
    scenario.send_cases(["stuck"], "placed", "paid", ago=30 * MINUTE)
    assert scenario.case_keys(stuck="true") == ["stuck"]


def test_old_history_is_not_reported(scenario):
    send_history(scenario, *USUAL, until=20 * DAY)
    scenario.send_cases(["old"], "placed", ago=8 * DAY)
    scenario.send_cases(["recent"], "placed", ago=6 * DAY)
    assert scenario.case_keys(stuck="true") == ["recent"]
    scenario.wait(2 * DAY)
    assert scenario.stalls() == []


def test_nights_do_not_count_where_work_rests_in_them(scenario):
    # The scenario begins at noon. For two weeks, work went on from 9 to 17, and the last case of a day waited until 9.
    for day in range(1, 15):
        for hour in range(9, 17):
            scenario.send_cases([f"{day} {hour}"], "asked", "answered", ago=day * DAY + (12 - hour) * HOUR, gap=600)
        scenario.send_cases([day], "asked", "answered", ago=(day + 1) * DAY - 4.9 * HOUR, gap=16.2 * HOUR)
    scenario.wait(4.9 * HOUR)
    scenario.send_cases(["evening"], "asked", ago=0)
    scenario.wait(16.5 * HOUR)
    assert scenario.stalls() == []
    scenario.wait(2 * HOUR)
    assert scenario.stalls() == [("waiting_case", "asked", 1)]


def test_a_monitor_that_is_catching_up_reports_nothing_and_closes_no_alert(scenario):
    send_history(scenario, *USUAL)
    scenario.send_cases(["stuck"], "placed", ago=30 * MINUTE)
    scenario.catch_up()

    def watch():
        view = scenario.view
        for seconds in range(0, 600, 60):
            view.alerts.evaluator.evaluate(view.find_stalls(scenario.now), scenario.now, seconds, is_complete=True)
        return len(view.find_stalls(scenario.now)), len(view.alerts.evaluator.list_open())

    assert watch() == (1, 1)
    scenario.restart()
    assert watch() == (0, 1)
    scenario.change("DELETE", "monitors/orders")
    assert watch() == (0, 0)


@pytest.mark.parametrize("stall", [("incident", "pay", 1), ("suspended", "process", 1)])
def test_a_case_whose_instance_is_stuck_suspended_or_canceled_is_not_reported(tmp_path, stall):
    scenario = MonitorScenario(tmp_path, process(start(), service_task("pay"), end()))
    scenario.define(processes=["process"], variable_key="id")
    for number in range(6):
        scenario.start({"id": number})
        scenario.wait(2)
        scenario.complete("pay")
        scenario.wait(2)
        if number:
            scenario.send_cases([number], "shipped", ago=0)
    instance = scenario.start({"id": "failed"})
    if stall[0] == "incident":
        scenario.do(scenario.engine.fail_job, scenario.take("pay")[0].key, 0)
    else:
        scenario.do(scenario.engine.suspend_instance, instance)
    scenario.wait(HOUR)
    assert scenario.stalls() == [stall, ("waiting_case", "process/end", 1)]
    scenario.do(scenario.engine.cancel_instance, instance)
    scenario.wait(HOUR)
    assert scenario.stalls() == [("waiting_case", "process/end", 1)]
