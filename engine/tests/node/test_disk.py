"""A node on a small disk of its own, which becomes full."""

import time
from contextlib import suppress

import grpc
import pytest
from pyzeebe.proto import gateway_pb2 as pb
from tests.node.process import ROOT, NodeProcess, suspend
from tests.node.small_disk import MEGABYTE, mounted

pytestmark = pytest.mark.faults


@pytest.fixture
def disk(tmp_path):
    with mounted(tmp_path, 96) as disk:
        yield disk


@pytest.fixture
def node(disk):
    with NodeProcess(disk.path / "data", "--disk-reserve", "32", wrapper=[*disk.enter, "env", "-C", ROOT]) as node:
        node.deploy()
        yield node


def wait_for(node, state, reason):
    node.wait_until(lambda: (status := node.status())["state"] == state and status["reason"] == reason)


def refusal(call):
    with pytest.raises(grpc.RpcError) as refused:
        call()
    assert refused.value.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
    return refused.value.details()


def starts(node):
    with suppress(grpc.RpcError):
        return node.create()
    return None


def test_a_nearly_full_disk_rejects_new_work_but_lets_running_work_complete(node, disk):
    node.create()
    disk.fill(free_megabytes=20)
    wait_for(node, "serving", "disk_low")

    assert "nearly full" in refusal(node.create)
    (job,) = node.take_jobs()
    node.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))

    disk.free()
    wait_for(node, "serving", "")
    assert {node.create()} == node.waiting_instances()


def test_a_disk_that_has_barely_recovered_from_a_rejection_is_still_reported(node, disk):
    disk.fill(free_megabytes=20)
    wait_for(node, "serving", "disk_low")
    refusal(node.create)

    disk.fill(free_megabytes=40)
    node.wait_until(lambda: starts(node))

    assert node.status()["reason"] == "disk_low"
    assert node.request("/readyz?warn=true")[0] == 300


def test_a_nearly_full_disk_is_a_warning_for_a_probe_that_asks_for_warnings(node, disk):
    assert node.request("/readyz?warn=true")[0] == 200

    disk.fill(free_megabytes=20)
    wait_for(node, "serving", "disk_low")

    assert node.request("/readyz?warn=true")[0] == 300
    assert node.request("/readyz")[0] == 200


def test_on_a_full_disk_the_node_waits_and_resumes_automatically(node, disk):
    keys = {node.create()}
    disk.fill(free_megabytes=0)
    wait_for(node, "blocked", "disk_full")

    assert "disk is full" in refusal(node.create)
    assert "disk is full" in refusal(node.take_jobs)
    assert node.request("/readyz")[0] == 503
    assert node.request("/snapshot", "POST")[0] == 503

    disk.free()
    wait_for(node, "serving", "")
    keys.add(node.create())
    assert node.waiting_instances() == keys


def test_a_node_stops_and_starts_on_a_full_disk(node, disk):
    keys = {node.create()}
    disk.fill(free_megabytes=0)
    assert node.stop() == 0

    node.launch()
    wait_for(node, "blocked", "disk_full")
    disk.free()

    wait_for(node, "serving", "")
    assert node.waiting_instances() == keys


def test_a_node_starts_as_soon_as_there_is_room_for_a_copy_of_its_log(node, disk):
    for _ in range(6):
        node.create({"text": "x" * MEGABYTE})
    node.kill()
    disk.fill(free_megabytes=5)
    node.launch()
    wait_for(node, "blocked", "disk_full")
    node.kill()

    disk.fill(free_megabytes=12)
    node.start()

    assert node.instances_started() == 6


def test_a_disk_that_instances_have_filled_is_freed_when_they_end(node):
    keys = []
    assert "full" in refusal(lambda: keys.extend(create_slowly(node) for _ in range(200)))

    for key in keys:
        node.gateway.CancelProcessInstance(pb.CancelProcessInstanceRequest(processInstanceKey=key))

    wait_for(node, "serving", "")


def create_slowly(node):
    """Create an instance after a pause: the node checks its disk only five times a second, and this disk is tiny."""
    time.sleep(0.05)
    return node.create({"text": "x" * 500_000})


def test_a_disk_that_becomes_full_under_a_write_loses_nothing(node, disk):
    keys = {node.create()}
    server = node.log_server()
    suspend(server)
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1, variables=f'{{"a":"{"x" * 99999}"}}')
    call = node.gateway.CreateProcessInstance.future(request)
    node.wait_until(lambda: b"flowplane_engine_element_instances 5.0" in node.request("/metrics")[1])
    disk.fill(free_megabytes=0)
    server.resume()

    assert call.exception().code() is grpc.StatusCode.UNAVAILABLE
    wait_for(node, "blocked", "disk_full")
    disk.free()

    wait_for(node, "serving", "")
    keys.add(node.create())
    node.kill()
    node.start()
    assert node.waiting_instances() == keys
