"""Messages: found by their key, kept for a while, and received once."""

import pytest
from flowplane_engine.core.engine import CommandRejected, RejectionCode
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    boundary,
    catch,
    end,
    message,
    process,
    receive_task,
    service_task,
    start,
)

RECEIVE = process(start(), receive_task("pay", message("paid", "=order")), service_task("send"), end())
STARTED_BY_MESSAGE = process(start("start", message("ordered")), service_task("send"), end())


def test_a_message_reaches_the_instance_with_its_key():
    scenario = Scenario(RECEIVE)
    first, second = scenario.start({"order": "o-1"}), scenario.start({"order": "o-2"})
    scenario.publish("paid", "o-3")
    scenario.publish("paid", "o-2", {"amount": 5})
    assert scenario.complete("send") == {"order": "o-2", "amount": 5}
    assert list(scenario.results) == [second]
    assert scenario.variables(first) == {"order": "o-1"}


def test_a_numeric_correlation_key_matches_its_string():
    scenario = Scenario(RECEIVE)
    scenario.start({"order": 17})
    scenario.publish("paid", "17")
    assert scenario.jobs() == ["send"]


def test_a_missing_key_is_an_incident_that_names_the_expression():
    scenario = Scenario(RECEIVE)
    key = scenario.start()
    (problem,) = scenario.problems()
    assert "'=order'" in problem
    assert "null" in problem
    scenario.do(scenario.engine.set_variables, key, b'{"order":"o-1"}')
    scenario.resolve()
    scenario.publish("paid", "o-1")
    assert scenario.jobs() == ["send"]


def test_a_message_is_kept_until_it_expires():
    scenario = Scenario(RECEIVE)
    scenario.publish("paid", "o-1", {"amount": 1}, ttl=10)
    scenario.publish("paid", "o-1", {"amount": 2}, ttl=10)
    scenario.wait(9)
    scenario.start({"order": "o-1"})
    assert scenario.complete("send")["amount"] == 1
    scenario.wait(1)
    scenario.start({"order": "o-1"})
    assert not scenario.jobs()
    assert not scenario.engine.state.messages


def test_a_message_without_time_to_live_is_not_buffered():
    scenario = Scenario(RECEIVE)
    scenario.publish("paid", "o-1")
    scenario.start({"order": "o-1"})
    assert not scenario.jobs()


def test_one_instance_of_each_process_gets_a_message():
    other = process(start(), catch("see", message("paid", "=order")), service_task("note"), end(), process_id="other")
    scenario = Scenario(RECEIVE, other)
    for process_id in ("process", "process", "other"):
        scenario.start({"order": "o-1"}, process_id)
    scenario.publish("paid", "o-1", ttl=10)
    assert scenario.jobs() == ["note", "send"]
    scenario.publish("paid", "o-1", ttl=10)
    assert scenario.jobs() == ["note", "send", "send"]


def test_a_duplicate_message_id_is_rejected_while_the_message_is_buffered():
    scenario = Scenario(RECEIVE)
    scenario.publish("paid", "o-1", ttl=10, message_id="m-1")
    scenario.publish("paid", "o-2", ttl=10, message_id="m-1")
    with pytest.raises(CommandRejected) as rejected:
        scenario.publish("paid", "o-1", ttl=10, message_id="m-1")
    assert rejected.value.code is RejectionCode.ALREADY_EXISTS
    scenario.wait(10)
    scenario.publish("paid", "o-1", ttl=10, message_id="m-1")


def test_a_boundary_event_receives_one_message_and_ends_its_activity():
    scenario = Scenario(
        process(
            start(),
            service_task("pack"),
            end(),
            [boundary("cancel", "pack", message("cancelled", "=order")), service_task("refund"), end("refunded")],
        )
    )
    scenario.start({"order": "o-1"})
    scenario.publish("cancelled", "o-1")
    scenario.publish("cancelled", "o-1")
    assert scenario.jobs() == ["refund"]


def test_a_boundary_event_that_does_not_interrupt_receives_every_message():
    scenario = Scenario(
        process(
            start(),
            service_task("pack"),
            end(),
            [boundary("ask", "pack", message("asked", "=order"), interrupting=False), service_task("tell"), end("e2")],
        )
    )
    scenario.publish("asked", "o-1", ttl=10)
    scenario.start({"order": "o-1"})
    scenario.publish("asked", "o-1")
    assert scenario.jobs() == ["pack", "tell", "tell"]


def test_a_message_starts_one_instance_for_a_key_at_a_time():
    scenario = Scenario(STARTED_BY_MESSAGE)
    scenario.publish("ordered", "o-1", {"n": 1})
    scenario.publish("ordered", "o-1", {"n": 2})
    scenario.publish("ordered", "o-1", {"n": 3}, ttl=10)
    scenario.publish("ordered", "o-2", {"n": 4})
    assert scenario.jobs() == ["send", "send"]
    assert scenario.complete("send") == {"n": 1}
    # The buffered message now starts its instance.
    assert [scenario.complete("send")["n"] for _ in range(2)] == [4, 3]
    assert not scenario.active()


def test_messages_without_a_key_start_an_instance_each():
    scenario = Scenario(STARTED_BY_MESSAGE)
    for _ in range(3):
        scenario.publish("ordered")
    assert scenario.jobs() == ["send"] * 3


def test_only_the_latest_version_is_started_by_a_message():
    scenario = Scenario(STARTED_BY_MESSAGE, process(start("start", message("bought")), service_task("pack"), end()))
    scenario.publish("ordered")
    assert not scenario.jobs()
    scenario.publish("bought")
    assert scenario.jobs() == ["pack"]


def test_a_process_that_only_a_message_starts_cannot_be_started_by_hand():
    with pytest.raises(CommandRejected) as rejected:
        Scenario(STARTED_BY_MESSAGE).start()
    assert rejected.value.code is RejectionCode.INVALID_STATE


def test_the_name_of_a_starting_message_can_be_an_expression_without_variables():
    scenario = Scenario(process(start("start", message('="order" + "ed"')), service_task("send"), end()))
    scenario.publish("ordered")
    assert scenario.jobs() == ["send"]
    with pytest.raises(CommandRejected, match="'=name'"):
        Scenario(process(start("start", message("=name")), end()))


def test_each_signal_has_a_key_of_its_own():
    scenario = Scenario(process(start(), end()))
    assert len({scenario.signal("go"), scenario.signal("go"), scenario.start()}) == 3


def test_a_buffered_message_is_not_consumed_by_a_closed_subscription():
    stop = message("stop", "=order")
    path = [start(), receive_task("wait", message("paid", "=order")), catch("later", stop), service_task("refund")]
    scenario = Scenario(process(*path, [boundary("stopped", "wait", stop), end()]))
    for name in ("paid", "stop"):
        scenario.publish(name, "o-1", ttl=60)
    scenario.start({"order": "o-1"})
    assert scenario.jobs() == ["refund"]


def test_the_oldest_kept_message_starts_the_next_instance():
    scenario = Scenario(process(*([start(f"on-{name}", message(name)), service_task(name)] for name in "ab")))
    for name in "aba":
        scenario.publish(name, "o-1", ttl=60)
    scenario.complete("a")
    assert scenario.jobs() == ["b"]
