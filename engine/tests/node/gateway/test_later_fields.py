"""Fields from later protocol versions are served, or rejected if they would change execution."""

import pytest
from flowplane_engine.node.gateway.grpc_messages.deployments import DeletedResource
from flowplane_engine.node.gateway.grpc_messages.jobs import JobCompletion, ReportedResult
from flowplane_engine.node.gateway.protocol import gateway
from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import end, process, service_task, start
from tests.node.gateway.refusals import refused


@pytest.fixture
def harness(harness):
    harness.deploy(process(start(), service_task("pay"), service_task("ship"), end()))
    return harness


def field(number, content):
    """Encode a short text or message, without the engine's classes, to check their field numbers independently."""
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
        pytest.param(bytes([5 << 3, 1]), "moveInstructions", id="move of the wrong type"),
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


@pytest.mark.parametrize(("number", "text"), [(8, "runtimeInstructions"), (9, "UTF-8"), (10, "UTF-8")])
def test_a_malformed_value_is_explained(harness, number, text):
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)
    request.MergeFromString(field(number, b"\xff"))

    with refused(StatusCode.INVALID_ARGUMENT, text):
        harness.gateway.CreateProcessInstance(request)


def test_pyzeebe_keeps_its_own_classes():
    assert "tags" in gateway.ActivatedJob.DESCRIPTOR.fields_by_name
    assert "tags" not in pb.ActivatedJob.DESCRIPTOR.fields_by_name


@pytest.mark.parametrize(
    ("message", "content"),
    [
        (gateway.ActivatedJob(businessId=b"a"), b"\xc2\x3e\x01a"),
        (gateway.ActivatedJob(rootProcessInstanceKey="7"), b"\xca\x3e\x017"),
        (gateway.ActivatedJob(exactListenerEvent=2), b"\xd0\x3e\x02"),
        (gateway.JobResult(problem="a"), b"\xca\x3e\x01a"),
        (gateway.DeployResourceResponse(warnings=["[]"]), b"\xfa\x7f\x02[]"),
        (gateway.DeployProcessResponse(warnings=["[]"]), b"\xfa\x7f\x02[]"),
        (gateway.DeleteResourceRequest(deleteHistory=True), b"\x18\x01"),
        (
            gateway.CreateProcessInstanceWithResultResponse(tags=[b"a"], businessId=b"b"),
            field(7, b"a") + field(8, b"b"),
        ),
        (
            gateway.UserTaskProperties(assignee="a", candidateGroups=["b"], dueDate="c", followUpDate="d", formKey=1),
            field(2, b"a") + field(3, b"b") + field(6, b"c") + field(7, b"d") + b"\x40\x01",
        ),
        (
            JobCompletion(
                0,
                result=ReportedResult(
                    corrections={"assignee": None, "dueDate": "", "followUpDate": "a", "candidateUsers": []}
                ),
            ),
            field(3, field(2, field(2, b"") + field(3, b"a") + field(4, b""))),
        ),
        (
            DeletedResource(7, {"batchOperationKey": "8", "batchOperationType": "DELETE_PROCESS_INSTANCE"}),
            field(1, b"7") + field(2, field(1, b"8") + b"\x10\x04"),
        ),
    ],
)
def test_the_bytes_are_those_that_clients_and_earlier_nodes_expect(message, content):
    assert message.SerializeToString() == content
