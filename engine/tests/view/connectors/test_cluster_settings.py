"""Cluster variables, priorities and job limits on a real node, whose connectors run in another process."""

import pytest
from tests.core.job_models import model_with
from tests.languages.bpmn.build import process, start
from tests.node.rest.client import assert_refused, result_of
from tests.view.connectors.parts import REST, echo, rest_task

from tests.waiting import wait_until

pytestmark = pytest.mark.product


def test_connectors_and_the_api_read_cluster_variables(client, server):
    client.post("cluster-variables/global", name="URL", value=server.url)
    model = echo(resultExpression="={it: camunda.vars.env.URL}")
    assert client.list_warnings(model) == []
    assert client.hook("echo", json={}).json() == {"it": server.url}
    assert client.ask("processes/process")["warnings"] == []
    task = rest_task("=camunda.vars.env.URL", resultExpression="={it: camunda.vars.env.URL}")
    assert client.finish(task) == {"it": server.url}
    assert client.post("expression/evaluation", expression="=camunda.vars.cluster.URL")["result"] == server.url


@pytest.mark.parametrize(
    ("path", "members", "status", "text"),
    [
        ("global", {"name": "a b"}, 400, "letters, digits"),
        ("global", {"value": None}, 400, "value"),
        ("global", {"value": "x" * 300_000}, 400, "256 kB"),
        ("global", {"kind": "SECRET_REFERENCE"}, 400, "must be JSON"),
        ("tenants/other", {}, 404, "no tenants"),
    ],
)
def test_a_wrong_cluster_variable_is_refused(client, path, members, status, text):
    response = client.send("POST", f"cluster-variables/{path}", **({"name": "A", "value": 1} | members))
    assert_refused(response, status, text)
    assert client.send("GET", "cluster-variables/global/A").status_code == 404


def test_polls_and_searches_follow_priorities_across_partitions(client):
    client.deploy(model_with("=rank"))
    for rank in (9, -1, 7, 0, 5, 1):
        client.start(rank=rank)
    poll = {"type": "pay", "timeout": 600_000, "maxJobsToActivate": 1}
    jobs = [client.post("jobs/activation", **poll, requestTimeout=wait)["jobs"][0] for wait in (-1, 60_000) * 3]
    assert [job["priority"] for job in jobs] == [9, 7, 5, 1, 0, -1]
    found = client.post("jobs/search", filter={"priority": {"$gt": 1}}, sort=[{"field": "priority"}])["items"]
    assert [job["priority"] for job in found] == [5, 7, 9]


def test_the_rest_connector_keeps_to_a_job_limit(client, server):
    result_of(client.request("POST", "job-limits", json={"type": REST, "concurrent_jobs": 2}))
    client.deploy(process(start(), rest_task(f"{server.url}/slow", {"readTimeoutInSeconds": "=100"})))
    for _ in range(6):
        client.start()
    wait_until(lambda: len(server.requests) >= 2)
    assert sum(job.get("waits_for_limit", False) for job in client.ask("jobs", type=REST)["items"]) == 4
    assert len(server.requests) == 2
    server.may_respond.set()
    wait_until(lambda: len(server.requests) == 6)
