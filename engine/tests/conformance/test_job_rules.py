"""The documented rules of jobs and incidents.

Pages: job-workers and incidents in components/concepts.
"""

import json

import pytest
from flowplane_engine.core.engine import CommandRejected, RejectionCode
from tests.conformance.elements import (
    NEXT,
    WORK,
    begin,
    fail,
    list_blocked,
)
from tests.languages.bpmn import build as b


def test_a_job_goes_to_one_worker_at_a_time():
    scenario, _ = begin(WORK)
    assert [len(scenario.take("work")) for _ in range(2)] == [1, 0]


def test_a_worker_gets_no_more_jobs_than_it_asks_for():
    scenario, _ = begin(b.service_task("work", loop=b.loop("=[1, 2, 3]")))
    assert [len(scenario.take("work", limit=2)) for _ in range(2)] == [2, 1]


def test_a_worker_gets_the_variables_that_it_names_or_else_all():
    scenario, _ = begin(WORK, variables={"a": 1, "b": 2})
    (job,) = scenario.take("work")
    assert json.loads(scenario.engine.job_variables(job, ["b"])) == {"b": 2}
    assert scenario.job_variables(job) == {"a": 1, "b": 2}


def test_a_failed_job_with_retries_is_offered_again_at_once():
    scenario, _ = begin(WORK)
    fail(scenario, "work", 7)
    assert scenario.take("work")[0].retries == 7


@pytest.mark.parametrize("retries", [0, -1])
def test_a_failed_job_without_retries_raises_an_incident(retries):
    scenario, _ = begin(WORK)
    fail(scenario, "work", retries, retry_back_off_ms=1000)
    scenario.wait(100)
    assert (list_blocked(scenario), scenario.jobs()) == (["work"], [])


def test_a_back_off_delays_the_retry():
    scenario, _ = begin(WORK)
    fail(scenario, "work", 1, retry_back_off_ms=10_000)
    scenario.wait(9)
    assert scenario.jobs() == []
    scenario.wait(1)
    assert scenario.jobs() == ["work"]


def test_the_variables_of_a_failure_stay_in_the_task():
    scenario, key = begin(WORK, variables={"done": 0})
    fail(scenario, "work", 1, variables=b'{"done":5}')
    assert scenario.complete("work") == {"done": 5}
    assert scenario.results[key] == {"done": 0}


def test_a_timeout_offers_the_job_again_with_the_same_retries():
    scenario, _ = begin(WORK)
    scenario.take("work")
    scenario.wait(60)
    assert scenario.take("work")[0].retries == 3


def test_only_the_first_completion_of_a_job_counts():
    scenario, _ = begin(WORK, NEXT)
    (job,) = scenario.take("work")
    scenario.wait(60)
    scenario.complete("work")
    with pytest.raises(CommandRejected) as refusal:
        scenario.do(scenario.engine.complete_job, job.key)
    assert refusal.value.code is RejectionCode.NOT_FOUND


@pytest.mark.parametrize("seconds", [5, 500])
def test_an_updated_timeout_counts_from_the_update(seconds):
    scenario, _ = begin(WORK)
    (job,) = scenario.take("work")
    scenario.wait(30)
    scenario.do(scenario.engine.update_job_timeout, job.key, seconds * 1000)
    scenario.wait(seconds - 1)
    assert scenario.jobs() == []
    scenario.wait(1)
    assert scenario.jobs() == ["work"]


def test_a_job_resumes_with_new_variables_and_retries_when_its_incident_is_resolved():
    scenario, _ = begin(WORK)
    job = fail(scenario, "work", 0)
    scenario.set(job.owner.key, a=1)
    scenario.do(scenario.engine.update_job_retries, job.key, 2)
    assert scenario.jobs() == []
    scenario.resolve()
    assert (scenario.complete("work"), job.retries) == ({"a": 1}, 2)


def test_difference_resolving_an_incident_gives_a_job_without_retries_one_retry():
    scenario, _ = begin(WORK)
    fail(scenario, "work", 0)
    scenario.resolve()
    assert scenario.take("work")[0].retries == 1


def test_a_problem_that_remains_raises_a_new_incident():
    scenario, _ = begin(b.service_task("work", "=kind"))
    (first,) = scenario.incidents()
    scenario.resolve()
    (second,) = scenario.incidents()
    assert second.key != first.key


@pytest.mark.parametrize(
    ("part", "value"),
    [
        (b.service_task("work", "=value"), "work"),
        (b.catch("wait", b.timer("=value")), "PT1S"),
        (b.catch("wait", b.message("paid", "=value")), "a"),
    ],
)
def test_variables_set_at_the_incidents_element_let_it_continue(part, value):
    scenario, _ = begin(part)
    scenario.set(scenario.incidents()[0].owner.key, value=value)
    scenario.resolve()
    assert (scenario.problems(), scenario.active()) == ([], [part.id])
