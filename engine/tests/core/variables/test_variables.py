"""Variable scopes and the propagation of results."""

from functools import partial

import pytest
from flowplane_engine.languages.variable_json import NO_VARIABLES
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    call,
    end,
    loop,
    message,
    process,
    receive_task,
    script_task,
    service_task,
    start,
    subprocess,
)


def test_input_mappings_make_variables_that_only_the_task_sees():
    scenario = Scenario(
        process(start(), service_task("pay", inputs={"amount": "=price * 2", "double": "=amount * 2"}), end())
    )
    key = scenario.start({"price": 3})
    assert scenario.complete("pay") == {"price": 3, "amount": 6, "double": 12}
    assert scenario.results == {key: {"price": 3}}


def test_results_go_to_the_nearest_scope_that_has_a_variable_of_their_name():
    inner = subprocess("scope", start("s1"), service_task("pay"), service_task("look"), end("e1"), inputs={"x": "=5"})
    scenario = Scenario(process(start(), inner, end()))
    key = scenario.start({"x": 1})
    scenario.complete("pay", {"x": 7, "new": 8})
    assert scenario.complete("look") == {"x": 7, "new": 8}
    assert scenario.results == {key: {"x": 1, "new": 8}}


def test_output_mappings_limit_which_variables_leave_the_task():
    scenario = Scenario(
        process(start(), service_task("pay", inputs={"x": "=1"}, outputs={"paid": "=result.sum + x"}), end())
    )
    key = scenario.start()
    scenario.complete("pay", {"result": {"sum": 4}, "secret": True})
    assert scenario.results == {key: {"paid": 5}}


def test_an_output_mapping_can_change_one_property():
    scenario = Scenario(process(start(), service_task("pay", outputs={"order.payment.id": "=id"}), end()))
    key = scenario.start({"order": {"item": "tea", "payment": {"by": "card"}}})
    scenario.complete("pay", {"id": 9})
    assert scenario.results == {key: {"order": {"item": "tea", "payment": {"by": "card", "id": 9}}}}


def test_an_input_mapping_with_a_path_makes_a_new_variable():
    scenario = Scenario(process(start(), service_task("pay", inputs={"order.id": "=1"}), end()))
    scenario.start({"order": {"item": "tea"}})
    assert scenario.complete("pay")["order"] == {"id": 1}


def test_a_script_maps_its_result():
    scenario = Scenario(process(start(), script_task("sum", "=sum(prices)", "total"), end()))
    key = scenario.start({"prices": [1, 2, 3.5]})
    assert scenario.results == {key: {"prices": [1, 2, 3.5], "total": 6.5}}


def test_numbers_and_texts_stay_as_they_were_written():
    scenario = Scenario(process(start(), service_task("look"), end()))
    document = '{"big":12345678901234567890123,"exact":0.10,"text":"é€😀\\u0000"}'.encode()
    scenario.do(scenario.engine.create_instance, "process", document)
    (job,) = scenario.take("look")
    assert scenario.engine.job_variables(job) == document
    assert scenario.engine.job_variables(job, ["exact"]) == b'{"exact":0.10}'


def test_set_variables_propagates_unless_it_is_local():
    scope = subprocess("scope", start("s1"), service_task("look"), end("e1"))
    scenario = Scenario(process(start(), scope, end()))
    root = scenario.start({"x": 1})
    (inner,) = [child.key for child in scenario.engine.state.instances[root].children]
    scenario.do(scenario.engine.set_variables, inner, b'{"x":2}')
    assert scenario.variables(root) == {"x": 2}
    scenario.do(scenario.engine.set_variables, inner, b'{"x":3}', is_local=True)
    assert scenario.variables(root) == {"x": 2}
    assert scenario.complete("look") == {"x": 3}


def test_a_retried_mapping_reads_the_original_variables():
    scenario = Scenario(process(start(), service_task("pay", "=kind", inputs={"n": "=n + 1"}), end()))
    key = scenario.start({"n": 1})
    scenario.resolve()
    scenario.do(scenario.engine.set_variables, key, b'{"kind":"card"}')
    scenario.resolve()
    assert scenario.complete("card")["n"] == 2


def test_an_elements_expressions_see_its_input_mappings():
    path = [
        service_task("pay", "=kind", inputs={"kind": "card"}),
        receive_task("wait", message("paid", "=order"), inputs={"order": "o-1"}),
        call("call", "=name", inputs={"name": "called"}),
    ]
    scenario = Scenario(process(start(), service_task("ship"), process_id="called"), process(start(), *path))
    scenario.start({"kind": "cash"})
    scenario.complete("card")
    scenario.publish("paid", "o-1")
    assert scenario.jobs() == ["ship"]


def test_restored_scopes_without_variables_share_one_document():
    scenario = Scenario(process(start(), service_task("pay")))
    scenario.start()
    scenario.restore_from_snapshot()
    assert scenario.all_jobs()[0].owner.variables is NO_VARIABLES


@pytest.mark.parametrize(
    ("inputs", "outputs", "expected"),
    [
        ({}, {"data.a": "=data.a"}, {"a": 2}),
        ({}, {"data.a": "=data.a", "data.b": "=data.extra"}, {"a": 2, "b": 3}),
        ({}, {"data.deep.a": "=data.a"}, {"deep": {"keep": 1, "a": 2}}),
        ({"data.local": "=1"}, {"data.a": "=5", "data.b": "=data.a"}, {"a": 5, "b": 5}),
    ],
)
@pytest.mark.parametrize("activity", [service_task, partial(call, process_id="called")], ids=["task", "call"])
def test_a_nested_output_changes_only_its_property_of_the_receiving_variable(activity, inputs, outputs, expected):
    called = process(start(), service_task("pay"), process_id="called")
    scenario = Scenario(called, process(start(), activity("pay", inputs=inputs, outputs=outputs)))
    data = {"keep": 1, "deep": {"keep": 1}}
    key = scenario.start({"data": data})
    scenario.complete("pay", {"data": {"a": 2, "extra": 3}})
    assert scenario.results[key] == {"data": data | expected}


def test_a_nested_output_keeps_the_other_properties_of_an_item():
    each = loop("=[{keep: 1}]", "line", results="all", result="=line")
    scenario = Scenario(process(start(), service_task("pay", outputs={"line.a": "=line.a"}, loop=each)))
    key = scenario.start()
    scenario.complete("pay", {"line": {"a": 2, "extra": 3}})
    assert scenario.results[key] == {"all": [{"keep": 1, "a": 2}]}
