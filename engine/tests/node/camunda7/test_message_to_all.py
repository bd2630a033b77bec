"""A message with `all` reaches all of its receivers or none."""

import pytest
from tests.node.camunda7.client import MESSAGE, RECEIVE, REVIEW, Api, assert_refused, model, typed, values
from tests.node.process import NodeProcess

# The node believes that another one reads only the data of release 1.8.0.
BEFORE_THE_UPGRADE = """
from flowplane_engine.__main__ import main
from flowplane_engine.node.partitions.node import Node
Node._find_format_of_cell = lambda _: 6
main()
"""


@pytest.mark.parametrize("has_ended", [False, True])
def test_the_results_describe_each_receiver_afterwards(api, name, has_ended):
    api.deploy(model(name, RECEIVE, *([] if has_ended else [REVIEW]), trigger=MESSAGE))
    waiting = set()
    options = {"messageName": name, "all": True, "resultEnabled": True, "variablesInResultEnabled": True}
    for business_key in "abcd":
        waiting.add(api.post("message", businessKey=business_key, **options)[0]["processInstance"]["id"])
    variables = {"n": typed("Long", 1)}

    results = api.post("message", processVariables=variables, **options)

    assert [it["resultType"] for it in results] == ["Execution"] * 4 + ["ProcessDefinition"]
    assert {it["execution"]["processInstanceId"] for it in results[:4]} == waiting
    assert [it["variables"] for it in results] == [variables] * 5


def test_one_receiver_without_room_keeps_it_from_all(ours, name):
    ours.deploy(model(name, RECEIVE, REVIEW))
    *_, full = (ours.start(name) for _ in range(3))
    for variable in "ab":
        ours.put(f"process-instance/{full}/variables/{variable}", value="x" * 4_000_000)
    message = {"messageName": name, "all": True, "processVariables": values(c="x" * 500_000)}

    assert_refused(ours.send("POST", "message", json=message), 400, "Nobody has got the message.")

    assert ours.get("task", processDefinitionKey=name) == ours.get("incident", processInstanceId=full) == []


def test_a_message_beyond_one_commands_size_still_reaches_all(ours, name):
    ours.deploy(model(name, RECEIVE, REVIEW))
    for _ in range(6):
        ours.start(name)
    message = {"messageName": name, "all": True, "processVariables": values(text="x" * 3_000_000)}

    response = ours.send("POST", "message", json=message)

    assert response.status_code == 204
    assert len(ours.get("task", processDefinitionKey=name)) == 6


@pytest.mark.faults
def test_it_works_during_an_upgrade_while_new_routes_wait(tmp_path):
    program = "-c", BEFORE_THE_UPGRADE
    with NodeProcess(tmp_path, "--view", "yes", program=program) as node, Api(node.port, retries=True) as api:
        api.deploy(model("order", RECEIVE, REVIEW))
        instances = [api.start("order") for _ in range(2)]

        api.post("message", messageName="order", all=True)

        assert len(api.get("task")) == 2
        assert_refused(api.http.get(f"execution/{instances[0]}/localVariables"), 503, "after the upgrade")
