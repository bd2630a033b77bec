"""The same walks through /engine-rest give the same tasks and typed variables here and on Camunda 7.24.0."""

import json
from pathlib import Path

import pytest
from flowplane_engine.languages.juel import type_of
from flowplane_engine.protocol.camunda7.variables import write_value
from msgspec.json import encode
from tests.core.camunda7 import walks
from tests.node.camunda7.client import Api
from tests.node.camunda7.generator import Generator
from tests.node.camunda7.manual_rules import RULES, play_rule
from tests.node.camunda7.walking import OracleCrashed, read_variable, running_instance, walk
from tests.node.camunda7.wide_generator import WideGenerator
from tests.node.process import NodeProcess
from tests.seeds import sample
from tests.servers.camunda7 import running_camunda7

pytestmark = pytest.mark.servers


@pytest.fixture(scope="module")
def theirs():
    with running_camunda7() as client, Api(client.base_url.port, decodes_java=True) as api:
        yield api


@pytest.fixture(scope="module")
def ours(tmp_path_factory):
    """A walk lists all tasks, so it cannot share the node of the other files."""
    folder = tmp_path_factory.mktemp("walks") / "data"
    with NodeProcess(folder, "--view", "yes", "--partitions", "2") as node, Api(node.port, retries=True) as api:
        api.choose_zone()
        yield api


@pytest.mark.parametrize("seed", sample(range(300), in_ci=range(60)))
@pytest.mark.parametrize("generator", [Generator, WideGenerator])
def test_a_random_walk_through_a_generated_model(ours, theirs, generator, seed):
    print(*(file.decode() for file in generator(seed).files), sep="\n\n")
    steps = list(walk(ours, seed, generator))
    expected_steps = []
    try:
        expected_steps.extend(walk(theirs, seed, generator))
    except OracleCrashed:
        del steps[len(expected_steps) :]
    assert expected_steps
    for (request, shown), (_, expected) in zip(steps, expected_steps, strict=True):
        print(request)
        assert shown == expected


def write_variables(variables):
    written = {}
    for name, given in variables.items():
        value, kind = given if isinstance(given, tuple) else (given, None)
        written[name] = write_value(encode(value), kind)
    return json.loads(encode(written))


def read_variables(task):
    variables = {}
    for name, variable in task["variables"].items():
        value, kind = read_variable(variable)
        if kind == "Date":
            value = value.replace("+0000", "Z")
        variables[name] = value if kind == type_of(encode(value)) else [value, kind]
    return variables


def play(api, fixed):
    seen = []
    with running_instance(api, fixed.files, write_variables(fixed.variables)):
        for step, variables in fixed.steps:
            topic = step.rstrip("!")
            assert {task["topicName"] for task in api.get("external-task")} == {topic}
            task, *others = sorted(api.fetch(topic), key=lambda task: read_variables(task).get("loopCounter", 0))
            for other in others:
                api.post(f"external-task/{other['id']}/unlock")
            seen.append(read_variables(task))
            action = "complete"
            body = {"variables": write_variables(variables)}
            if step != topic:
                action = "bpmnError"
                body |= {"errorCode": "E1", "errorMessage": "Declined"}
            assert api.report(task, action, **body) == 204
        assert not api.get("process-instance")
    return seen


@pytest.mark.parametrize("name", walks.WALKS)
def test_the_quick_tests_expect_what_camunda_7_does(theirs, name):
    recorded = json.loads(Path(walks.__file__).with_name("walks.json").read_text())
    assert play(theirs, walks.WALKS[name]) == recorded[name]


@pytest.mark.parametrize("name", RULES)
def test_a_rule_of_the_manual(ours, theirs, name):
    assert play_rule(ours, name) == play_rule(theirs, name)
