"""A lease fences off the worker of an earlier activation. The official Python SDK describes the rules."""

import pytest
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.view.node_client import commands
from tests.core.scenario import Scenario
from tests.node.process import ONE_TASK
from tests.node.rest.client import assert_refused

POLL = {"type": "pay", "timeout": 1000, "maxJobsToActivate": 1, "withLease": True}
REPORTS = [
    ("POST", "/completion", {}),
    ("POST", "/failure", {"retries": 1}),
    ("POST", "/error", {"errorCode": "declined"}),
    ("PATCH", "", {"changeset": {"timeout": 5000}}),
    ("PATCH", "", {"changeset": {"retries": 5}}),
]


@pytest.fixture
def first(rest):
    rest.deploy(ONE_TASK)
    rest.start()
    return rest.post("jobs/activation", **POLL)["jobs"][0]


@pytest.mark.parametrize("is_leased_again", [True, False])
@pytest.mark.parametrize(("method", "action", "body"), REPORTS)
def test_only_the_last_activation_may_report(harness, rest, first, method, action, body, is_leased_again):
    harness.advance_clock(2000)
    (second,) = rest.post("jobs/activation", **POLL | {"withLease": is_leased_again})["jobs"]
    path = f"jobs/{first['jobKey']}{action}"
    assert_refused(rest.send(method, path, **body, jobLeaseToken=first["jobLeaseToken"]), 409, "activated again")
    assert rest.send(method, path, **body, jobLeaseToken=second["jobLeaseToken"]).status_code == 204


@pytest.mark.parametrize(("method", "action", "body"), REPORTS)
def test_only_an_update_needs_no_token(rest, first, method, action, body):
    response = rest.send(method, f"jobs/{first['jobKey']}{action}", **body)
    assert response.status_code == (204 if method == "PATCH" else 409)


def test_a_person_can_complete_a_leased_job(rest, first):
    command = commands.complete_job(int(first["jobKey"]), {})
    assert rest.http.post(f"jobs/{first['jobKey']}/completion", content=command.body).status_code == 204


def test_a_lease_survives_a_snapshot():
    scenario = Scenario(ONE_TASK)
    scenario.start()
    (job,) = scenario.do(scenario.engine.activate_jobs, "pay", 1, 1000, lease_seed="seed")
    scenario.restore_from_snapshot()
    with pytest.raises(CommandRejected, match="is leased"):
        scenario.engine.complete_job(job.key, lease="")
