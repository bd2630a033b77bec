"""Scopes: subprocesses, event subprocesses and signals."""

import pytest
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    boundary,
    catch,
    end,
    event_subprocess,
    message,
    parallel,
    process,
    service_task,
    signal,
    start,
    subprocess,
    throw,
    timer,
)


def with_handler(event, interrupting):
    handler = event_subprocess("handler", start("s2", event, interrupting), service_task("handle"), end("e2"))
    return process(start(), service_task("work"), end(), [handler])


def test_a_subprocess_ends_when_nothing_in_it_is_active():
    scope = subprocess(
        "scope", start("s1"), parallel("fork"), service_task("a"), end("e1"), ["fork", service_task("b")]
    )
    scenario = Scenario(process(start(), scope, service_task("after"), end()))
    scenario.start()
    scenario.complete("a")
    assert scenario.jobs() == ["b"]
    scenario.complete("b")
    assert scenario.jobs() == ["after"]


def test_an_event_that_interrupts_ends_everything_in_its_scope_and_happens_once():
    scenario = Scenario(with_handler(message("stop", "=order"), interrupting=True))
    key = scenario.start({"order": "o-1"})
    scenario.publish("stop", "o-1", {"why": "late"})
    scenario.publish("stop", "o-1")
    assert scenario.jobs() == ["handle"]
    assert scenario.complete("handle") == {"order": "o-1", "why": "late"}
    assert scenario.results == {key: {"order": "o-1", "why": "late"}}


@pytest.mark.parametrize("event", [message("ask", "=order"), signal("ask"), timer(cycle="R/PT5S")])
def test_a_non_interrupting_event_can_trigger_repeatedly(event):
    scenario = Scenario(with_handler(event, interrupting=False))
    key = scenario.start({"order": "o-1"})
    for _ in range(2):
        scenario.publish("ask", "o-1")
        scenario.signal("ask")
        scenario.wait(5)
    assert scenario.jobs() == ["handle", "handle", "work"]
    scenario.complete("work")
    assert key not in scenario.results
    scenario.complete("handle")
    scenario.complete("handle")
    assert key in scenario.results


def test_an_interrupting_event_ends_other_event_subprocesses():
    ask = event_subprocess("ask", start("s2", signal("ask"), interrupting=False), service_task("answer"), end("e2"))
    stop = event_subprocess("stop", start("s3", signal("stop")), service_task("clean"), end("e3"))
    scenario = Scenario(process(start(), service_task("work"), end(), [ask], [stop]))
    scenario.start()
    scenario.signal("ask")
    scenario.signal("stop")
    scenario.signal("ask")
    assert scenario.jobs() == ["clean"]


def test_a_boundary_event_ends_all_of_a_subprocess():
    inner = subprocess("inner", start("s2"), service_task("b"), end("e2"))
    scope = subprocess("scope", start("s1"), parallel("fork"), service_task("a"), end("e1"), ["fork", inner, end("e3")])
    scenario = Scenario(process(start(), scope, end(), [boundary("late", "scope", timer("PT1M")), service_task("c")]))
    scenario.start()
    scenario.wait(60)
    assert scenario.active() == ["c"]


def test_a_signal_reaches_all_subscribers_and_starts_processes():
    waits = process(start(), catch("wait", signal("go")), service_task("a"), end(), process_id="waits")
    starts = process(start("start", signal("go")), service_task("b"), end(), process_id="starts")
    scenario = Scenario(waits, starts)
    for _ in range(2):
        scenario.start(process_id="waits")
    scenario.signal("other")
    assert not scenario.jobs()
    scenario.signal("go", {"speed": 3})
    assert scenario.jobs() == ["a", "a", "b"]
    assert scenario.complete("b") == {"speed": 3}


def test_a_process_throws_a_signal_to_others_and_continues():
    waits = process(start(), catch("wait", signal("go")), service_task("a"), end(), process_id="waits")
    throws = process(start(), throw("tell", signal("go"), inputs={"speed": "=fast"}), service_task("b"), end())
    scenario = Scenario(waits, throws)
    scenario.start(process_id="waits")
    scenario.start({"fast": 9})
    assert scenario.jobs() == ["a", "b"]
    assert scenario.complete("a") == {"speed": 9}


def test_a_scope_that_was_about_to_finish_waits_for_a_late_event_subprocess():
    late = event_subprocess("late", start("s2", signal("news"), interrupting=False), service_task("read"))
    scope = subprocess("scope", start("s1"), end("e1"), [late], outputs={"half": "=n / 2"})
    scenario = Scenario(process(start(), scope, service_task("after")))
    key = scenario.start({"n": "two"})
    scenario.signal("news")
    scenario.do(scenario.engine.set_variables, key, b'{"n":2}')
    scenario.resolve()
    assert scenario.jobs() == ["read"]
    scenario.complete("read")
    assert scenario.jobs() == ["after"]


def test_an_event_subprocess_does_not_run_without_its_inputs():
    handler = event_subprocess("handle", start("s2", signal("news")), service_task("read"), inputs={"half": "=n / 2"})
    scenario = Scenario(process(start(), service_task("pay"), [handler]))
    key = scenario.start({"n": "two"})
    scenario.signal("news")
    assert not scenario.jobs()
    scenario.do(scenario.engine.set_variables, key, b'{"n":2}')
    scenario.resolve()
    assert scenario.complete("read")["half"] == 1


@pytest.mark.parametrize("event", [None, message("ordered")])
def test_an_event_subprocess_can_wait_for_a_key_that_the_start_event_maps(event):
    handler = event_subprocess("handle", start("s2", message("stop", "=order")), service_task("refund"))
    scenario = Scenario(process(start("start", event, outputs={"order": "o-1"}), service_task("pay"), [handler]))
    if event:
        scenario.publish("ordered")
    else:
        scenario.start()
    assert scenario.jobs() == ["pay"]
    scenario.publish("stop", "o-1")
    assert scenario.jobs() == ["refund"]
