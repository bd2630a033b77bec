"""The documented rules of subprocesses and call activities.

Pages: embedded-subprocesses, event-subprocesses and call-activities in components/modeler/bpmn.
"""

import pytest
from tests.conformance.elements import (
    NEXT,
    WORK,
    assert_refused,
    attach,
    begin,
    called,
    find_key,
    handle,
    list_blocked,
    scope,
)
from tests.core.scenario import Scenario
from tests.core.versions import child, deploy
from tests.languages.bpmn import build as b

GO = b.signal("go")
CALL = b.call("call", "child")
CHILD = called(WORK)


@pytest.mark.parametrize(
    "path", [[WORK], [b.start("a", GO)], [b.start("a"), [b.start("b")]], [b.start("a"), [b.start("b", GO)]]]
)
def test_an_embedded_subprocess_has_one_none_start_event_and_no_other(path):
    assert_refused(b.start(), b.subprocess("scope", *path), reason="start event")


def test_a_subprocess_completes_with_its_last_element():
    scenario, _ = begin(scope(b.parallel("fork"), b.end(), ["fork", WORK]), NEXT)
    scenario.work("work", "next")


def test_an_interrupting_boundary_event_terminates_all_of_a_subprocess():
    scenario, _ = begin(scope(b.parallel("fork"), NEXT, ["fork", scope(WORK, element_id="inner")]), attach("scope", GO))
    scenario.signal("go")
    assert scenario.active() == scenario.jobs() == ["react"]


@pytest.mark.parametrize(("outputs", "result"), [({}, {}), ({"b": "=a"}, {"b": 2})])
def test_only_output_mappings_carry_local_variables_out_of_a_subprocess(outputs, result):
    scenario, key = begin(scope(WORK, inputs={"a": "=1"}, outputs=outputs))
    assert scenario.complete("work", {"a": 2}) == {"a": 1}
    assert scenario.results[key] == result


@pytest.mark.parametrize("path", [[WORK], [b.start("a")], [b.start("a", GO), [b.start("b", b.timer("PT1S"))]]])
def test_an_event_subprocess_has_one_start_event_with_a_trigger(path):
    assert_refused(b.start(), [b.event_subprocess("events", *path)], reason="start event")


@pytest.mark.parametrize("event", [GO, b.message("go", '="key"'), b.timer(cycle="R/PT1S")])
def test_an_event_subprocess_that_does_not_interrupt_can_start_many_times(event):
    scenario, _ = begin(WORK, handle(event, interrupting=False))
    for _ in range(2):
        scenario.signal("go")
        scenario.publish("go", "key")
        scenario.wait(1)
    assert scenario.jobs() == ["handle", "handle", "work"]


def test_an_interrupting_event_subprocess_starts_once():
    scenario, _ = begin(WORK, handle(GO))
    scenario.signal("go", {"n": 1})
    scenario.signal("go", {"n": 2})
    assert (scenario.jobs(), scenario.complete("handle")) == (["handle"], {"n": 1})


def test_an_event_subprocess_starts_only_while_its_scope_is_active():
    scenario, _ = begin(b.service_task("first"), scope(WORK, handle(GO)), NEXT)
    scenario.signal("go")
    scenario.work("first", "work")
    scenario.signal("go")
    assert scenario.active() == ["next"]


def test_an_interrupting_event_subprocess_terminates_the_other_event_subprocesses():
    scenario, _ = begin(scope(WORK, handle(GO, "other", interrupting=False), handle(b.signal("stop"))), NEXT)
    for name in "go", "stop", "go":
        scenario.signal(name)
    scenario.work("handle", "next")


def test_a_scope_waits_for_its_event_subprocess():
    scenario, _ = begin(scope(WORK, handle(GO, interrupting=False)), NEXT)
    scenario.signal("go")
    scenario.complete("work")
    scenario.work("handle", "next")


def test_an_event_subprocess_reads_and_writes_the_variables_of_its_scope():
    scenario, key = begin(scope(WORK, handle(GO), inputs={"a": "=1"}, outputs={"b": "=a"}))
    scenario.signal("go")
    assert scenario.complete("handle", {"a": 2}) == {"a": 1}
    assert scenario.results[key] == {"b": 2}


def test_a_boundary_event_does_not_see_the_variables_of_its_subprocess():
    scenario, _ = begin(scope(WORK, inputs={"a": "=1"}), attach("scope", GO, interrupting=False, outputs={"b": "=a"}))
    scenario.signal("go")
    assert scenario.complete("react") == {"b": None}


@pytest.mark.parametrize(("outputs", "result"), [({}, {}), ({"b": "=a"}, {"b": 2})])
def test_only_output_mappings_carry_local_variables_out_of_an_event_subprocess(outputs, result):
    scenario, key = begin(WORK, handle(GO, inputs={"a": "=1"}, outputs=outputs))
    scenario.signal("go")
    assert scenario.complete("handle", {"a": 2}) == {"a": 1}
    assert scenario.results[key] == result


@pytest.mark.parametrize("interrupting", [True, False])
def test_the_variables_that_start_an_event_subprocess_propagate_as_usual(interrupting):
    scenario, key = begin(scope(WORK, handle(GO, interrupting=interrupting), inputs={"a": "=1"}))
    scenario.signal("go", {"a": 2, "b": 3})
    assert (scenario.variables(find_key(scenario, "scope")), scenario.variables(key)) == ({"a": 2}, {"b": 3})


def test_a_call_runs_its_process_from_the_none_start_event_to_the_end():
    scenario, _ = begin(CALL, NEXT, files=[called(WORK, [b.start("other", GO), b.service_task("never")])])
    scenario.work("work", "next")


def test_a_call_needs_a_process_id():
    assert_refused(b.start(), b.call("call", None), reason="which process")


def test_a_process_id_can_be_an_expression_that_gives_a_string():
    scenario, key = begin(b.call("call", "=which"), variables={"which": ["child"]}, files=[CHILD])
    assert list_blocked(scenario) == ["call"]
    scenario.set(key, which="child")
    scenario.resolve()
    assert scenario.jobs() == ["work"]


@pytest.mark.parametrize(
    ("binding", "version"),
    [
        ({}, "latest"),
        ({"bindingType": "latest"}, "latest"),
        ({"bindingType": "deployment"}, "together"),
        ({"bindingType": "versionTag", "versionTag": "v1"}, "tagged"),
    ],
)
def test_the_binding_selects_the_called_version_at_activation(binding, version):
    call = b.element("callActivity", "call", extensions=b.tag("zeebe:calledElement", processId="child", **binding))
    scenario = Scenario()
    deploy(scenario, b.process(b.start(), WORK, call), child("together", "v1"))
    scenario.start()
    deploy(scenario, child("tagged", "v1"))
    deploy(scenario, child("latest"))
    scenario.work("work", version)


@pytest.mark.parametrize(("interrupting", "jobs"), [(True, ["react"]), (False, ["next", "react"])])
def test_a_calls_boundary_event_gets_no_variables_of_the_called_instance(interrupting, jobs):
    scenario, _ = begin(CALL, attach("call", GO, interrupting=interrupting), files=[called(WORK, NEXT)])
    scenario.complete("work", {"a": 1})
    scenario.signal("go")
    assert (scenario.jobs(), scenario.complete("react")) == (jobs, {})


def test_a_called_instance_gets_a_copy_of_all_visible_variables():
    call = b.call("call", "child", inputs={"c": "=3"})
    scenario, key = begin(scope(call, inputs={"b": "=2"}), variables={"a": 1}, files=[CHILD])
    scenario.set(key, a=9)
    assert scenario.complete("work") == {"a": 1, "b": 2, "c": 3}


def test_a_call_can_pass_only_its_local_variables():
    scenario, _ = begin(
        b.call("call", "child", passes_all=False, inputs={"b": "=a"}), variables={"a": 1}, files=[CHILD]
    )
    assert scenario.complete("work") == {"b": 1}


def test_a_call_returns_all_variables_by_default():
    scenario, key = begin(CALL, variables={"a": 1}, files=[CHILD])
    scenario.complete("work", {"a": 2, "b": 3})
    assert scenario.results[key] == {"a": 2, "b": 3}


@pytest.mark.parametrize("returns_all", [None, True, False])
def test_a_call_with_output_mappings_returns_only_their_targets(returns_all):
    scenario, key = begin(b.call("call", "child", returns_all, outputs={"b": "=a"}), files=[CHILD])
    scenario.complete("work", {"a": 1})
    assert scenario.results[key] == {"b": 1}


def test_a_call_can_return_nothing():
    scenario, key = begin(b.call("call", "child", returns_all=False), files=[CHILD])
    scenario.complete("work", {"a": 1})
    assert scenario.results[key] == {}
