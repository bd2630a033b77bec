"""The documented rules of events that only direct tokens.

Pages: events, none-events, link-events and terminate-events in components/modeler/bpmn.
"""

from tests.conformance.elements import NEXT, WORK, assert_refused, attach, begin, called, scope
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

TERMINATING = b.parallel("fork"), WORK, b.end("stop", b.terminate()), ["fork", b.service_task("other")]


def test_a_process_has_at_most_one_none_start_event():
    assert_refused(b.start(), WORK, [b.start("second"), NEXT], reason="second start event")


def test_a_created_instance_begins_at_the_none_start_event():
    scenario, _ = begin(WORK, [b.start("second", b.message("ordered")), NEXT])
    assert scenario.jobs() == ["work"]


def test_an_end_event_ends_only_its_path():
    scenario, key = begin(b.parallel("fork"), b.end(), ["fork", WORK, b.end("last")])
    scenario.work("work")
    assert scenario.results[key] == {}


def test_an_activity_without_an_outgoing_flow_ends_its_path():
    scenario, _ = begin(scope(WORK), NEXT)
    scenario.work("work", "next")


def test_an_intermediate_none_event_passes_on_to_all_its_flows():
    scenario, _ = begin(b.throw("reached"), WORK, ["reached", NEXT])
    assert scenario.active() == ["next", "work"]


def test_every_none_event_can_have_output_mappings():
    path = b.start(outputs={"a": "=1"}), b.throw("reached", outputs={"b": "=a + 1"}), b.end(outputs={"c": "=b + 1"})
    scenario = Scenario(b.process(*path))
    assert scenario.results[scenario.start()] == {"a": 1, "b": 2, "c": 3}


def test_a_boundary_event_occurs_only_while_its_activity_is_active():
    scenario, _ = begin(b.service_task("first"), WORK, NEXT, attach("work", b.signal("stop")))
    scenario.signal("stop")
    scenario.work("first", "work")
    scenario.signal("stop")
    assert scenario.active() == ["next"]


def test_a_link_continues_at_the_catch_event_of_its_name():
    scenario, _ = begin(
        b.throw("jump", b.link("b")), [b.catch("a", b.link("a")), WORK], [b.catch("b", b.link("b")), NEXT]
    )
    assert scenario.active() == ["next"]


def test_several_links_can_lead_to_one_catch_event():
    link = b.link("on")
    scenario, _ = begin(
        b.parallel("fork"), b.throw("a", link), ["fork", b.throw("b", link)], [b.catch("c", link), NEXT]
    )
    assert scenario.active() == ["next", "next"]


def test_a_link_cannot_lead_to_several_catch_events():
    link = b.link("on")
    assert_refused(
        b.start(),
        b.throw("jump", link),
        [b.catch("a", link), WORK],
        [b.catch("b", link), NEXT],
        reason="catches the link",
    )


def test_a_link_can_form_a_loop():
    scenario, _ = begin(WORK, b.throw("jump", b.link("again")), [b.catch("land", b.link("again")), "work"])
    scenario.work("work", "work", "work")


def test_only_intermediate_events_are_links():
    assert_refused(
        b.start(), b.end("jump", b.link("on")), [b.catch("land", b.link("on")), WORK], reason="cannot have a link"
    )


def test_only_end_events_terminate():
    assert_refused(b.start(), b.throw("stop", b.terminate()), reason="cannot have a terminate")


def test_a_terminate_event_ends_all_paths_and_completes_the_instance():
    scenario, key = begin(*TERMINATING)
    scenario.complete("work")
    assert (scenario.results[key], scenario.jobs()) == ({}, [])


def test_a_caller_continues_after_a_terminate_event():
    scenario, _ = begin(b.call("call", "child"), NEXT, files=[called(*TERMINATING)])
    scenario.complete("work")
    assert scenario.active() == ["next"]


def test_a_terminate_event_completes_only_its_subprocess():
    scenario, _ = begin(b.parallel("outer"), scope(*TERMINATING), NEXT, ["outer", b.service_task("outside")])
    scenario.complete("work")
    assert scenario.active() == ["next", "outside"]


def test_a_terminate_event_completes_only_its_event_subprocess():
    scenario, _ = begin(NEXT, [b.event_subprocess("events", b.start("in", b.signal("go"), False), *TERMINATING)])
    scenario.signal("go")
    scenario.complete("work")
    assert scenario.active() == ["next"]


def test_a_terminate_event_ends_only_its_iteration():
    scenario, _ = begin(scope(*TERMINATING, loop=b.loop("=[1, 2]")))
    scenario.complete("work")
    assert scenario.jobs() == ["other", "work"]
