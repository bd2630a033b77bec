"""The documented rules of tasks.

Pages: service-tasks, send-tasks, script-tasks, business-rule-tasks and manual-tasks in components/modeler/bpmn.
"""

import json

import pytest
from tests.conformance.elements import (
    NEXT,
    WORK,
    assert_refused,
    attach,
    begin,
    find_key,
    list_blocked,
    scope,
    set_local,
)
from tests.core.versions import deploy, rule
from tests.languages.bpmn import build as b
from tests.languages.dmn.build import DISCOUNT, decision_task

WORKER_TASKS = pytest.mark.parametrize("kind", ["serviceTask", "sendTask", "scriptTask", "businessRuleTask"])


@WORKER_TASKS
def test_a_task_with_a_job_type_waits_for_its_job(kind):
    scenario, _ = begin(b.service_task("work", kind=kind), NEXT)
    scenario.work("work", "next")


@WORKER_TASKS
def test_a_task_needs_an_implementation(kind):
    assert_refused(b.start(), b.element(kind, "work"), reason="no job type")


@WORKER_TASKS
def test_headers_reach_the_worker_unevaluated(kind):
    scenario, _ = begin(b.service_task("work", kind=kind, headers={"a": "text", "b": "=1 + 1"}))
    assert json.loads(scenario.take("work")[0].headers) == {"a": "text", "b": "=1 + 1"}


@WORKER_TASKS
def test_a_jobs_result_is_merged_into_the_instance(kind):
    scenario, key = begin(b.service_task("work", kind=kind), variables={"a": 1, "b": 1})
    scenario.complete("work", {"b": 2, "c": 3})
    assert scenario.results[key] == {"a": 1, "b": 2, "c": 3}


@WORKER_TASKS
def test_mappings_shape_a_jobs_input_and_result(kind):
    scenario, key = begin(b.service_task("work", kind=kind, inputs={"a": "=1"}, outputs={"c": "=b"}))
    assert scenario.complete("work", {"b": 2}) == {"a": 1}
    assert scenario.results[key] == {"c": 2}


def test_a_job_has_three_retries_by_default():
    scenario, _ = begin(WORK)
    assert scenario.take("work")[0].retries == 3


def test_job_type_and_retries_can_be_expressions():
    scenario, _ = begin(b.service_task("work", '="ship-" + way', "=n + 1", inputs={"way": "air"}), variables={"n": 4})
    assert scenario.take("ship-air")[0].retries == 5


@pytest.mark.parametrize("value", [None, 1, True, ["a"]])
def test_a_job_type_must_be_a_string(value):
    scenario, _ = begin(b.service_task("work", "=value"), variables={"value": value})
    assert (list_blocked(scenario), scenario.jobs()) == (["work"], [])


@pytest.mark.parametrize("value", [None, "many", True, [1]])
def test_retries_must_be_a_number(value):
    scenario, _ = begin(b.service_task("work", retries="=value"), variables={"value": value})
    assert (list_blocked(scenario), scenario.jobs()) == (["work"], [])


def test_difference_retries_can_be_a_string_of_digits():
    scenario, _ = begin(b.service_task("work", retries='="2"'))
    assert scenario.take("work")[0].retries == 2


def test_a_manual_task_does_not_wait():
    scenario, _ = begin(b.element("manualTask", "carry"), NEXT)
    assert scenario.active() == ["next"]


def test_a_script_stores_its_result_in_the_instance():
    scenario, key = begin(scope(b.script_task("add", "=a + b", "c"), inputs={"b": "=2"}), variables={"a": 1})
    assert scenario.results[key] == {"a": 1, "c": 3}


def test_mappings_shape_a_scripts_input_and_result():
    scenario, key = begin(b.script_task("add", "=a + 1", "b", inputs={"a": "=1"}, outputs={"c": "=b"}))
    assert scenario.results[key] == {"c": 2}


@pytest.mark.parametrize(("expression", "result"), [(None, "result"), ("=1", None)])
def test_a_script_needs_an_expression_and_a_result_variable(expression, result):
    assert_refused(b.start(), b.script_task("add", expression, result), reason="needs an expression")


def test_a_failed_script_is_evaluated_again_after_its_incident():
    scenario, key = begin(b.script_task("check", "=assert(a, a != null)", "b"))
    assert list_blocked(scenario) == ["check"]
    scenario.set(key, a=1)
    scenario.resolve()
    assert scenario.results[key] == {"a": 1, "b": 1}


@pytest.mark.parametrize("listeners", [{}, {"start": "before"}])
@pytest.mark.parametrize("options", [{}, {"outputs": {"b": "=b"}}, {"loop": b.loop("=[1]")}])
def test_resolving_a_scripts_incident_applies_its_input_mappings_again(listeners, options):
    task = b.script_task(
        "check", "=assert(own, own != null)", "b", inputs={"own": "=a"}, listeners=listeners, **options
    )
    scenario, key = begin(task, NEXT)
    scenario.work(*listeners.values())
    scenario.set(key, a=1)
    scenario.resolve()
    scenario.work(*listeners.values())
    assert scenario.active() == ["next"]


def test_a_decision_stores_its_result_in_the_instance():
    scenario, key = begin(scope(decision_task("rate", "discount"), inputs={"total": "=100"}), files=[DISCOUNT])
    assert scenario.results[key] == {"result": 10}


def test_mappings_shape_a_decisions_input_and_result():
    task = decision_task("rate", "discount", inputs={"total": "=100"}, outputs={"percent": "=result"})
    scenario, key = begin(task, files=[DISCOUNT])
    assert scenario.results[key] == {"percent": 10}


@pytest.mark.parametrize(("decision_id", "result"), [(None, "result"), ("discount", None)])
def test_a_called_decision_needs_an_id_and_a_result_variable(decision_id, result):
    assert_refused(b.start(), decision_task("rate", decision_id, result), reason="needs a decision id")


def test_a_decision_id_is_evaluated_after_the_input_mappings():
    scenario, key = begin(decision_task("rate", "=which", inputs={"which": "rule"}), files=[rule("yes")])
    assert scenario.results[key] == {"result": "yes"}


def test_a_decision_id_must_be_a_string():
    scenario, _ = begin(decision_task("rate", "=which"), variables={"which": ["rule"]}, files=[rule("yes")])
    assert list_blocked(scenario) == ["rate"]


def test_a_failed_decision_is_evaluated_again_after_its_incident():
    scenario, key = begin(decision_task("rate", "rule"))
    assert list_blocked(scenario) == ["rate"]
    deploy(scenario, rule("yes"))
    scenario.resolve()
    assert scenario.results[key] == {"result": "yes"}


@pytest.mark.parametrize("listeners", [{}, {"start": "before"}])
def test_resolving_a_decisions_incident_applies_its_input_mappings_again(listeners):
    task = decision_task("rate", "discount", inputs={"total": "=price"}, listeners=listeners)
    scenario, key = begin(task, variables={"price": 1})
    scenario.work(*listeners.values())
    deploy(scenario, DISCOUNT)
    scenario.set(key, price=100)
    scenario.resolve()
    scenario.work(*listeners.values())
    assert scenario.results[key]["result"] == 10


@pytest.mark.parametrize(
    "task",
    [
        b.script_task("rate", "=total / 10", "result", inputs={"total": "=price"}),
        decision_task("rate", "discount", inputs={"total": "=price"}),
    ],
)
def test_difference_a_task_with_a_conditional_boundary_event_keeps_its_inputs_after_an_incident(task):
    scenario, key = begin(task, attach("rate", b.condition("=stop")), variables={"price": "high"}, files=[DISCOUNT])
    set_local(scenario, find_key(scenario, "rate"), total=100)
    scenario.resolve()
    assert scenario.results[key]["result"] == 10
