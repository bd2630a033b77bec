"""Messages and signals from outside."""

import json

from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import catch, end, message, process, service_task, signal, start
from tests.node.gateway.refusals import refused


def publish(harness, name="paid", **fields):
    return harness.gateway.PublishMessage(pb.PublishMessageRequest(name=name, **fields))


def test_a_message_reaches_the_instance_with_its_correlation_key(harness):
    harness.deploy(process(start(), catch("wait", message("paid", "=order")), service_task("ship"), end()))
    keys = {order: harness.start({"order": order}) for order in ("a", "b")}

    response = publish(harness, correlationKey="b", variables='{"amount": 3}')

    (job,) = harness.activate("ship")
    assert job.processInstanceKey == keys["b"]
    assert json.loads(job.variables) == {"order": "b", "amount": 3}
    assert response.key > 0
    assert response.tenantId == "<default>"


def test_a_message_is_buffered_for_its_time_to_live(harness):
    harness.deploy(process(start(), catch("wait", message("paid", "=order")), service_task("ship"), end()))
    publish(harness, correlationKey="kept", timeToLive=60_000)
    publish(harness, correlationKey="lost", timeToLive=0)

    kept = harness.start({"order": "kept"})
    harness.start({"order": "lost"})

    assert [job.processInstanceKey for job in harness.activate("ship")] == [kept]


def test_a_duplicate_message_id_is_rejected_while_the_message_is_buffered(harness):
    fields = {"correlationKey": "a", "messageId": "1", "timeToLive": 60_000}
    publish(harness, **fields)

    with refused(StatusCode.ALREADY_EXISTS, "'1'"):
        publish(harness, **fields)
    harness.advance_clock(61_000)
    publish(harness, **fields)


def test_a_message_starts_an_instance(harness):
    harness.deploy(process(start("ordered", message("order")), service_task("pay"), end()))

    publish(harness, "order", variables='{"item": "ink"}')

    (job,) = harness.activate("pay")
    assert json.loads(job.variables) == {"item": "ink"}


def test_a_signal_reaches_all_subscribers_and_starts_processes(harness):
    harness.deploy(
        process(start(), catch("wait", signal("closing")), service_task("leave"), end(), process_id="guest"),
        process(start("heard", signal("closing")), service_task("clean"), end(), process_id="staff"),
    )
    guests = {harness.start(process_id="guest") for _ in range(2)}

    response = harness.gateway.BroadcastSignal(pb.BroadcastSignalRequest(signalName="closing", variables='{"at": 5}'))

    assert {job.processInstanceKey for job in harness.activate("leave")} == guests
    (job,) = harness.activate("clean")
    assert json.loads(job.variables) == {"at": 5}
    assert response.key > 0


def test_messages_and_signals_need_a_name_and_no_tenant(harness):
    with refused(StatusCode.INVALID_ARGUMENT, "message's name is missing"):
        publish(harness, "")
    with refused(StatusCode.INVALID_ARGUMENT, "signal's name is missing"):
        harness.gateway.BroadcastSignal(pb.BroadcastSignalRequest())
    with refused(StatusCode.NOT_FOUND, "no tenants"):
        publish(harness, tenantId="blue")
    with refused(StatusCode.NOT_FOUND, "no tenants"):
        harness.gateway.BroadcastSignal(pb.BroadcastSignalRequest(signalName="closing", tenantId="blue"))
    with refused(StatusCode.INVALID_ARGUMENT, "must be a JSON object"):
        publish(harness, variables="3")
