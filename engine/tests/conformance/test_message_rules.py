"""The documented rules of messages.

Pages: message-events and receive-tasks in components/modeler/bpmn, and messages in components/concepts.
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
    list_blocked,
    scope,
    started_by,
)
from tests.core.scenario import Scenario
from tests.core.versions import deploy
from tests.languages.bpmn import build as b

PAID = b.message("paid", '="key"')
STARTED = started_by(b.message("paid"))
WAIT = b.catch("wait", PAID)
RECEIVERS = pytest.mark.parametrize("receive", [b.catch, b.receive_task])


def test_a_message_starts_an_instance_at_the_event_of_its_name():
    scenario = Scenario(b.process(b.start("a", b.message("a")), WORK, [b.start("b", b.message("b")), NEXT]))
    scenario.publish("b", variables={"n": 1})
    assert (scenario.jobs(), scenario.complete("next")) == (["next"], {"n": 1})


def test_start_events_need_different_message_names():
    assert_refused(b.start("a", b.message("paid")), WORK, [b.start("b", PAID), NEXT], reason="same message")


@pytest.mark.parametrize(("event", "jobs"), [(b.message("paid"), ["new"]), (None, [])])
def test_a_message_starts_only_the_latest_version(event, jobs):
    scenario = Scenario(STARTED, started_by(event, "new"))
    scenario.publish("paid")
    assert scenario.jobs() == jobs


def test_a_message_from_before_the_deployment_starts_nothing():
    scenario = Scenario()
    scenario.publish("paid", "key", ttl=60)
    deploy(scenario, STARTED)
    assert scenario.jobs() == []
    scenario.publish("paid", "key")
    scenario.work("work")
    assert scenario.jobs() == []


def test_a_correlation_key_allows_one_active_instance_across_versions():
    scenario = Scenario(STARTED)
    scenario.publish("paid", "key")
    deploy(scenario, started_by(b.message("paid"), "new"))
    scenario.publish("paid", "key")
    scenario.work("work")
    assert scenario.jobs() == []


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_buffered_message_starts_the_latest_version_when_the_active_instance_ends(is_cancelled):
    scenario = Scenario(STARTED)
    for number in range(3):
        scenario.publish("paid", "key", {"n": number}, ttl=60)
    deploy(scenario, started_by(b.message("paid"), "new"))
    if is_cancelled:
        scenario.do(scenario.engine.cancel_instance, scenario.all_jobs()[0].process_instance.key)
    else:
        scenario.work("work")
    assert (scenario.jobs(), scenario.complete("new")) == (["new"], {"n": 1})


def test_an_empty_correlation_key_always_starts_an_instance():
    scenario = Scenario(STARTED)
    scenario.publish("paid")
    scenario.publish("paid", ttl=60)
    assert scenario.jobs() == ["work", "work"]


def test_the_name_of_a_start_message_is_evaluated_at_deployment():
    scenario = Scenario(started_by(b.message('="day " + string(today().day)')))
    scenario.wait(86_400)
    scenario.publish("day 15")
    assert scenario.jobs() == ["work"]


@RECEIVERS
def test_a_subscription_waits_for_its_name_and_key(receive):
    scenario, _ = begin(receive("wait", PAID), NEXT)
    scenario.publish("paid", "other")
    scenario.publish("other", "key")
    assert scenario.active() == ["wait"]
    scenario.publish("paid", "key")
    assert scenario.active() == ["next"]


@RECEIVERS
def test_a_subscription_needs_a_name_and_a_key(receive):
    assert_refused(b.start(), receive("wait", b.message("paid")), reason="needs a correlation key")
    assert_refused(b.start(), receive("wait", b.message("", "=id")), reason="without a name")


@RECEIVERS
def test_name_and_key_are_evaluated_only_at_activation(receive):
    scenario, key = begin(receive("wait", b.message("=name", "=id")), NEXT, variables={"name": "a", "id": "b"})
    scenario.set(key, name="c", id="d")
    scenario.publish("a", "b")
    assert scenario.active() == ["next"]


@pytest.mark.parametrize(
    ("value", "text"), [("a", "a"), ("", ""), (1200, "1200"), (12.0, "12"), (2**62 + 1, str(2**62 + 1))]
)
def test_a_key_can_be_any_string_or_a_number(value, text):
    scenario, _ = begin(b.catch("wait", b.message("paid", "=id")), NEXT, variables={"id": value})
    scenario.publish("paid", text)
    assert scenario.active() == ["next"]


@pytest.mark.parametrize(("name", "key"), [(1, "a"), (None, "a"), ("a", None), ("a", True), ("a", ["a"])])
def test_a_name_or_key_of_another_type_raises_an_incident(name, key):
    scenario, _ = begin(b.catch("wait", b.message("=name", "=id")), variables={"name": name, "id": key})
    assert list_blocked(scenario) == ["wait"]


@RECEIVERS
@pytest.mark.parametrize(("outputs", "result"), [({}, {"a": 1}), ({"b": "=a"}, {"b": 1})])
def test_a_messages_variables_are_merged_or_mapped(receive, outputs, result):
    scenario, key = begin(scope(receive("wait", PAID, outputs=outputs)))
    scenario.publish("paid", "key", {"a": 1})
    assert scenario.results[key] == result


def test_a_subscription_closes_with_its_element():
    scenario, _ = begin(b.receive_task("wait", PAID), NEXT, attach("wait", b.timer("PT1S")))
    scenario.wait(1)
    scenario.publish("paid", "key")
    assert scenario.active() == ["react"]


def test_difference_boundary_events_can_share_a_message_name():
    scenario, _ = begin(WORK, attach("work", PAID, "a"), attach("work", b.message("paid", '="other"'), "b"))
    scenario.publish("paid", "other")
    assert scenario.active() == ["b"]
    assert_warned(scenario, "catches the same message")


def test_a_boundary_event_that_does_not_interrupt_takes_many_messages():
    scenario, _ = begin(NEXT, WORK, attach("work", PAID, interrupting=False))
    scenario.publish("paid", "key", ttl=60)
    scenario.publish("paid", "key", ttl=60)
    scenario.work("next")
    scenario.publish("paid", "key")
    assert scenario.active() == ["react", "react", "react", "work"]


def test_difference_a_boundary_events_key_is_evaluated_inside_its_activity():
    task = b.service_task("work", inputs={"id": "inner"})
    scenario, _ = begin(task, attach("work", b.message("paid", "=id")), variables={"id": "outer"})
    scenario.publish("paid", "inner")
    assert scenario.active() == ["react"]
    assert_warned(scenario, "input mapping for 'id'")


def test_difference_the_incident_of_a_boundary_events_key_is_at_its_activity():
    scenario, _ = begin(scope(WORK, attach("work", b.message("paid", "=id"))))
    assert list_blocked(scenario) == ["work"]


@pytest.mark.parametrize("event", [b.message("=own", '="key"'), b.signal("=own"), b.timer("=own")])
def test_a_boundary_events_name_or_duration_is_evaluated_inside_its_activity(event):
    scenario, _ = begin(b.service_task("work", inputs={"own": "PT1S"}), attach("work", event), variables={"own": "P1D"})
    scenario.publish("PT1S", "key")
    scenario.signal("PT1S")
    scenario.wait(1)
    assert scenario.active() == ["react"]


@pytest.mark.parametrize("throw", [b.throw, b.end])
def test_a_thrown_message_is_a_job_and_publishes_nothing(throw):
    job = b.tag("zeebe:taskDefinition", type="send")
    scenario, key = begin(b.parallel("fork"), WAIT, ["fork", throw("send", PAID, extensions=job)])
    scenario.complete("send", {"a": 1})
    assert (scenario.active(), scenario.variables(key)) == (["wait"], {"a": 1})


@pytest.mark.parametrize(("ttl", "delay", "active"), [(0, 0, "wait"), (10, 9, "next"), (10, 11, "wait")])
def test_a_message_is_buffered_for_its_time_to_live(ttl, delay, active):
    scenario, _ = begin(WORK, WAIT, NEXT)
    scenario.publish("paid", "key", ttl=ttl)
    scenario.wait(delay)
    scenario.work("work")
    assert scenario.active() == [active]


def test_the_oldest_buffered_message_goes_first():
    scenario, key = begin(WORK, WAIT)
    scenario.publish("paid", "key", {"n": 1}, ttl=60)
    scenario.publish("paid", "key", {"n": 2}, ttl=30)
    scenario.work("work")
    assert scenario.results[key] == {"n": 1}


def test_a_message_reaches_a_process_once_across_instances_and_versions():
    scenario, _ = begin(b.parallel("fork"), WAIT, NEXT, ["fork", b.catch("other", PAID), "next"])
    deploy(scenario, b.process(b.start(), WAIT, NEXT))
    scenario.start()
    scenario.publish("paid", "key", ttl=60)
    scenario.start()
    assert scenario.jobs() == ["next"]


def test_a_message_reaches_every_process():
    scenario, _ = begin(WAIT, NEXT, files=[called(WAIT, WORK)])
    scenario.start(process_id="child")
    scenario.publish("paid", "key")
    assert scenario.jobs() == ["next", "work"]


@pytest.mark.parametrize("key", ["key", ""])
@pytest.mark.parametrize("ttl", [0, 60])
def test_a_message_id_is_refused_while_an_equal_message_is_buffered(key, ttl):
    scenario = Scenario(STARTED)
    scenario.publish("paid", key, ttl=10, message_id="one")
    scenario.work("work")
    with pytest.raises(CommandRejected):
        scenario.publish("paid", key, ttl=ttl, message_id="one")
    scenario.wait(11)
    scenario.publish("paid", key, ttl=ttl, message_id="one")
    assert scenario.jobs() == ["work"]


def test_a_message_id_is_unique_only_for_a_name_and_a_key():
    scenario = Scenario(STARTED)
    for name, key in ("other", "a"), ("paid", "a"), ("paid", "b"):
        scenario.publish(name, key, ttl=10, message_id="one")
    assert scenario.jobs() == ["work", "work"]


def test_an_instance_collects_the_messages_after_the_one_that_started_it():
    scenario = Scenario(b.process(b.start("start", PAID, outputs={"first": "=n"}), WAIT, WORK))
    for number in range(4):
        scenario.publish("paid", "key", {"n": number}, ttl=60)
    assert [scenario.complete("work") for _ in range(2)] == [{"first": 0, "n": 1}, {"first": 2, "n": 3}]
    assert scenario.active() == []


def test_a_correlation_request_buffers_nothing():
    scenario, _ = begin(WORK, WAIT, files=[started_by(PAID, "other", "second")])
    scenario.do(scenario.engine.correlate_message, "paid", "key")
    scenario.complete("work")
    assert scenario.active() == ["other", "wait"]


def test_a_correlation_request_names_a_started_instance_first():
    scenario, _ = begin(WAIT, files=[started_by(PAID, process_id="other")])
    correlation = scenario.do(scenario.engine.correlate_message, "paid", "key")
    assert correlation.instance_keys[0] == scenario.take("work")[0].process_instance.key
