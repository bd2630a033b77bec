"""Jobs: created, taken, completed, failed, timed out."""

import json

import pytest
from flowplane_engine.core.engine import CommandRejected, RejectionCode
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    boundary,
    end,
    error,
    process,
    service_task,
    start,
    user_task,
)

ONE_TASK = process(start(), service_task("pay", retries="2", headers={"currency": "EUR"}), end())


def test_an_instance_ends_once_its_job_is_completed():
    scenario = Scenario(ONE_TASK)
    key = scenario.start({"price": 3})
    assert scenario.active() == ["pay"]
    assert scenario.complete("pay", {"paid": True}) == {"price": 3}
    assert scenario.results == {key: {"price": 3, "paid": True}}
    assert not scenario.active()


def test_a_job_belongs_to_one_worker_until_its_timeout():
    scenario = Scenario(ONE_TASK)
    scenario.start()
    (job,) = scenario.take("pay")
    assert (job.headers, job.retries) == (b'{"currency":"EUR"}', 2)
    assert not scenario.take("pay")
    scenario.wait(59)
    assert not scenario.take("pay")
    scenario.wait(1)
    assert scenario.take("pay") == [job]


def test_a_failed_job_is_retried_after_its_backoff_and_then_becomes_an_incident():
    scenario = Scenario(ONE_TASK)
    scenario.start()
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.fail_job, job.key, 1, 5000, "no connection")
    assert not scenario.jobs()
    scenario.wait(5)
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.fail_job, job.key, 0, 5000, "still none")
    scenario.wait(60)
    assert not scenario.jobs()
    assert [incident.message for incident in scenario.incidents()] == ["still none"]
    scenario.do(scenario.engine.update_job_retries, job.key, 4)
    assert not scenario.jobs()
    scenario.resolve()
    (job,) = scenario.take("pay")
    assert job.retries == 4
    scenario.do(scenario.engine.complete_job, job.key)
    assert not scenario.active()


def test_a_completed_job_is_not_found():
    scenario = Scenario(ONE_TASK)
    scenario.start()
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.complete_job, job.key)
    with pytest.raises(CommandRejected) as rejected:
        scenario.do(scenario.engine.complete_job, job.key)
    assert rejected.value.code is RejectionCode.NOT_FOUND


def test_an_error_of_a_worker_is_caught_by_the_boundary_event_that_names_its_code():
    scenario = Scenario(
        process(
            start(),
            service_task("pay"),
            end(),
            [boundary("any", "pay", error()), service_task("look"), end("looked")],
            [boundary("broke", "pay", error("NO_MONEY")), service_task("remind"), end("reminded")],
        )
    )
    key = scenario.start({"price": 3})
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.throw_error, job.key, "NO_MONEY", "", b'{"missing":2}')
    assert scenario.jobs() == ["remind"]
    scenario.complete("remind")
    assert scenario.results == {key: {"price": 3, "missing": 2}}


def test_an_error_that_nothing_catches_is_an_incident():
    scenario = Scenario(ONE_TASK)
    scenario.start()
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.throw_error, job.key, "NO_MONEY", "empty purse")
    assert [incident.message for incident in scenario.incidents()] == [
        "Nothing catches the error 'NO_MONEY': empty purse"
    ]
    scenario.resolve()
    assert scenario.jobs() == ["pay"]


def test_a_worker_cannot_report_on_a_job_before_its_incident_is_resolved():
    scenario = Scenario(ONE_TASK)
    scenario.start()
    with pytest.raises(CommandRejected, match="not activated"):
        scenario.do(scenario.engine.fail_job, scenario.all_jobs()[0].key, 1)
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.fail_job, job.key, 0)
    for command, *arguments in (
        (scenario.engine.complete_job, job.key),
        (scenario.engine.fail_job, job.key, 1),
        (scenario.engine.throw_error, job.key, "BAD"),
    ):
        with pytest.raises(CommandRejected) as rejected:
            scenario.do(command, *arguments)
        assert rejected.value.code is RejectionCode.INVALID_STATE
    scenario.resolve()
    assert scenario.complete("pay") == {}


def test_a_worker_gets_more_time():
    scenario = Scenario(ONE_TASK)
    scenario.start()
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.update_job_timeout, job.key, 90_000)
    scenario.wait(89)
    assert not scenario.jobs()
    scenario.wait(1)
    assert scenario.jobs() == ["pay"]
    with pytest.raises(CommandRejected, match="not activated"):
        scenario.do(scenario.engine.update_job_timeout, job.key, 1)


def test_a_job_without_a_type_is_an_incident():
    scenario = Scenario(process(start(), service_task("pay", "=kind"), end()))
    scenario.start({"kind": ""})
    assert scenario.problems() == ["'=kind' gave an empty string, but a job needs a type"]


def test_a_null_assignment_is_omitted_from_the_headers():
    scenario = Scenario(
        process(start(), user_task("sign", assignment={"assignee": "=who", "candidateGroups": "a, b"}), end())
    )
    scenario.start()
    scenario.start({"who": "Ada"})
    headers = [json.loads(job.headers) for job in scenario.take("io.camunda.zeebe:userTask", 2)]
    groups = {"io.camunda.zeebe:candidateGroups": '["a", "b"]'}
    assert headers == [groups, groups | {"io.camunda.zeebe:assignee": "Ada"}]


@pytest.mark.parametrize("retries", [2**31, 10**30, -1, 2.5, True])
def test_retries_outside_the_protocols_range_are_an_incident(retries):
    scenario = Scenario(process(start(), service_task("pay", retries="=times")))
    scenario.start({"times": retries})
    assert "'=times'" in scenario.problems()[0]


def test_a_job_without_retries_is_tried_once():
    scenario = Scenario(process(start(), service_task("pay", retries="0")))
    scenario.start()
    assert [job.retries for job in scenario.take("pay")] == [0]
