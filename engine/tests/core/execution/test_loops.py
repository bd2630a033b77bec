"""Multi-instance activities."""

import pytest
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    boundary,
    end,
    loop,
    process,
    service_task,
    signal,
    start,
    subprocess,
    task,
    when,
)


def repeated(**options):
    outputs = options.pop("outputs", {})
    return process(start(), service_task("pay", loop=loop("=bills", item="bill", **options), outputs=outputs), end())


def test_in_parallel_each_item_has_a_job_of_its_own():
    scenario = Scenario(repeated(results="paid", result="=sum"))
    key = scenario.start({"bills": [10, 20, 30]})
    jobs = scenario.take("pay", 3)
    for job in reversed(jobs):
        variables = scenario.job_variables(job)
        scenario.do(
            scenario.engine.complete_job, job.key, b'{"sum":%d}' % (variables["bill"] + variables["loopCounter"])
        )
    assert scenario.results == {key: {"bills": [10, 20, 30], "paid": [11, 22, 33]}}


def test_a_sequential_loop_runs_one_item_at_a_time():
    scenario = Scenario(repeated(sequential=True, results="paid", result="=bill * 2"))
    key = scenario.start({"bills": [1, 2]})
    assert scenario.complete("pay")["bill"] == 1
    assert scenario.jobs() == ["pay"]
    assert scenario.complete("pay")["bill"] == 2
    assert scenario.results == {key: {"bills": [1, 2], "paid": [2, 4]}}


def test_an_empty_loop_completes_immediately():
    scenario = Scenario(repeated(results="paid", result="=bill"))
    key = scenario.start({"bills": []})
    assert scenario.results == {key: {"bills": [], "paid": []}}


@pytest.mark.parametrize("sequential", [True, False])
def test_a_completion_condition_ends_the_others(sequential):
    scenario = Scenario(repeated(sequential=sequential, until="=numberOfCompletedInstances >= 2"))
    key = scenario.start({"bills": [1, 2, 3]})
    scenario.complete("pay")
    scenario.complete("pay")
    assert key in scenario.results
    assert not scenario.all_jobs()


def test_anything_but_a_list_is_an_incident():
    scenario = Scenario(repeated())
    key = scenario.start({"bills": 3})
    (problem,) = scenario.problems()
    for part in ("'=bills'", "number", "list"):
        assert part in problem
    scenario.do(scenario.engine.set_variables, key, b'{"bills":[1]}')
    scenario.resolve()
    assert scenario.jobs() == ["pay"]


def test_output_mappings_of_one_item_do_not_reach_the_others():
    scenario = Scenario(repeated(results="paid", result="=sum", outputs={"sum": "=amount"}))
    key = scenario.start({"bills": [1, 2]})
    scenario.complete("pay", {"amount": "a"})
    assert scenario.complete("pay", {"amount": "b"})["sum"] is None
    assert scenario.results == {key: {"bills": [1, 2], "paid": ["a", "b"]}}


def test_a_boundary_event_ends_all_items():
    scope = subprocess("each", start("s1"), service_task("pay"), end("e1"), loop=loop("=[1,2,3]"))
    scenario = Scenario(
        process(start(), scope, end(), [boundary("stop", "each", signal("stop")), service_task("tell")])
    )
    scenario.start()
    scenario.complete("pay")
    scenario.signal("stop")
    assert scenario.active() == ["tell"]


def test_a_worker_may_return_the_variables_it_received():
    scenario = Scenario(repeated(sequential=True, results="paid", result="=bill"))
    key = scenario.start({"bills": [1, 2]})
    for _ in range(2):
        (job,) = scenario.take("pay")
        scenario.do(scenario.engine.complete_job, job.key, scenario.engine.job_variables(job))
    assert scenario.results[key]["paid"] == [1, 2]


def test_a_large_loop_starts_its_items_in_batches():
    scenario = Scenario(repeated(results="paid", result="=bill"), checks_each_command=False)
    key = scenario.start({"bills": list(range(5000))})
    assert scenario.engine.next_due() is not None
    while len(scenario.jobs()) < 5000:
        scenario.wait(0.01)
    for job in scenario.take("pay", 5000):
        scenario.do(scenario.engine.complete_job, job.key)
    assert scenario.results[key]["paid"] == list(range(5000))
    scenario.check()


def test_the_counter_can_be_the_result():
    scenario = Scenario(process(start(), task("count", loop=loop("=[7,8]", results="all", result="=loopCounter"))))
    key = scenario.start()
    assert scenario.results[key] == {"all": [1, 2]}


def test_result_and_completion_condition_see_output_mappings():
    scenario = Scenario(repeated(results="paid", result="=sum + 1", until="=sum > 5", outputs={"sum": "=amount"}))
    key = scenario.start({"bills": [1, 2], "sum": 0})
    scenario.complete("pay", {"amount": 9})
    assert scenario.results[key]["paid"] == [10, None]


def test_a_mapping_to_the_item_stays_with_it():
    scenario = Scenario(repeated(outputs={"bill.paid": "=true"}))
    key = scenario.start({"bills": [{}]})
    scenario.complete("pay")
    assert scenario.results[key] == {"bills": [{}]}


def test_a_completion_condition_sees_the_results_so_far():
    scenario = Scenario(repeated(results="votes", result="=vote", until="=count(votes[item = true]) = 2"))
    key = scenario.start({"bills": [1, 2, 3]})
    for _ in range(2):
        scenario.complete("pay", {"vote": True})
    assert scenario.results[key]["votes"] == [True, True, None]


def test_an_item_sees_earlier_results_and_a_flow_all_of_them():
    characteristics = loop("=[5,6]", item="n", results="sums", result="=n + get or else(sums[1], 0)", sequential=True)
    scenario = Scenario(
        process(start(), task("add", loop=characteristics), when("=sums = [5,11]"), service_task("right"))
    )
    scenario.start()
    assert scenario.jobs() == ["right"]
