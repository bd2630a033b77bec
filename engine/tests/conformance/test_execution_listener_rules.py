"""The documented rules of execution listeners.

Pages: execution-listeners in components/concepts.
"""

import json

import pytest
from flowplane_engine.core.engine import CommandRejected
from tests.conformance.elements import (
    NEXT,
    WORK,
    assert_refused,
    assert_warned,
    attach,
    begin,
    fail,
    scope,
    throw_error,
)
from tests.languages.bpmn import build as b

START = {"start": "before"}
END = {"end": "after"}


def listen(content="", **attributes):
    listener = b.tag("zeebe:executionListener", content, eventType="start", **attributes)
    return b.tag("zeebe:executionListeners", listener)


def test_listeners_block_their_element_and_run_in_the_models_order():
    task = b.service_task("work", listeners={"start": "z a", "end": "y b"})
    scenario, key = begin(scope(task, listeners=START | END), listeners={"start": "first", "end": "last"})
    scenario.work("first", "before", "z", "a", "work", "y", "b", "after", "last")
    assert scenario.results[key] == {}


def test_a_listener_has_its_own_retries():
    scenario, _ = begin(b.service_task("work", retries=9, extensions=listen(type="before", retries=5)))
    assert scenario.take("before")[0].retries == 5


def test_a_listeners_headers_override_those_of_its_element():
    own = b.tag("zeebe:taskHeaders", b.tag("zeebe:header", key="b", value="own"))
    scenario, _ = begin(
        b.service_task("work", headers={"a": "task", "b": "task"}, extensions=listen(own, type="before"))
    )
    assert json.loads(scenario.take("before")[0].headers) == {"a": "task", "b": "own"}


def test_a_listener_cannot_throw_an_error():
    scenario, _ = begin(b.service_task("work", listeners=START), attach("work", b.error()))
    with pytest.raises(CommandRejected):
        throw_error(scenario, "E", "before")


def test_before_all_runs_once_and_can_provide_the_collection():
    loop = b.loop("=items", sequential=True, until="=numberOfCompletedInstances = enough")
    scenario, _ = begin(b.task("each", loop=loop, listeners={"beforeAll": "list"} | START | END), NEXT)
    scenario.complete("list", {"items": [1, 2, 3], "enough": 2})
    scenario.work("before", "after", "before", "after", "next")


def test_before_all_needs_a_multi_instance_activity():
    assert_refused(b.start(), b.task("once", listeners={"beforeAll": "list"}), reason="only a multi-instance")


def test_a_start_listener_reads_the_inputs_and_writes_local_variables():
    scenario, key = begin(
        b.service_task("work", inputs={"b": "=2"}, listeners={"start": "one two"}), variables={"a": 1}
    )
    assert scenario.complete("one", {"a": 3}) == {"a": 1, "b": 2}
    assert scenario.complete("two") == scenario.complete("work") == {"a": 3, "b": 2}
    assert scenario.results[key] == {"a": 1}


def test_start_listeners_run_before_subscriptions_open():
    scenario, _ = begin(b.service_task("work", listeners=START), attach("work", b.signal("stop")))
    scenario.signal("stop")
    scenario.work("before", "work")


@pytest.mark.parametrize("gateway", [b.exclusive, b.inclusive])
def test_a_start_listener_can_decide_a_gateway(gateway):
    scenario, _ = begin(gateway("choose", listeners=START), b.when("=a"), WORK, ["choose", b.when("=not(a)"), NEXT])
    scenario.complete("before", {"a": False})
    assert scenario.jobs() == ["next"]


@pytest.mark.parametrize("event", [b.message("paid", "=own"), b.signal("=own"), b.timer("=own")])
@pytest.mark.parametrize("has_gateway", [False, True])
def test_a_start_listener_can_provide_what_an_event_waits_for(event, has_gateway):
    race = b.event_gateway("race", listeners=START), b.catch("wait", event), ["race", b.catch("late", b.timer("P1D"))]
    scenario, _ = begin(*(race if has_gateway else [b.catch("wait", event, listeners=START)]), NEXT)
    scenario.complete("before", {"own": "PT1S"})
    scenario.publish("paid", "PT1S")
    scenario.signal("PT1S")
    scenario.wait(1)
    assert scenario.jobs() == ["next"]


def test_an_end_listener_reads_the_outputs_and_writes_outside_its_element():
    scenario, key = begin(b.task("task", inputs={"a": "=1"}, outputs={"b": "=a"}, listeners={"end": "one two"}))
    assert scenario.complete("one", {"c": 2}) == {"a": 1, "b": 1}
    assert scenario.complete("two") == {"a": 1, "b": 1, "c": 2}
    assert scenario.results[key] == {"b": 1, "c": 2}


@pytest.mark.parametrize("event", ["start", "end"])
def test_only_the_failed_listener_runs_again(event):
    scenario, _ = begin(b.task("task", listeners={event: "one two"}), NEXT)
    scenario.work("one")
    fail(scenario, "two", 0)
    scenario.resolve()
    scenario.work("two", "next")


@pytest.mark.parametrize("event", ["start", "end"])
def test_all_listeners_of_an_event_run_again_after_a_failed_expression(event):
    scenario, key = begin(b.task("task", listeners={event: "one =kind"}), NEXT)
    scenario.work("one")
    scenario.set(key, kind="two")
    scenario.resolve()
    scenario.work("one", "two", "next")


@pytest.mark.parametrize(
    "path",
    [
        [b.start(listeners=START)],
        [b.start(), WORK, attach("work", b.signal("stop"), listeners=START)],
        [b.start(), b.exclusive("choose", listeners=END), WORK],
        [b.start(), b.end("end", b.error("E"), listeners=END)],
    ],
    ids=["start event", "boundary event", "gateway", "error end event"],
)
def test_some_elements_cannot_have_some_listeners(path):
    assert_refused(*path, reason="has a listener for")


def test_a_compensation_boundary_event_runs_no_listeners():
    event = b.boundary("event", "work", b.compensation(), undo="undo", listeners=END)
    scenario, _ = begin(WORK, b.throw("back", b.compensation()), NEXT, [event], [b.service_task("undo", undoes=True)])
    scenario.work("work", "undo", "next")
    assert_warned(scenario, "has listeners", "IGNORED_SETTING")


def test_an_event_cannot_have_two_listeners_of_one_job_type():
    assert_refused(b.start(), b.task("task", listeners={"start": "log log"}), reason="two listeners")


def test_different_events_can_share_a_job_type():
    scenario, _ = begin(b.task("task", listeners={"start": "log", "end": "log"}), NEXT)
    scenario.work("log", "log", "next")


@pytest.mark.parametrize("throw", [b.throw, b.end])
@pytest.mark.parametrize(("interrupting", "jobs"), [(True, ["react"]), (False, ["after", "react"])])
def test_an_interrupting_escalation_skips_the_end_listeners(throw, interrupting, jobs):
    event = b.escalation("E")
    scenario, _ = begin(scope(throw("raise", event, listeners=END)), attach("scope", event, interrupting=interrupting))
    assert scenario.jobs() == jobs
