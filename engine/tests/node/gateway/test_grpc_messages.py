"""A command's plain values travel as the protocol's messages, which clients and nodes of other releases exchange."""

import pytest
from flowplane_engine.node.gateway import grpc_messages as plain
from flowplane_engine.node.gateway.command_table import load_commands
from flowplane_engine.node.gateway.protocol import GATEWAY_SERVICE, gateway

START = plain.InstanceStart("order", 1, 2, "{}", "t", ("pay",), ("ship",), ("red", "größe"), "b")
START_BUFFER = gateway.CreateProcessInstanceRequest(
    bpmnProcessId="order",
    processDefinitionKey=1,
    version=2,
    variables="{}",
    tenantId="t",
    startInstructions=[{"elementId": "pay"}],
    runtimeInstructions=[b"\x0a\x06\x0a\x04ship"],
    tags=[b"red", "größe".encode()],
    businessId=b"b",
)
STARTED = {"processInstanceKey": 1, "processDefinitionKey": 2, "bpmnProcessId": "order", "version": 3}
RESULT_BUFFER = gateway.JobResult(
    denied=True,
    deniedReason="no",
    corrections={"assignee": "", "candidateGroups": {"values": ["a"]}, "priority": 0},
    activateElements=[{"elementId": "call", "variables": "{}"}],
    isCompletionConditionFulfilled=True,
    isCancelRemainingInstances=True,
    problem="bad",
)
RESULT = plain.ReportedResult(
    is_denied=True,
    denied_reason="no",
    corrections={"assignee": "", "candidateGroups": ["a"], "priority": 0},
    elements=[("call", "{}")],
    is_fulfilled=True,
    cancels_remaining=True,
    problem="bad",
)
PAIRS = [
    (START, START_BUFFER),
    (
        plain.AwaitedStart("order", timeout_ms=5, variable_names=("a",)),
        gateway.CreateProcessInstanceWithResultRequest(
            request={"bpmnProcessId": "order"}, requestTimeout=5, fetchVariables=["a"]
        ),
    ),
    (
        plain.StartedInstance(1, 2, "order", 3, ("red",), "b"),
        gateway.CreateProcessInstanceResponse(**STARTED, tenantId="<default>", tags=[b"red"], businessId=b"b"),
    ),
    (
        plain.InstanceResult(1, 2, "order", 3, variables=b"{}"),
        gateway.CreateProcessInstanceWithResultResponse(**STARTED, tenantId="<default>", variables="{}"),
    ),
    (plain.InstanceCancellation(1), gateway.CancelProcessInstanceRequest(processInstanceKey=1)),
    (
        plain.InstanceMigration(1, 2, [("a", "b")]),
        gateway.MigrateProcessInstanceRequest(
            processInstanceKey=1,
            migrationPlan={
                "targetProcessDefinitionKey": 2,
                "mappingInstructions": [{"sourceElementId": "a", "targetElementId": "b"}],
            },
        ),
    ),
    (
        plain.VariablesWrite(1, "{}", is_local=True),
        gateway.SetVariablesRequest(elementInstanceKey=1, variables="{}", local=True),
    ),
    (plain.WrittenVariables(1), gateway.SetVariablesResponse(key=1)),
    (plain.IncidentResolution(1), gateway.ResolveIncidentRequest(incidentKey=1)),
    (
        plain.JobCompletion(1, "{}", "l", RESULT),
        gateway.CompleteJobRequest(
            jobKey=1, variables="{}", jobLeaseToken="l", result=[RESULT_BUFFER.SerializeToString()]
        ),
    ),
    (
        plain.JobFailure(1, 2, "m", 3, "{}", "l"),
        gateway.FailJobRequest(
            jobKey=1, retries=2, errorMessage="m", retryBackOff=3, variables="{}", jobLeaseToken="l"
        ),
    ),
    (
        plain.JobError(1, "c", "m", "{}", "l"),
        gateway.ThrowErrorRequest(jobKey=1, errorCode="c", errorMessage="m", variables="{}", jobLeaseToken="l"),
    ),
    (plain.JobRetriesUpdate(1, 2, "l"), gateway.UpdateJobRetriesRequest(jobKey=1, retries=2, jobLeaseToken="l")),
    (plain.JobTimeoutUpdate(1, 2, "l"), gateway.UpdateJobTimeoutRequest(jobKey=1, timeout=2, jobLeaseToken="l")),
    (
        plain.MessagePublication("n", "k", 1, "i", "{}", "t"),
        gateway.PublishMessageRequest(
            name="n", correlationKey="k", timeToLive=1, messageId="i", variables="{}", tenantId="t"
        ),
    ),
    (plain.PublishedMessage(1), gateway.PublishMessageResponse(key=1, tenantId="<default>")),
    (plain.Signal("n", "{}", "t"), gateway.BroadcastSignalRequest(signalName="n", variables="{}", tenantId="t")),
    (plain.SentSignal(1), gateway.BroadcastSignalResponse(key=1, tenantId="<default>")),
    (
        plain.DecisionEvaluation("d", 1, "{}", "t"),
        gateway.EvaluateDecisionRequest(decisionId="d", decisionKey=1, variables="{}", tenantId="t"),
    ),
]
each_pair = pytest.mark.parametrize(("message", "buffer"), PAIRS, ids=[type(it).__name__ for it, _ in PAIRS])


@each_pair
def test_plain_values_are_written_as_the_protocols_message(message, buffer):
    assert message.SerializeToString() == buffer.SerializeToString()


@each_pair
def test_the_protocols_message_is_read_as_plain_values(message, buffer):
    assert type(message).FromString(buffer.SerializeToString()) == message


def test_each_method_of_grpc_is_declared_with_its_own_messages():
    commands = load_commands()

    for method in GATEWAY_SERVICE.methods:
        if command := commands.get(method.name):
            assert command.request_type.DESCRIPTOR is method.input_type
            if command.response_type is plain.NoResult:
                assert not method.output_type.fields
            else:
                assert command.response_type.DESCRIPTOR is method.output_type
