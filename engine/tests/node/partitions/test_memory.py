"""A node with a memory limit stops growing there, and continues when instances have ended."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
import psutil
import pytest
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import call, end, loop, process, service_task, signal, start, throw
from tests.node.memory_group import MEGABYTE, limited_to, sampling
from tests.node.process import ONE_TASK, WITHOUT_PAGING, NodeProcess, with_page_budget

pytestmark = pytest.mark.faults


@pytest.fixture
def node(tmp_path):
    with NodeProcess(tmp_path / "data", "--memory-limit", "90", program=WITHOUT_PAGING) as node:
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


def test_a_shortage_that_ends_with_the_rejected_request_stays_in_the_status(tmp_path):
    with NodeProcess(tmp_path / "data", "--memory-limit", "250", program=WITHOUT_PAGING) as node:
        node.deploy()
        with pytest.raises(grpc.RpcError, match="memory is nearly full"):
            [node.create({"text": "x" * 2_000_000}) for _ in range(200)]

        # By then the node has freed the request, and has measured its memory again.
        time.sleep(1)

        assert node.status()["reason"] == "memory_low"


def test_a_process_that_starts_itself_stops_long_before_memory_is_short(node):
    node.deploy(process(start(event=signal("go")), throw("again", signal("go")), service_task("pay"), end()))
    node.gateway.BroadcastSignal(pb.BroadcastSignalRequest(signalName="go"))

    node.wait_until(lambda: b"flowplane_engine_incidents 1" in node.request("/metrics")[1])

    assert node.instances_started() <= 5000
    assert node.status()["reason"] == ""


@pytest.mark.parametrize(
    ("model", "variables"),
    [
        (
            process(start(), call("call", "process", loop=loop("=items")), process_id="big"),
            {"items": ["x" * 210] * 3000},
        ),
        (process(start(), call("call", "big"), process_id="big"), {"text": "x" * 700_000}),
    ],
    ids=["each item calls", "it calls itself"],
)
def test_one_start_gets_an_incident_and_the_node_needs_no_more_memory_after_a_restart(tmp_path, model, variables):
    with NodeProcess(tmp_path / "data", "--memory-limit", "256") as node:
        node.deploy(ONE_TASK, model)
        key = node.create(variables, "big")
        node.wait_until(lambda: b"flowplane_engine_incidents 1" in node.request("/metrics")[1])
        assert {node.create()} == node.waiting_instances()
        before = node.status()["memory_bytes"]

        node.kill()
        node.start()

        assert node.status()["memory_bytes"] < before + 16 * MEGABYTE
        node.gateway.CancelProcessInstance(pb.CancelProcessInstanceRequest(processInstanceKey=key))


@pytest.mark.parametrize(("limit", "text_bytes"), [(128, 3_500_000), (128, 4000), (90, 500_000)])
def test_an_instance_that_is_stopped_at_a_small_limit_leaves_room_for_other_processes(tmp_path, limit, text_bytes):
    model = process(start(), call("call", "process", loop=loop("=items")), process_id="big")
    with NodeProcess(tmp_path / "data", "--memory-limit", str(limit)) as node:
        node.deploy(ONE_TASK, model)
        node.create({"items": [0] * 5000, "text": "x" * text_bytes}, "big")
        node.wait_until(lambda: b"flowplane_engine_incidents 1" in node.request("/metrics")[1])
        node.wait_until(lambda: node.status()["reason"] == "")

        assert {node.create({"text": "x" * 50_000}) for _ in range(40)} == node.waiting_instances()


def test_the_memory_of_a_stopped_instance_is_no_reason_to_grow(tmp_path):
    runaway = process(start(), call("call", "process", loop=loop("=items")), process_id="runaway")
    with NodeProcess(tmp_path / "data", "--view", "yes", "--memory-limit", "256") as node:
        node.deploy(ONE_TASK, runaway)

        node.create({"items": [0] * 5000, "text": "x" * 500_000}, "runaway")

        node.wait_until(lambda: b"flowplane_engine_incidents 1" in node.request("/metrics")[1])
        status = json.loads(node.request("/status?load=true")[1])
        assert status["memory_percent"] < 100 * status["memory_bytes"] // (256 * MEGABYTE)


# The smallest size, as the chart and a local region start it.
IN_A_POD, LOCAL = ("--memory-limit", "128"), ("--memory-limit", "320", "--memory-size", "384")


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    ("options", "item_bytes", "items"),
    [
        pytest.param((*IN_A_POD, "--partitions", "3"), 1, 1000, marks=pytest.mark.chaos),
        (IN_A_POD, 170_000, 6),
        (LOCAL, 8000, 200),
    ],
    ids=["pod, small rows", "pod, large rows", "local, small rows"],
)
def test_a_full_node_takes_a_snapshot_and_restarts_within_its_size(tmp_path, options, item_bytes, items):
    grow = service_task("hold", inputs={"copy": "=text"}, loop=loop(f"=for i in 1..{items} return i"))
    with (
        limited_to(384) as wrapper,
        NodeProcess(tmp_path / "data", "--view", "yes", *options, wrapper=wrapper, program=WITHOUT_PAGING) as node,
        sampling(node) as megabytes,
    ):
        node.deploy(process(start(), service_task("pay"), grow))
        keys = [node.create({"text": "x" * item_bytes}) for _ in range(220)]
        # Together, these would need much more than the size.
        for job in node.take_jobs():
            node.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))
        node.wait_until(lambda: node.status()["reason"] == "memory_full", seconds=200)

        # The fork has a low priority, so a busy machine makes it slow.
        assert node.request("/snapshot", "POST", seconds=300)[0] == 200
        node.kill()
        node.launch()
        node.wait_until(lambda: node.request("/readyz")[0] == 200, seconds=200)

        node.gateway.CancelProcessInstance(pb.CancelProcessInstanceRequest(processInstanceKey=keys[0]))
        assert 128 < max(megabytes) <= 384


ENDLESS_FORK = (
    with_page_budget(2**40)
    + """
import time
from flowplane_engine.node.partitions import background
run = background._run
background._run = lambda work, parent: run(lambda: time.sleep(600), parent)
from flowplane_engine.__main__ import main
main()
"""
)


def test_a_node_that_grows_into_the_room_of_its_fork_writes_the_snapshot_itself(tmp_path):
    options = "--memory-limit", "192", "--memory-size", "240"
    with ThreadPoolExecutor() as pool, NodeProcess(tmp_path / "data", *options, program=("-c", ENDLESS_FORK)) as node:
        node.deploy()
        children = psutil.Process(node.process.pid).children
        snapshot = pool.submit(node.request, "/snapshot", "POST", seconds=120)
        node.wait_until(lambda: len(children()) == 2)

        for _ in range(50):
            node.create({"text": "x" * MEGABYTE})

        assert snapshot.result()[0] == 200
        assert children() == [node.log_server()]
