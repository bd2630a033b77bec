"""The documented rules of signals.

Pages: signal-events in components/modeler/bpmn, and signals in components/concepts.
"""

import pytest
from tests.conformance.elements import (
    NEXT,
    WORK,
    assert_refused,
    assert_warned,
    attach,
    begin,
    called,
    list_blocked,
    started_by,
)
from tests.core.partitions import Partitions
from tests.core.scenario import Scenario
from tests.core.versions import deploy
from tests.languages.bpmn import build as b

GO = b.signal("go")
WAIT = b.catch("wait", GO)


def test_a_signal_starts_each_process_that_has_its_name():
    scenario = Scenario(started_by(GO, "a", "one"), started_by(GO, "b", "two"), started_by(b.signal("other")))
    scenario.signal("go")
    assert scenario.jobs() == ["a", "b"]


def test_a_signal_starts_only_the_latest_version():
    scenario = Scenario(started_by(GO, "old"), started_by(GO, "new"))
    scenario.signal("go")
    assert scenario.jobs() == ["new"]


def test_deleting_the_latest_version_lets_a_signal_start_the_previous_one():
    scenario = Scenario(started_by(GO, "old"))
    (latest,) = deploy(scenario, started_by(GO, "new"))
    scenario.do(scenario.engine.delete_resource, latest.key)
    scenario.signal("go")
    assert scenario.jobs() == ["old"]


def test_a_signal_reaches_all_instances_that_wait_at_that_moment():
    scenario, _ = begin(WAIT, NEXT, files=[called(WAIT, b.catch("again", GO))])
    scenario.start()
    scenario.start(process_id="child")
    scenario.signal("go")
    scenario.start()
    assert scenario.active() == ["again", "next", "next", "wait"]


def test_a_signal_reaches_all_partitions():
    cluster = Partitions(b.process(b.start(), WAIT, NEXT), started_by(GO, process_id="other"))
    for partition in cluster.ids:
        cluster.start(partition)
    cluster.do(2, "broadcast_signal", "go")
    cluster.settle()
    assert (len(cluster.jobs("next")), len(cluster.jobs("work"))) == (3, 1)


def test_difference_boundary_events_can_share_a_signal_name():
    scenario, _ = begin(WORK, attach("work", GO, "a", interrupting=False), attach("work", GO, "b"))
    scenario.signal("go")
    assert scenario.active() == ["a", "b"]
    assert_warned(scenario, "catches the same signal")


def test_a_boundary_event_that_does_not_interrupt_takes_many_signals():
    scenario, _ = begin(WORK, attach("work", GO, interrupting=False))
    scenario.signal("go")
    scenario.signal("go")
    assert scenario.active() == ["react", "react", "work"]


@pytest.mark.parametrize("throw", [b.throw, b.end])
def test_a_thrown_signal_carries_only_the_events_local_variables(throw):
    scenario, _ = begin(
        throw("send", GO, inputs={"b": "=a"}), variables={"a": 1}, files=[started_by(GO, "work", "other")]
    )
    assert scenario.complete("work") == {"b": 1}


def test_a_signal_needs_a_name():
    assert_refused(b.start(), b.catch("wait", b.signal("")), reason="without a name")


def test_a_signals_name_can_be_an_expression():
    other = started_by(b.signal('=lower case("B")'), process_id="other")
    path = b.catch("wait", b.signal("=name")), b.end("send", b.signal("=name"))
    scenario, _ = begin(*path, variables={"name": "a"}, files=[other])
    scenario.signal("a", {"name": "b"})
    assert scenario.active() == ["work"]


@pytest.mark.parametrize("event", [b.catch, b.throw])
@pytest.mark.parametrize("name", [None, 1])
def test_a_signals_name_must_be_a_string(event, name):
    scenario, _ = begin(event("event", b.signal("=name")), variables={"name": name})
    assert list_blocked(scenario) == ["event"]


@pytest.mark.parametrize(("outputs", "result"), [({}, {"a": 1}), ({"b": "=a"}, {"b": 1})])
@pytest.mark.parametrize("event", [b.catch, b.start])
def test_a_signals_variables_are_merged_or_mapped(event, outputs, result):
    first = [b.start()] if event is b.catch else []
    scenario = Scenario(b.process(*first, event("event", GO, outputs=outputs), WORK))
    if first:
        scenario.start()
    scenario.signal("go", {"a": 1})
    assert scenario.complete("work") == result
