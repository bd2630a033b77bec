"""Each kind of silent stall comes with its reason, and goes when its cause does."""

import pytest
from flowplane_engine.support.times import HOUR, MINUTE
from flowplane_engine.view.stalls.own_lag import find_own_lag
from tests.core.scenario import NOON
from tests.languages.bpmn.build import catch, end, message, process, service_task, start, timer, user_task
from tests.seeds import sample
from tests.view.scenario import ViewScenario, run_for_a_while

from tools.bench.engine_inside.stall_cases import FAMILIES
from tools.bench.engine_inside.view.stalls import TUNING_SEEDS, evaluate

PAYMENT = process(start(), service_task("pay"), end())
USER_TASKS = "io.camunda.zeebe:userTask"


@pytest.mark.product
@pytest.mark.parametrize("rounds", sample([1, 2], in_ci=[1]))
def test_generated_cases_are_judged_right(rounds):
    score = evaluate(range(TUNING_SEEDS.stop, TUNING_SEEDS.stop + rounds * len(FAMILIES)))
    assert min(score.precision, score.recall) >= 0.95, score


def test_a_worker_that_has_left_is_missed_until_it_returns():
    scenario = ViewScenario(PAYMENT)
    run_for_a_while(scenario)
    key = scenario.start()
    scenario.wait(120)
    assert scenario.stalls() == []
    scenario.wait(480)
    (stall,) = scenario.ask("stalls")["items"]
    assert stall["summary"] == "No worker for “pay”"
    assert stall["explanation"] == "No worker has asked for this job type for 10 min, with 1 job ready."
    assert scenario.keys(stall=stall["id"]) == [key]
    scenario.complete("pay")
    assert scenario.stalls() == []


def test_a_worker_that_came_only_once_is_missed_when_a_daily_one_would_have_returned():
    scenario = ViewScenario(PAYMENT)
    scenario.see_worker("pay", seconds=1)
    scenario.start()
    scenario.wait(24 * 3600)
    assert scenario.stalls() == []
    scenario.wait(3 * 3600)
    assert scenario.stalls() == [("no_worker", "pay", 1)]


def test_a_connector_without_a_worker_is_reported_at_once():
    scenario = ViewScenario(process(start(), service_task("tell", "io.camunda:slack:1"), end()))
    scenario.start()
    (stall,) = scenario.ask("stalls")["items"]
    assert stall["advice"].startswith("This connector needs a worker")
    assert [it["code"] for it in scenario.ask("processes/process")["warnings"]] == ["NEEDS_WORKER"]
    scenario.see_worker("io.camunda:slack:1", seconds=1)
    assert scenario.stalls() == []


def test_with_a_connected_worker_the_same_wait_is_a_long_one():
    scenario = ViewScenario(PAYMENT)
    run_for_a_while(scenario)
    old = scenario.start()
    scenario.wait(600)
    scenario.start()
    scenario.see_worker("pay", seconds=600)
    (stall,) = scenario.ask("stalls")["items"]
    assert (stall["reason"], stall["summary"]) == ("long_wait", "Waiting 10 min, usually 2 s")
    assert scenario.keys(state="stuck") == [old]


def test_the_time_of_an_incident_does_not_count_as_a_wait():
    scenario = ViewScenario(PAYMENT)
    run_for_a_while(scenario)
    scenario.start()
    scenario.do(scenario.engine.fail_job, scenario.take("pay")[0].key, 0)
    scenario.wait(3600)
    assert scenario.stalls() == [("incident", "pay", 1)]
    scenario.resolve()
    assert scenario.stalls() == []


def test_canceling_what_is_stuck_does_not_make_it_usual():
    scenario = ViewScenario(PAYMENT)
    run_for_a_while(scenario)
    for _ in range(2):
        key = scenario.start()
        scenario.wait(3600)
        scenario.see_worker("pay", seconds=3600)
        assert scenario.stalls() == [("long_wait", "pay", 1)]
        scenario.do(scenario.engine.cancel_instance, key)


def test_a_clock_that_was_a_year_ahead_hides_no_stall():
    scenario = ViewScenario(PAYMENT)
    scenario.wait(365 * 86_400)
    scenario.see_worker("pay")
    scenario.start()
    scenario.do(scenario.engine.set_time, NOON)
    scenario.wait(3600)
    assert scenario.stalls() == [("no_worker", "pay", 1)]


def test_people_get_their_weekend():
    # Monday, 9:00 in Sydney.
    monday = NOON - 106 * HOUR
    scenario = ViewScenario(process(start(), user_task("approve"), end()), now=monday)
    for day in range(5):
        scenario.engine.state.now = monday + day * 24 * HOUR
        for _ in range(16):
            scenario.start()
            scenario.wait(20 * 60)
            scenario.complete(USER_TASKS)
            scenario.wait(10 * 60)
    scenario.start()
    scenario.engine.state.now = monday + 7 * 24 * HOUR + 10 * MINUTE
    assert scenario.stalls() == []
    scenario.wait(4 * 3600)
    assert scenario.stalls() == [("long_wait", "approve", 1)]


def test_messages_with_a_wrong_key_are_reported_but_not_duplicates():
    scenario = ViewScenario(process(start(), catch("paid", message("paid", "=id")), end()))
    scenario.start({"id": "7"})
    for _ in range(5):
        scenario.publish("paid", "7")
    assert scenario.stalls() == []
    for _ in range(3):
        scenario.publish("paid", "order-7")
    assert scenario.stalls() == [("unmatched_message", "paid", 3)]


def test_a_timer_that_does_not_fire_is_overdue():
    scenario = ViewScenario(process(start(), catch("pause", timer("P3D")), end()))
    scenario.start()
    scenario.engine.state.now += 72 * HOUR + MINUTE
    assert scenario.stalls() == []
    scenario.engine.state.now += 5 * MINUTE
    assert scenario.stalls() == [("overdue_timer", "pause", 1)]
    scenario.wait(0)
    assert scenario.stalls() == []


def test_a_view_that_lags_says_so():
    follower = ViewScenario(PAYMENT).view.follower
    follower.as_of = follower.progress.now - 30_000
    assert (follower.state, find_own_lag(follower)) == ("behind", [])
    follower.as_of -= 5 * MINUTE
    assert [stall.summary for stall in find_own_lag(follower)] == ["The history is 6 min behind"]
    follower.progress.stopped = {1: "loop"}
    assert "“loop”" in find_own_lag(follower)[0].explanation


def test_jobs_that_wait_for_a_limit_are_no_problem_but_the_job_that_blocks_them_is():
    scenario = ViewScenario(PAYMENT)
    run_for_a_while(scenario)
    keys = [scenario.start() for _ in range(5)]
    scenario.wait(3600)
    assert scenario.stalls() == [("no_worker", "pay", 5)]
    scenario.view.follower.progress.at_limit = ("pay",)
    scenario.complete("pay")
    scenario.do(scenario.engine.activate_jobs, "pay", 1, 99 * HOUR)
    scenario.wait(60)
    assert scenario.stalls() == []
    assert [job.get("waits_for_limit") for job in scenario.ask("jobs")["items"]] == [None, True, True, True]
    scenario.wait(12 * 3600)
    assert scenario.stalls() == [("long_wait", "pay", 1)]
    assert scenario.keys(state="stuck") == [keys[1]]
