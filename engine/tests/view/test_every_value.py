"""Each place in a model meets values of every type. The log can hold what follows, and the view can show it."""

from contextlib import suppress

import pytest
from flowplane_engine.core.engine import CommandRejected, Engine
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.storage.records import RecordReader, RecordWriter
from tests.core.camunda7 import build as camunda7
from tests.fuzzing.findings import list_failures
from tests.languages.bpmn import build as b
from tests.languages.dmn.build import decision, decision_task, decisions, table
from tests.languages.values import EXTREME_JSON, FORMULAS, UNSTORABLE_FORMULAS, UNSTORABLE_JUEL
from tests.seeds import sample
from tests.view.scenario import ViewScenario

SEARCHES = ["variables", "jobs", "incidents", "user-tasks", "message-subscriptions", "decision-instances"]
LISTS = ["task", "external-task", "job", "variable-instance", "event-subscription", "process-instance"]
DEEP = "[" * 198 + "]" * 198


def list_feel_files(formula):
    value = f"={formula}"
    places = [
        b.service_task("input", inputs={"a.b": value}),
        b.service_task("type", value),
        b.service_task("retries", retries=value),
        b.service_task("priority", extensions=b.job_priority(value)),
        b.service_task("items", loop=b.loop(value, "item")),
        b.task("results", loop=b.loop("=[1]", results="all", result=value)),
        b.script_task("script", value, "result"),
        b.call("call", value),
        b.user_task("rank", native=True, priority=value),
        b.user_task("due", native=True, schedule={"dueDate": value}),
        *(b.user_task(it, native=True, assignment={it: value}) for it in ("assignee", "candidateGroups")),
        *(b.catch(it, b.timer(**{it: value})) for it in ("duration", "date")),
        b.catch("name", b.message(value, "=1")),
        b.catch("key", b.message("paid", value)),
        b.catch("signal", b.signal(value)),
        b.end("error", b.error(value)),
        decision_task("decide", "d"),
    ]
    paths = [["fork", it] for it in places]
    paths.append([b.boundary("cycle", "wait", b.timer(cycle=value), interrupting=False)])
    rules = table([formula], ["a"], ["-", formula], policy="COLLECT")
    return [decisions(decision("d", rules)), b.process(b.start(), b.parallel("fork"), b.service_task("wait"), *paths)]


def list_juel_files(expression):
    node, tag = camunda7.node, camunda7.tag
    value = f"${{{expression}}}"
    attributes = ("assignee", "candidateGroups", "dueDate", "priority", "formKey")
    places = {
        "input": camunda7.external("input", camunda7.parameters({"a": value})),
        "topic": node("serviceTask", "topic", c_type="external", c_topic=value),
        "rank": camunda7.external("rank", c_taskPriority=value),
        "items": camunda7.external("items", tag("multiInstanceLoopCharacteristics", c_collection=value)),
        "count": camunda7.external("count", tag("multiInstanceLoopCharacteristics", tag("loopCardinality", value))),
        "call": node("callActivity", "call", tag("c:in", businessKey=value), calledElement="called"),
        "name": node("userTask", "name", name=value),
        "write": node("task", "write", camunda7.listener("end", f"execution.setVariable({expression}, 1)")),
        **{it: node("userTask", it, **{f"c_{it}": value}) for it in attributes},
        **{
            it: node("intermediateCatchEvent", it, tag("timerEventDefinition", tag(it, value)))
            for it in ("timeDate", "timeDuration", "timeCycle")
        },
    }
    paths = "".join(camunda7.flow("fork", name) + place for name, place in places.items())
    called = camunda7.line(camunda7.external("inner"), process_id="called")
    return [called, camunda7.line(node("parallelGateway", "fork"), beside=paths)]


def play(case):
    files, given, choice = case
    scenario = ViewScenario()
    engine = scenario.engine
    scenario.do(engine.deploy, [(str(number), file) for number, file in enumerate(files)], choice=choice)
    key = scenario.do(engine.create_instance, "process", f'{{"given": {given}}}'.encode()).key
    scenario.wait(1)
    for resource in SEARCHES:
        scenario.find(resource)
    for resource in LISTS:
        scenario.read(f"GET /{resource}")
    scenario.ask(f"instances/{key}")
    scenario.stalls()
    for job in scenario.all_jobs():
        engine.job_variables(job)
        with suppress(CommandRejected):
            scenario.do(engine.complete_job, job.key)
    reader = RecordReader()
    *_, batch = map(reader.read, RecordWriter(1).split(scenario.now, scenario.log))
    Engine().apply_all(batch.events)
    Engine.restore(engine.snapshot())


def assert_no_failure(*case):
    for error in list_failures(play, case):
        raise error


@pytest.mark.parametrize("formula", sample([*FORMULAS, *UNSTORABLE_FORMULAS], in_ci=UNSTORABLE_FORMULAS))
def test_results_of_feel(formula):
    assert_no_failure(list_feel_files(formula), "1", DialectChoice.IF_REFUSED)


@pytest.mark.parametrize("expression", UNSTORABLE_JUEL)
def test_results_of_juel(expression):
    assert_no_failure(list_juel_files(expression), "1", DialectChoice.CAMUNDA7)


@pytest.mark.parametrize("given", [*EXTREME_JSON, DEEP, '"\\u0000"', "1e999999999999999999"], ids=lambda it: it[:20])
@pytest.mark.parametrize(
    ("list_files", "choice"), [(list_feel_files, DialectChoice.IF_REFUSED), (list_juel_files, DialectChoice.CAMUNDA7)]
)
def test_variables_of_a_client(list_files, choice, given):
    assert_no_failure(list_files("given"), given, choice)
