"""Camunda 7.24.0 really runs these warned models differently, and a warning's way out runs alike in both engines."""

import pytest
from flowplane_engine.languages.bpmn.camunda7.difference_table import Decisions, Expressions, ParallelPaths, Variables
from tests.core.camunda7.build import decisions, line, listener, node, parameters, subprocess, table, tag
from tests.core.camunda7.differences import EXAMPLES, SET_LOCAL, fork, user
from tests.node.camunda7.client import Api, values
from tests.servers.camunda7 import running_camunda7

pytestmark = pytest.mark.servers


@pytest.fixture(scope="module")
def theirs():
    with running_camunda7() as client, Api(client.base_url.port) as api:
        yield api


def play(api, name, file, completed=()):
    """Return the names of the open tasks, and the variable `v`, after some tasks have been completed."""
    api.deploy(file.replace(b'id="process"', f'id="{name}"'.encode()))
    instance = api.start(name, variables=values(v="base"))
    for task_id in completed:
        (task,) = api.get("task", processInstanceId=instance, taskDefinitionKey=task_id)
        api.post(f"task/{task['id']}/complete")
    names = sorted(it["name"] or it["taskDefinitionKey"] for it in api.get("task", processInstanceId=instance))
    return names, api.variables(instance)["v"]["value"]


def set_and_show(value):
    return [node("task", f"set{value}", SET_LOCAL.replace("'1'", f"'{value}'")), user(f"show{value}", name="${v}")]


TWICE = tag("multiInstanceLoopCharacteristics", tag("loopCardinality", "2"), isSequential="true")
COUNT = listener("start", "execution.setVariableLocal('n', execution.hasVariable('n') ? 2 : 1)")
# The model, the tasks to complete, the result here, and that in Camunda 7.
CASES = {
    ParallelPaths.LOCAL_VARIABLES: (
        fork(set_and_show(1), set_and_show(2)),
        "",
        (["2", "2"], "2"),
        (["1", "2"], "base"),
    ),
    ParallelPaths.ORDER: (EXAMPLES[ParallelPaths.ORDER][0], "", (["a", "b"], "1"), (["a", "b"], "2")),
    ParallelPaths.COUNTED_TOKENS: (
        EXAMPLES[ParallelPaths.COUNTED_TOKENS][0],
        "ab",
        (["c"], "base"),
        (["after", "c"], "base"),
    ),
    ParallelPaths.ENDED_PATH: (EXAMPLES[ParallelPaths.ENDED_PATH][0], "ab", (["after"], "base"), ([], "base")),
    Variables.EXECUTION_ID: (
        line(user("a", name="is ${execution.id == execution.processInstanceId}")),
        "",
        (["is false"], "base"),
        (["is true"], "base"),
    ),
    Variables.ITEM_VARIABLES: (
        line(user("a", COUNT, TWICE, name="is ${n}")),
        "a",
        (["is 1"], "base"),
        (["is 2"], "base"),
    ),
    Expressions.TYPED_VALUE_AS_TEXT: (
        line(user("a", name="${execution.getVariableTyped('v').toString().contains('base') ? 'shown' : 'hidden'}")),
        "",
        ([], "base"),
        (["shown"], "base"),
    ),
    Expressions.CLASS_OF_RESULT: (
        line(user("a", parameters({"parts": "${'a,b'.split(',')}"}), name="is ${parts.toString() == '[a, b]'}")),
        "",
        (["is true"], "base"),
        (["is false"], "base"),
    ),
}


@pytest.mark.parametrize("row", CASES, ids=str)
def test_a_warned_model_runs_differently(ours, theirs, name, row):
    file, completed, here, there = CASES[row]

    warnings = ours.deploy(file)["warnings"]

    assert any(row.value.warning.rpartition("}")[2] in it["message"] for it in warnings)
    assert (play(ours, name, file, completed), play(theirs, name, file, completed)) == (here, there)


def test_a_warned_offset_gives_another_date(ours, theirs, name):
    def decide(api, formula):
        deployed = api.deploy(decisions(table(name, "1", {"result": "date"}, [["", formula]])), "model.dmn")
        warning = Decisions.OFFSET_OF_TEXT.value.warning.rpartition("}")[2]
        is_warned = any(warning in it["message"] for it in deployed.get("warnings", ()))
        (found,) = api.post(f"decision-definition/key/{name}/evaluate", variables={})
        return found["result"]["value"], is_warned

    assert decide(ours, '"2027-01-01T10:00:00Z"') == ("2027-01-01T10:00:00.000+0000", True)
    assert decide(theirs, '"2027-01-01T10:00:00Z"') == ("2027-01-01T09:00:00.000+0000", False)
    assert decide(ours, '"2027-01-01T10:00:00"') == decide(theirs, '"2027-01-01T10:00:00"')


def test_subprocesses_keep_the_local_variables_of_paths_apart(ours, theirs, name):
    file = fork([subprocess("one", *set_and_show(1))], [subprocess("two", *set_and_show(2))])

    assert "warnings" not in ours.deploy(file.replace(b'id="process"', f'id="{name}"'.encode()))
    assert play(ours, name, file) == play(theirs, name, file) == (["1", "2"], "base")
