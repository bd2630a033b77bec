"""Fields from later protocol versions are rejected if they would change execution."""

import pytest
from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.bpmn.build import end, process, service_task, start
from tests.gateway.refusals import refused


@pytest.fixture
def harness(harness):
    harness.deploy(process(start(), service_task("pay"), service_task("ship"), end()))
    return harness


def field(number, content):
    """Encode a short text or message, for a field that our classes do not have."""
    return bytes([number << 3 | 2, len(content)]) + content


def test_runtime_instructions_are_rejected(harness):
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)
    request.MergeFromString(field(8, field(1, field(1, b"pay"))))

    with refused(StatusCode.UNIMPLEMENTED, "runtimeInstructions"):
        harness.gateway.CreateProcessInstance(request)
    with refused(StatusCode.UNIMPLEMENTED, "runtimeInstructions"):
        harness.gateway.CreateProcessInstanceWithResult(pb.CreateProcessInstanceWithResultRequest(request=request))
    assert harness.activate("pay", wait_ms=-1) == []


def test_an_instance_with_a_tag_starts(harness):
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)
    request.MergeFromString(field(9, b"urgent"))

    harness.gateway.CreateProcessInstance(request)

    assert len(harness.activate("pay")) == 1


@pytest.mark.parametrize(
    ("instruction", "text"),
    [
        pytest.param(field(5, field(2, b"pay") + field(3, b"ship")), "moveInstructions", id="move"),
        pytest.param(field(3, field(2, b"pay")), "elementInstanceKey", id="terminate by id"),
    ],
)
def test_a_modification_is_not_partially_applied(harness, instruction, text):
    request = pb.ModifyProcessInstanceRequest(
        processInstanceKey=harness.start(), activateInstructions=[{"elementId": "ship"}]
    )
    request.MergeFromString(instruction)

    with refused(StatusCode.UNIMPLEMENTED, text):
        harness.gateway.ModifyProcessInstance(request)
    assert harness.activate("ship", wait_ms=-1) == []
