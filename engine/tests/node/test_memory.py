"""A node with a memory limit stops growing there, and continues when instances have ended."""

import grpc
import pytest
from pyzeebe.proto import gateway_pb2 as pb
from tests.bpmn.build import end, process, service_task, signal, start, throw
from tests.node.process import NodeProcess

pytestmark = pytest.mark.faults


@pytest.fixture
def node(tmp_path):
    with NodeProcess(tmp_path / "data", "--memory-limit", "90") as node:
        yield node


def test_new_instances_are_refused_until_others_have_ended(node):
    node.deploy()
    keys = []

    with pytest.raises(grpc.RpcError) as refused:
        keys.extend(node.create({"text": "x" * 100_000}) for _ in range(3000))

    assert refused.value.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
    assert "memory is nearly full" in refused.value.details()
    for key in keys:
        node.gateway.CancelProcessInstance(pb.CancelProcessInstanceRequest(processInstanceKey=key))
    node.wait_until(lambda: node.status()["reason"] == "")
    assert {node.create()} == node.waiting_instances()


def test_an_endlessly_recursive_model_stops_growing(node):
    node.deploy(process(start(event=signal("go")), throw("again", signal("go")), service_task("pay"), end()))
    node.gateway.BroadcastSignal(pb.BroadcastSignalRequest(signalName="go"))

    node.wait_until(lambda: node.status()["reason"] == "memory_full", seconds=110)

    node.wait_until(lambda: len({node.instances_started() for _ in range(200)}) == 1)
    assert node.status()["state"] == "serving"
