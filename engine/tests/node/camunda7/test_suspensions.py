"""A suspended instance keeps the messages to all receivers, which Camunda 7 loses."""

import pytest
from tests.node.camunda7.client import RECEIVE, REVIEW, assert_refused, model, values


@pytest.mark.parametrize("active_count", [0, 1])
def test_instances_that_are_suspended_by_their_definition_keep_a_message_to_all(ours, name, active_count):
    ours.deploy(model(name, RECEIVE, REVIEW))
    suspended = [ours.start(name) for _ in range(2)]
    definition = ours.get(f"process-definition/key/{name}")["id"]
    ours.put("process-instance/suspended", processDefinitionId=definition, suspended=True)
    for _ in range(active_count):
        ours.start(name)

    results = ours.post("message", messageName=name, all=True, processVariables=values(n=1), resultEnabled=True)

    assert len(results) == 2 + active_count
    assert len(ours.ids("task", processDefinitionKey=name)) == active_count
    ours.put("process-instance/suspended", processDefinitionId=definition, suspended=False)
    assert len(ours.ids("task", processDefinitionKey=name)) == 2 + active_count
    assert [ours.variables(it)["n"]["value"] for it in suspended] == [1, 1]


@pytest.mark.parametrize("path", ["process-definition/key/order/suspended", "job-definition/suspended"])
def test_the_refusal_to_suspend_a_definition_names_the_route_for_its_instances(ours, path):
    assert_refused(ours.send("PUT", path, json={"suspended": True}), 501, "PUT /process-instance/suspended")
