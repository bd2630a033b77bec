"""The rules of Camunda 8's documentation: concepts/variables and modeler/bpmn/data-flow."""

import pytest
from tests.conformance.variable_models import keys_of, on_signal, part, play, set_local
from tests.languages.bpmn import build as b
from tests.languages.bpmn.build import service_task


def test_names_are_case_sensitive():
    scenario, _ = play(service_task("a", inputs={"seen": "=Total"}), variables={"total": 1})
    assert scenario.complete("a")["seen"] is None


def test_a_value_is_any_json():
    values = {"a": "text", "b": 0.23, "c": True, "d": [1], "e": {"f": 2**63 - 1}, "g": None}
    scenario, _ = play(service_task("a"), variables=values)
    assert scenario.complete("a") == values


def test_the_nearest_scope_hides_the_outer_ones():
    scenario, _ = play(
        part(service_task("a", inputs={"x": "=3"}), inputs={"x": "=2", "y": "=2"}), variables={"x": 1, "z": 1}
    )
    assert scenario.complete("a") == {"x": 3, "y": 2, "z": 1}


def test_local_variables_end_with_their_scope():
    scenario, _ = play(part(b.task("a"), inputs={"x": "=2"}), service_task("b"))
    assert scenario.complete("b") == {}


def test_a_result_updates_the_nearest_variable_of_its_name():
    scenario, key = play(part(service_task("a"), service_task("b"), inputs={"x": "=2"}), variables={"x": 1})
    scenario.complete("a", {"x": 3})
    assert scenario.complete("b") == {"x": 3}
    assert scenario.results[key] == {"x": 1}


def test_a_new_variable_belongs_to_the_process_instance():
    scenario, key = play(part(service_task("a")))
    scenario.complete("a", {"x": 3})
    assert scenario.results[key] == {"x": 3}


def test_a_local_write_does_not_propagate():
    scenario, key = play(service_task("a"), variables={"x": 1})
    set_local(scenario, keys_of(scenario, "a")[0], x=2)
    assert scenario.complete("a") == {"x": 2}
    assert scenario.results[key] == {"x": 1}


@pytest.mark.parametrize("source", ["=missing", "=order.missing", None])
def test_a_missing_source_gives_null(source):
    scenario, _ = play(service_task("a", inputs={"x": source}), variables={"x": 1, "order": {}})
    assert scenario.complete("a")["x"] is None


def test_a_source_can_be_a_static_text():
    scenario, _ = play(service_task("a", inputs={"x": "Ada"}))
    assert scenario.complete("a") == {"x": "Ada"}


def test_an_escape_in_a_string_literal_is_applied_once():
    scenario, _ = play(service_task("a", inputs={"x": r'="a\nb"'}))
    assert scenario.complete("a") == {"x": "a\nb"}


def test_a_mapping_sees_the_mappings_before_it():
    scenario, key = play(service_task("a", inputs={"x": "=1", "y": "=x + 1"}, outputs={"v": "=y", "w": "=v + 1"}))
    scenario.complete("a")
    assert scenario.results[key] == {"v": 2, "w": 3}


def test_nested_input_targets_build_a_new_object():
    scenario, _ = play(service_task("a", inputs={"order.a": "=1", "order.b": "=2"}), variables={"order": {"c": 3}})
    assert scenario.complete("a") == {"order": {"a": 1, "b": 2}}


def test_a_nested_output_target_keeps_its_siblings():
    scenario, key = play(service_task("a", outputs={"order.a": "=1", "new.a": "=2"}), variables={"order": {"c": 3}})
    scenario.complete("a")
    assert scenario.results[key] == {"order": {"a": 1, "c": 3}, "new": {"a": 2}}


def test_only_mapped_results_leave_an_element_with_output_mappings():
    scenario, key = play(service_task("a", outputs={"y": "=x"}), variables={"x": 1})
    scenario.complete("a", {"x": 2, "z": 3})
    assert scenario.results[key] == {"x": 1, "y": 2}


def test_an_output_mapping_takes_a_local_variable_out_of_a_subprocess():
    scenario, key = play(part(b.task("a"), inputs={"x": "=2"}, outputs={"y": "=x"}))
    assert scenario.results[key] == {"y": 2}


def test_an_event_subprocess_has_mappings_too():
    scenario, key = play(service_task("a"), on_signal(inputs={"x": "=2"}, outputs={"y": "=x"}))
    scenario.signal("news")
    assert scenario.variables(key) == {"y": 2}


@pytest.mark.parametrize(("outputs", "expected"), [({}, {"x": 1}), ({"y": "=x"}, {"y": 1})])
def test_an_event_merges_its_payload_or_its_mapped_variables(outputs, expected):
    scenario, key = play(b.catch("wait", b.message("paid", '="k"'), outputs=outputs))
    scenario.publish("paid", "k", {"x": 1})
    assert scenario.results[key] == expected


def test_a_call_without_propagation_discards_the_variables_of_its_child():
    scenario, key = play(b.call("call", "called", returns_all=False))
    scenario.complete("child", {"x": 1})
    assert scenario.results[key] == {}


def test_a_none_event_propagates_its_mapped_variables():
    scenario, key = play(b.throw("note", outputs={"x": "=1"}), b.end(outputs={"y": "=2"}))
    assert scenario.results[key] == {"x": 1, "y": 2}


def test_a_worker_can_fetch_some_variables_only():
    scenario, _ = play(service_task("a"), variables={"x": 1, "y": 2})
    assert scenario.engine.job_variables(scenario.take("a")[0], {"x"}) == b'{"x":1}'


def test_concurrent_tokens_share_variables():
    scenario, _ = play(b.parallel("fork"), service_task("a"), ["fork", service_task("b")])
    scenario.complete("a", {"x": 1})
    assert scenario.complete("b") == {"x": 1}
