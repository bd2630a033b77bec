"""A deployment warns about values that a model expects from the platform, and will not get."""

import pytest
from flowplane_engine.core.tables.files import read_models
from tests.languages.bpmn import build as b
from tests.languages.dmn.build import decision, decisions, literal, table
from tests.view.connectors.parts import rest_task, webhook

LIMIT = "camunda.vars.env.LIMIT"
TOKEN = "{{secrets.TOKEN}}"


def warnings_of(*path):
    (process,) = b.read_resource(b.process(b.start(), *path))
    return process.warnings


def reading(source):
    return b.service_task("it", inputs={"a": source})


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ([reading(f"={LIMIT}")], LIMIT),
        ([reading('="Bearer " + camunda.secrets.TOKEN')], "camunda.secrets.TOKEN"),
        ([reading("{{camunda.secrets.TOKEN}}")], "camunda.secrets.TOKEN"),
        ([reading('="https://" + `camunda` . vars.cluster.HOST')], "camunda.vars.cluster.HOST"),
        ([reading(f"=for i in 1..{LIMIT} return i")], LIMIT),
        ([reading('=agent.context.conversation.messages[role = "user"]')], "are in context.messages"),
        ([reading("=camunda.processInstance.tags")], "camunda.processInstance.tags"),
        ([b.script_task("it", f"={LIMIT}", "a")], LIMIT),
        ([b.service_task("it", loop=b.loop("=[1]", until=f"={LIMIT}"))], LIMIT),
        ([b.exclusive("choice"), b.when(f"=a > {LIMIT}", "it"), b.end()], LIMIT),
        ([b.catch("it", b.timer(f"={LIMIT}"))], LIMIT),
        ([b.catch("it", b.message("paid", f"={LIMIT}"))], LIMIT),
        ([b.throw("it", b.signal(f"={LIMIT}"))], LIMIT),
        ([rest_task("=url", resultExpression=f"{{a: {LIMIT}}}")], LIMIT),
        ([rest_task("=secrets.URL")], "secrets.URL"),
        ([rest_task("=url", errorExpression=f'=bpmnError("{TOKEN}")')], "errorExpression"),
        (
            [b.catch("it", b.message("m", "=a"), extensions=webhook("a", correlationKeyExpression=f'="{TOKEN}"'))],
            "TOKEN",
        ),
        ([b.call("it", "child", inputs={"a": f"Bearer {TOKEN}"}, passes_all=False)], "called process"),
        ([b.subprocess("part", b.start("s"), b.call("it", "child"), inputs={"a": TOKEN})], "called process"),
        ([b.script_task("s", f'="{TOKEN}"', "a"), b.call("it", "c", inputs={"b": "=a"}, passes_all=False)], "TOKEN"),
    ],
)
def test_a_missing_value_is_named(path, text):
    (warning,) = warnings_of(*path)
    assert warning.code == "MISSING_VALUE"
    assert text in warning.message


@pytest.mark.parametrize(
    "path",
    [
        [reading(LIMIT)],
        [reading(f'="{LIMIT}" /* {LIMIT} */ // {LIMIT}')],
        [reading(f"=[own.{LIMIT}, my_{LIMIT}, camunda.version, secrets.a]")],
        [reading("={camunda: {vars: 1}, a: camunda.vars}")],
        [b.task("it", name=f"={LIMIT}", content=f"<documentation>={LIMIT}</documentation>")],
        [rest_task(f'="{TOKEN}"'), b.call("it", "child", inputs={"a": "=secrets.a"})],
        [b.script_task("s", f'="{TOKEN}"', "a"), b.call("it", "child", passes_all=False)],
    ],
)
def test_similar_texts_get_no_warning(path):
    assert warnings_of(*path) == []


@pytest.mark.parametrize("logic", [literal(LIMIT), table(["total"], ["a"], [f"> {LIMIT}", "1"])])
def test_a_decision_gets_the_warning_too(logic):
    (warning,) = read_models("it.dmn", decisions(decision("it", logic)))[0].warnings
    assert warning[:2] == ("it", "MISSING_VALUE")
