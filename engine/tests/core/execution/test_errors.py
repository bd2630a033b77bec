"""Errors and escalations: they go outwards until something catches them."""

from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    boundary,
    call,
    end,
    error,
    escalation,
    event_subprocess,
    process,
    service_task,
    start,
    subprocess,
    throw,
)


def throw_error(scenario, job_type, code, variables=b"{}"):
    (job,) = scenario.take(job_type)
    scenario.do(scenario.engine.throw_error, job.key, code, "", variables)


def test_an_error_end_event_is_caught_around_its_subprocess():
    inner = subprocess("inner", start("s2"), service_task("check"), end("bad", error("BAD")))
    outer = subprocess("outer", start("s1"), inner, end("e1"))
    catcher = [boundary("caught", "outer", error("BAD")), service_task("repair"), end("repaired")]
    scenario = Scenario(process(start(), outer, end(), catcher))
    scenario.start()
    scenario.complete("check")
    assert scenario.active() == ["repair"]


def test_an_error_goes_through_a_call_activity():
    called = process(start(), service_task("check"), end(), process_id="called")
    caller = process(
        start(), call("call", "called"), end(), [boundary("caught", "call", error()), service_task("repair"), end("e2")]
    )
    scenario = Scenario(called, caller)
    scenario.start()
    throw_error(scenario, "check", "BAD", b'{"why":"old"}')
    assert scenario.complete("repair") == {"why": "old"}
    assert not scenario.active()


def test_an_event_subprocess_catches_the_errors_of_its_scope_but_not_its_own():
    handler = event_subprocess("handler", start("s2", error("BAD")), service_task("repair"), end("e2"))
    scope = subprocess("scope", start("s1"), service_task("check"), end("e1"), [handler])
    last = [boundary("caught", "scope", error("BAD")), service_task("give-up"), end("e3")]
    scenario = Scenario(process(start(), scope, end(), last))
    scenario.start()
    throw_error(scenario, "check", "BAD")
    assert scenario.jobs() == ["repair"]
    throw_error(scenario, "repair", "BAD")
    assert scenario.active() == ["give-up"]


def test_an_error_end_event_that_nothing_catches_is_an_incident():
    scenario = Scenario(process(start(), end("bad", error("BAD"))))
    key = scenario.start()
    assert scenario.problems() == ["Nothing catches the error 'BAD'."]
    scenario.resolve()
    assert len(scenario.incidents()) == 1
    scenario.do(scenario.engine.cancel_instance, key)
    assert scenario.results == {key: None}


def test_an_escalation_lets_its_scope_continue_unless_the_event_interrupts():
    for interrupting, jobs in ((False, ["go-on", "help"]), (True, ["help"])):
        scope = subprocess("scope", start("s1"), throw("ask", escalation("HELP")), service_task("go-on"), end("e1"))
        catcher = [boundary("asked", "scope", escalation("HELP"), interrupting), service_task("help"), end("helped")]
        scenario = Scenario(process(start(), scope, end(), catcher))
        scenario.start()
        assert scenario.jobs() == jobs


def test_an_uncaught_escalation_is_ignored():
    scenario = Scenario(process(start(), throw("ask", escalation("HELP")), service_task("go-on"), end()))
    scenario.start()
    assert scenario.jobs() == ["go-on"]
    assert not scenario.incidents()


def test_an_event_subprocess_is_nearer_than_the_boundary_of_its_scope():
    inner = event_subprocess("handle", start("s2", error()), service_task("inside"))
    scope = subprocess("scope", start("s1"), end("e1", error("BAD")), [inner])
    scenario = Scenario(process(start(), scope, [boundary("bad", "scope", error("BAD")), service_task("outside")]))
    scenario.start()
    assert scenario.jobs() == ["inside"]
