"""The rules of Camunda 8's documentation: concepts/process-instance-modification."""

import pytest
from flowplane_engine.core.commands.modification import Activation, Move
from flowplane_engine.core.engine import CommandRejected
from tests.conformance.variable_models import keys_of, modify, on_signal, part, play
from tests.languages.bpmn import build as b
from tests.languages.bpmn.build import service_task


def test_an_activated_element_begins_as_usual():
    scenario, key = play(
        service_task("a"),
        service_task("b", inputs={"x": "=1"}),
        [b.boundary("on", "b", b.signal("news")), service_task("c")],
    )
    scenario.activate(key, "b")
    assert scenario.job_variables(scenario.take("b")[0]) == {"x": 1}
    scenario.signal("news")
    assert scenario.active() == ["a", "c"]


def test_a_nested_element_joins_the_active_subprocess():
    scenario, key = play(part(service_task("a"), service_task("b")))
    scenario.activate(key, "b")
    assert scenario.active() == ["a", "b", "part"]


def test_missing_subprocesses_are_created_with_their_events_but_without_their_start():
    scenario, key = play(
        service_task("a"),
        part(part(service_task("b"), service_task("c"), name="inner")),
        [b.boundary("on", "part", b.signal("news"))],
    )
    scenario.activate(key, "c")
    assert scenario.active() == ["a", "c", "inner", "part"]
    scenario.signal("news")
    assert scenario.active() == ["a"]


@pytest.mark.parametrize("make", [part, on_signal, lambda *path, **options: b.ad_hoc("tools", *path, **options)])
def test_a_created_subprocess_applies_no_input_mappings(make):
    scenario, key = play(service_task("a"), make(service_task("b"), inputs={"x": "=1"}), variables={"x": 5})
    scenario.activate(key, "b")
    assert scenario.complete("b")["x"] == 5


def test_an_activation_in_one_of_several_subprocess_instances_is_refused():
    scenario, key = play(service_task("c"), part(service_task("a"), service_task("b")), start_at=["c", "part", "part"])
    with pytest.raises(CommandRejected):
        modify(scenario, key, Activation("c"), Activation("b"))
    with pytest.raises(CommandRejected):
        modify(scenario, key, moves=[Move("c", Activation("b"))])
    modify(scenario, key, Activation("b", ancestor_key=keys_of(scenario, "part")[1]))
    assert scenario.jobs() == ["a", "a", "b", "c"]


def test_an_activated_event_subprocess_does_not_interrupt():
    scenario, key = play(service_task("a"), on_signal(service_task("b"), interrupting=True))
    scenario.activate(key, "events")
    assert scenario.jobs() == ["a", "b"]


def test_variables_are_global_by_default_and_precede_the_inputs():
    scenario, key = play(service_task("a"), service_task("b", inputs={"y": "=x"}))
    scenario.activate(key, "b", [("", b'{"x": 5}')])
    assert scenario.complete("b")["y"] == 5
    assert scenario.variables(key) == {"x": 5}


def test_variables_with_a_scope_are_local_to_it():
    scenario, key = play(service_task("a"), part(service_task("b"), inputs={"x": "=1"}))
    modify(scenario, key, moves=[Move("a", Activation("b", [("part", b'{"x": 5}')]))])
    assert scenario.complete("b") == {"x": 5}
    assert scenario.results[key] == {}


def test_the_scope_of_variables_must_be_around_the_element():
    scenario, key = play(part(service_task("a")), service_task("b"))
    with pytest.raises(CommandRejected):
        scenario.activate(key, "b", [("part", b'{"x": 5}')])


@pytest.mark.parametrize("activity", [part(service_task("a")), b.call("part", "called")])
def test_a_termination_includes_all_that_is_inside(activity):
    scenario, key = play(activity, service_task("b"), start_at=["part", "b"])
    modify(scenario, key, terminations=["part"])
    assert scenario.active() == ["b"]


def test_terminating_the_last_element_terminates_the_scopes_around_it():
    scenario, key = play(part(service_task("a")), service_task("b"))
    modify(scenario, key, terminations=["a"])
    assert scenario.results[key] is None


def test_the_last_element_of_a_called_process_cannot_be_terminated():
    scenario, _ = play(b.call("call", "called"))
    with pytest.raises(CommandRejected):
        modify(scenario, scenario.all_jobs()[0].process_instance.key, terminations=["child"])


def test_activations_precede_terminations():
    scenario, key = play(part(service_task("a"), service_task("b")))
    before = keys_of(scenario, "part")
    modify(scenario, key, Activation("b"), terminations=["a"])
    assert keys_of(scenario, "part") == before


def test_an_inactive_element_refuses_the_whole_modification():
    scenario, key = play(service_task("a"), service_task("b"))
    with pytest.raises(CommandRejected):
        modify(scenario, key, Activation("b"), terminations=[key + 1000])
    assert scenario.active() == ["a"]


@pytest.mark.parametrize("target", ["b", "a-to-part"])
def test_a_sequence_flow_or_an_element_in_a_multi_instance_subprocess_is_refused(target):
    scenario, key = play(service_task("a"), part(service_task("b"), loop=b.loop("=[1]")))
    with pytest.raises(CommandRejected):
        scenario.activate(key, target)


@pytest.mark.parametrize(("target", "jobs"), [("start", ["a", "a"]), ("on", ["a", "b"]), ("first", ["a", "c"])])
def test_difference_events_of_any_kind_can_be_activated(target, jobs):
    boundary = [b.boundary("on", "a", b.signal("stop")), service_task("b")]
    second = ["choose", b.catch("second", b.signal("other"))]
    scenario, key = play(
        service_task("a"),
        b.event_gateway("choose"),
        b.catch("first", b.signal("news")),
        service_task("c"),
        second,
        boundary,
    )
    scenario.activate(key, target)
    scenario.signal("news")
    assert scenario.jobs() == jobs
