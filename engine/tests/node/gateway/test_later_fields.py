"""Fields from later protocol versions are served, or rejected if they would change execution."""

import pytest
from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import end, process, service_task, start
from tests.node.gateway.refusals import refused


@pytest.fixture
def harness(harness):
    harness.deploy(process(start(), service_task("pay"), service_task("ship"), end()))
    return harness


def field(number, content):
    """Encode a short text or message, for a field that our classes do not have."""
    return bytes([number << 3 | 2, len(content)]) + content


def test_a_runtime_instruction_terminates_the_instance(harness):
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)
    request.MergeFromString(field(8, field(1, field(1, b"pay"))))

    harness.gateway.CreateProcessInstance(request)
    harness.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=harness.activate("pay")[0].key))

    assert harness.activate("ship", wait_ms=-1) == []
    request.MergeFromString(field(8, field(2, b"of a later kind")))
    with refused(StatusCode.INVALID_ARGUMENT, "runtimeInstructions"):
        harness.gateway.CreateProcessInstance(request)


def test_tags_and_the_business_id_come_back(harness):
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)
    request.MergeFromString(field(9, b"urgent") + field(10, b"o-1"))

    response = harness.gateway.CreateProcessInstance(request)

    assert response.SerializeToString().endswith(field(6, b"urgent") + field(7, b"o-1"))
    # Field 18.
    assert b"\x92\x01\x06urgent" in harness.activate("pay")[0].SerializeToString()


def test_a_worker_that_asks_for_leases_still_gets_jobs(harness):
    poll = pb.ActivateJobsRequest(type="pay", worker="w", timeout=1, maxJobsToActivate=1, requestTimeout=-1)
    poll.MergeFromString(bytes([9 << 3, True]))
    harness.start()

    assert [len(it.jobs) for it in harness.gateway.ActivateJobs(poll)] == [1]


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
