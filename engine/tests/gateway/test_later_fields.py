"""What clients of a later version of the protocol can ask for is not passed over when it changes what runs."""

import pytest
from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.bpmn.build import end, process, service_task, start
from tests.gateway.refusals import refused


@pytest.fixture
def stand(stand):
    stand.deploy(process(start(), service_task("pay"), service_task("ship"), end()))
    return stand


def field(number, content):
    """Encode a short text or message, for a field that our classes do not have."""
    return bytes([number << 3 | 2, len(content)]) + content


def test_an_instance_that_is_to_end_early_does_not_start(stand):
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)
    request.MergeFromString(field(8, field(1, field(1, b"pay"))))

    with refused(StatusCode.UNIMPLEMENTED, "runtimeInstructions"):
        stand.gateway.CreateProcessInstance(request)
    with refused(StatusCode.UNIMPLEMENTED, "runtimeInstructions"):
        stand.gateway.CreateProcessInstanceWithResult(pb.CreateProcessInstanceWithResultRequest(request=request))
    assert stand.activate("pay", wait_ms=-1) == []


def test_an_instance_with_a_tag_starts(stand):
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)
    request.MergeFromString(field(9, b"urgent"))

    stand.gateway.CreateProcessInstance(request)

    assert len(stand.activate("pay")) == 1


@pytest.mark.parametrize(
    ("instruction", "text"),
    [
        pytest.param(field(5, field(2, b"pay") + field(3, b"ship")), "moveInstructions", id="move"),
        pytest.param(field(3, field(2, b"pay")), "elementInstanceKey", id="terminate by id"),
    ],
)
def test_a_modification_is_not_done_in_part(stand, instruction, text):
    request = pb.ModifyProcessInstanceRequest(
        processInstanceKey=stand.start(), activateInstructions=[{"elementId": "ship"}]
    )
    request.MergeFromString(instruction)

    with refused(StatusCode.UNIMPLEMENTED, text):
        stand.gateway.ModifyProcessInstance(request)
    assert stand.activate("ship", wait_ms=-1) == []
