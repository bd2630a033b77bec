"""The documented rules of errors and escalations.

Pages: error-events and escalation-events in components/modeler/bpmn.
"""

import pytest
from flowplane_engine.core.engine import CommandRejected
from tests.conformance.elements import (
    NEXT,
    WORK,
    assert_refused,
    assert_warned,
    attach,
    begin,
    called,
    handle,
    list_blocked,
    scope,
    throw_error,
)
from tests.languages.bpmn import build as b

BOTH_KINDS = pytest.mark.parametrize("event", [b.error, b.escalation])


@BOTH_KINDS
def test_a_thrown_event_needs_a_code(event):
    assert_refused(b.start(), b.end("end", event()), reason="has no (error|escalation)")


@BOTH_KINDS
def test_a_thrown_code_can_be_an_expression(event):
    scenario, _ = begin(scope(WORK, b.end("end", event("=code"))), attach("scope", event("E")))
    scenario.complete("work", {"code": "E"})
    assert scenario.active() == ["react"]


@BOTH_KINDS
def test_a_caught_code_cannot_be_an_expression(event):
    assert_refused(b.start(), scope(WORK), attach("scope", event("=code")), reason="needs a constant")


@BOTH_KINDS
def test_a_catch_event_without_a_code_catches_every_code(event):
    scenario, _ = begin(scope(b.end("end", event("E"))), attach("scope", event()))
    assert scenario.active() == ["react"]


@BOTH_KINDS
def test_a_matching_code_goes_before_a_catch_all_of_the_same_scope(event):
    end = b.end("end", event("E"))
    scenario, _ = begin(scope(end), attach("scope", event(), "any"), attach("scope", event("E")))
    assert scenario.jobs() == ["react"]
    scenario, _ = begin(end, handle(event(), "any"), handle(event("E")))
    assert scenario.jobs() == ["handle"]


@BOTH_KINDS
def test_only_the_nearest_scope_catches(event):
    scenario, _ = begin(scope(b.end("end", event("E")), handle(event(), "near")), handle(event("E"), "far"))
    assert scenario.jobs() == ["near"]


@BOTH_KINDS
def test_a_scope_passes_on_the_codes_that_it_does_not_catch(event):
    scenario, _ = begin(scope(b.end("end", event("E"))), attach("scope", event("other")), handle(event("E")))
    assert scenario.jobs() == ["handle"]


@BOTH_KINDS
def test_a_caller_catches_what_the_called_process_throws(event):
    scenario, _ = begin(b.call("call", "child"), attach("call", event("E")), files=[called(b.end("end", event("E")))])
    assert scenario.active() == ["react"]


@BOTH_KINDS
@pytest.mark.parametrize("code", ["E", ""])
def test_difference_the_first_of_two_events_with_one_code_catches(event, code):
    end = b.end("end", event("E"))
    boundary_events = attach("scope", event(code), "a"), attach("scope", event(code), "b")
    subprocesses = handle(event(code), "a"), handle(event(code), "b")
    for path in [scope(end), *boundary_events], [end, *subprocesses], [scope(end, *subprocesses, loop=b.loop("=[1]"))]:
        scenario, _ = begin(*path)
        assert scenario.jobs() == ["a"]
        assert_warned(scenario, "only the first one occurs")


@pytest.mark.parametrize(
    "path", [attach("work", b.error("E"), interrupting=False), handle(b.error("E"), interrupting=False)]
)
def test_an_error_event_must_interrupt(path):
    assert_refused(b.start(), WORK, path, reason="must interrupt")


def test_a_workers_error_terminates_its_task():
    scenario, _ = begin(WORK, NEXT, attach("work", b.error("E")))
    throw_error(scenario, "E")
    assert scenario.active() == ["react"]


@pytest.mark.parametrize("code", ["E", "uncaught"])
def test_a_job_that_has_thrown_an_error_cannot_be_activated_or_completed(code):
    scenario, _ = begin(WORK, attach("work", b.error("E")))
    job = throw_error(scenario, code)
    scenario.wait(100)
    assert scenario.take("work") == []
    with pytest.raises(CommandRejected):
        scenario.do(scenario.engine.complete_job, job.key)


def test_an_uncaught_error_blocks_its_job_until_the_incident_is_resolved():
    scenario, _ = begin(WORK, NEXT)
    throw_error(scenario, "E")
    assert list_blocked(scenario) == ["work"]
    scenario.resolve()
    scenario.work("work", "next")


def test_the_incident_of_an_uncaught_end_event_returns():
    scenario, _ = begin(b.end("end", b.error("E")))
    scenario.resolve()
    assert list_blocked(scenario) == ["end"]


def test_an_output_mapping_selects_an_errors_variables():
    scenario, key = begin(WORK, attach("work", b.error("E"), outputs={"why": "=reason"}))
    throw_error(scenario, "E", reason="late", other=1)
    assert scenario.variables(key) == {"why": "late"}


def test_an_escalation_that_does_not_interrupt_lets_both_paths_run():
    event = b.escalation("E")
    scenario, _ = begin(scope(b.throw("raise", event), NEXT), attach("scope", event, interrupting=False))
    assert scenario.jobs() == ["next", "react"]
    scenario, _ = begin(scope(b.end("raise", event)), NEXT, handle(event, interrupting=False))
    assert scenario.jobs() == ["handle", "next"]


def test_an_escalation_that_interrupts_ends_the_throwing_path():
    scenario, _ = begin(scope(b.throw("raise", b.escalation("E")), NEXT), attach("scope", b.escalation("E")))
    assert scenario.active() == ["react"]


def test_an_uncaught_escalation_raises_no_incident():
    scenario, key = begin(b.throw("raise", b.escalation("E")), b.end("end", b.escalation("E")))
    assert scenario.results[key] == {}
