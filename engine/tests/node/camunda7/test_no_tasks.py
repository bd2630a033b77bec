"""The common requests of /engine-rest wait for nothing but the disk, so they create no task."""

import pytest
from tests.node.camunda7.client import REVIEW, Api, decision, external, model, values
from tests.node.process import NodeProcess
from tests.node.rest.client import Rest

pytestmark = pytest.mark.interpreted

# On a slow machine, a request could otherwise have to wait for its turn.
NODE_THAT_LISTS_ITS_WAITS = """
import runpy
from flowplane_engine.node.partitions.time_sharing import TimeSharing
from flowplane_engine.support.replies import Reply

def start(reply, start=Reply.start):
    future = start(reply)
    with open({path!r}, "a") as waits:
        print(type(future).__name__, file=waits)
    return future

Reply.start = start
TimeSharing.try_admit = lambda *_: True
runpy.run_module("flowplane_engine", run_name="__main__")
"""


@pytest.fixture(scope="module")
def waits(tmp_path_factory):
    """A file with a line for each wait of a request: `Task` if it has created one, and otherwise `Future`."""
    return tmp_path_factory.mktemp("no_tasks") / "waits"


@pytest.fixture(scope="module")
def node(waits):
    program = "-c", NODE_THAT_LISTS_ITS_WAITS.format(path=str(waits))
    with NodeProcess(waits.with_name("data"), program=program) as node:
        yield node


@pytest.fixture
def api(node):
    with Api(node.port) as api:
        yield api


def test_starts_and_the_reports_of_workers_create_no_task(api, waits, name):
    api.deploy(model(name, external(name)))
    api.start(name)
    api.start(name)
    first, second = api.fetch(name)
    waits.unlink()

    api.start(name, variables=values(amount=1))
    statuses = [
        api.report(first, "extendLock", newDuration=60_000),
        api.report(first, "complete", variables=values(paid=True)),
        api.report(second, "failure", retries=1),
    ]

    assert statuses == [204, 204, 204]
    assert waits.read_text().split() == ["Future"] * 4


def test_the_commands_on_tasks_variables_and_instances_create_no_task(node, api, waits, name):
    api.deploy(model(name, REVIEW, external(name)))
    api.deploy(decision(name), "decision.dmn")
    instance = api.start(name)
    with Rest(node.port) as rest:
        (found,) = rest.post("user-tasks/search", filter={"processInstanceKey": instance})["items"]
    task = found["userTaskKey"]
    waits.unlink()

    responses = [
        api.send("POST", f"process-definition/key/{name}/submit-form", json={}),
        api.send("POST", f"task/{task}/assignee", json={"userId": "ada"}),
        api.send("GET", f"task/{task}/identity-links"),
        api.send("POST", f"task/{task}/unclaim"),
        api.send("GET", f"task/{task}/form-variables"),
        api.send("POST", f"task/{task}/complete", json={"withVariablesInReturn": True}),
        api.send("PUT", f"process-instance/{instance}/variables/amount", json={"value": 1}),
        api.send("POST", f"execution/{instance}/localVariables", json={"modifications": values(paid=True)}),
        api.send("GET", f"process-instance/{instance}/variables"),
        api.send("GET", f"process-instance/{instance}/variables/amount"),
        api.send("POST", f"decision-definition/key/{name}/evaluate", json={"variables": values(amount=1)}),
        api.send("PUT", f"process-instance/{instance}/suspended", json={"suspended": True}),
        api.send("DELETE", f"process-instance/{instance}"),
        api.send("DELETE", f"process-instance/{instance}?failIfNotExists=false"),
    ]

    assert [response.text for response in responses if not response.is_success] == []
    assert waits.read_text().split() == ["Future"] * len(responses)


def test_claims_instructions_signals_and_simple_reads_create_no_task(node, api, waits, name):
    api.deploy(model(name, REVIEW, external(name)))
    instance = api.start(name)
    with Rest(node.port) as rest:
        (found,) = rest.post("user-tasks/search", filter={"processInstanceKey": instance})["items"]
    task = found["userTaskKey"]
    instruction = {"type": "startBeforeActivity", "activityId": found["elementId"], "variables": values(amount=1)}
    waits.unlink()

    responses = [
        api.send("GET", "version"),
        api.send("GET", "engine"),
        api.send("GET", f"process-definition/key/{name}/form-variables"),
        api.send("POST", f"process-definition/key/{name}/start", json={"startInstructions": [instruction]}),
        api.send("POST", f"process-instance/{instance}/modification", json={"instructions": [instruction]}),
        api.send("POST", "signal", json={"name": name}),
        api.send("POST", f"task/{task}/claim", json={"userId": "ada"}),
    ]
    lost_claim = api.send("POST", f"task/{task}/claim", json={"userId": "bob"})
    no_details = api.send("GET", f"external-task/{instance}/errorDetails")

    assert [response.text for response in responses if not response.is_success] == []
    assert lost_claim.json()["type"] == "TaskAlreadyClaimedException"
    assert no_details.status_code == 404
    assert set(waits.read_text().split()) == {"Future"}
