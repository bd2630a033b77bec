"""The rules of docs/run/slow-cluster.md."""

import pytest
from flowplane_engine.node.monitoring.job_waits import JobWaits
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import process, service_task, start, user_task

from flowplane_shared.load import Bottleneck, LoadPeriod, combine_days, explain_load, find_bottleneck


@pytest.mark.parametrize(
    ("expected", "figures"),
    [
        ("none", {}),
        ("none", {"cpu_percent": 30, "cpu_wait_percent": 10, "command_ms": 5, "sync_ms": 3, "history_lag_ms": 400}),
        ("none", {"cpu_percent": 10, "costly_percent": 9, "command_ms": 10}),
        ("cpu_wait", {"cpu_percent": 8, "cpu_wait_percent": 80, "costly_percent": 7, "sync_ms": 90}),
        ("cpu_wait", {"cpu_percent": 1, "cpu_wait_percent": 8, "command_count": 30, "command_ms": 99, "sync_ms": 60}),
        ("cpu_wait", {"cpu_percent": 50, "cpu_wait_percent": 50}),
        ("slow_disk", {"cpu_wait_percent": 8, "command_count": 900, "command_ms": 300, "sync_ms": 200}),
        ("costly_model", {"cpu_percent": 95, "costly_percent": 90, "job_wait_ms": 60_000}),
        ("costly_model", {"cpu_percent": 20, "costly_percent": 19, "command_ms": 200}),
        ("costly_model", {"cpu_percent": 28, "cpu_wait_percent": 58, "costly_percent": 25}),
        ("full_core", {"cpu_percent": 75, "cpu_wait_percent": 20, "costly_percent": 5, "refusal_count": 9}),
        ("history", {"cpu_percent": 50, "cpu_wait_percent": 20, "command_ms": 300, "history_lag_ms": 1100}),
        ("limit", {"refusal_count": 1}),
        ("workers", {"job_wait_ms": 20_000}),
        ("unknown", {"command_ms": 100}),
    ],
)
def test_the_first_sign_names_the_bottleneck(expected, figures):
    assert find_bottleneck(LoadPeriod(**{"command_count": 100} | figures)) == expected


@pytest.mark.parametrize(("refusals", "expected"), [(0, "history_down"), (5, "limit")])
def test_a_history_that_stands_still_is_not_called_slow(refusals, expected):
    load = LoadPeriod(history_lag_ms=60_000, refusal_count=refusals)

    assert find_bottleneck(load, is_history_down=True) == expected


def test_one_slow_write_is_no_bottleneck():
    assert find_bottleneck(LoadPeriod(command_count=1, command_ms=200, sync_ms=200), sync_count=1) == "none"


@pytest.mark.parametrize("bottleneck", Bottleneck)
def test_each_bottleneck_has_one_sentence_with_a_cure(bottleneck):
    sentence = explain_load(LoadPeriod(bottleneck=bottleneck), "{order}", "{ship}")

    assert ", so " in sentence
    assert ". " not in sentence


def test_a_day_adds_the_counts_of_nodes_and_keeps_their_worst_figures():
    first = LoadPeriod(86_400, command_count=2, sync_ms=50, bottleneck=Bottleneck.SLOW_DISK)
    second = LoadPeriod(86_400, command_count=3, sync_ms=1, bottleneck=Bottleneck.WORKERS)

    day = combine_days([second, LoadPeriod(0), first], now=86_401)

    assert day == [LoadPeriod(86_400, command_count=5, sync_ms=50, bottleneck=Bottleneck.SLOW_DISK)]


@pytest.mark.parametrize(("completed", "seconds"), [(0, 50), (1, 25), (2, 0)])
def test_jobs_wait_only_if_workers_fall_behind_and_user_tasks_never_count(completed, seconds):
    scenario = Scenario(process(start(), service_task("pay"), user_task("approve")), checks_each_command=False)
    waits = JobWaits()
    scenario.start()

    for _ in range(11):
        for _ in range(2):
            scenario.start()
        for _ in range(completed):
            scenario.complete("pay")
        found = waits.measure(scenario.engine.state, 5, (), ["pay"])

    assert found.served == (seconds, "pay")


def test_a_job_without_any_worker_is_named_apart_and_hides_no_other_wait():
    models = (process(start(), service_task(it), process_id=f"of-{it}") for it in ("forgotten", "pay"))
    scenario = Scenario(*models, checks_each_command=False)
    waits = JobWaits()
    scenario.start(process_id="of-forgotten")
    waits.measure(scenario.engine.state, 5, (), ["pay"])
    waits.measure(scenario.engine.state, 100, (), [])
    scenario.start(process_id="of-pay")
    waits.measure(scenario.engine.state, 5, (), [])

    assert waits.measure(scenario.engine.state, 25, (), []) == ((25, "pay"), (130, "forgotten"))
    assert waits.measure(scenario.engine.state, 600, (), []).served == (0, "")


def test_a_job_that_ends_without_a_worker_is_no_sign_of_one():
    scenario = Scenario(process(start(), service_task("forgotten")), checks_each_command=False)
    waits = JobWaits()
    oldest = scenario.start()
    scenario.start()
    waits.measure(scenario.engine.state, 5, (), [])

    scenario.engine.cancel_instance(oldest)

    assert waits.measure(scenario.engine.state, 100, (), []) == ((0, ""), (100, "forgotten"))


def test_a_cluster_with_silent_nodes_is_not_declared_healthy():
    assert "whether those nodes are down" in explain_load(LoadPeriod(), lacks_nodes=True)
