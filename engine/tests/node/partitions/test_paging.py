"""A node holds more than its memory, and loses none of it."""

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import grpc
import pytest
from pyzeebe.proto import gateway_pb2 as pb
from tests.node import killing
from tests.node.cluster.client import Client
from tests.node.process import PAGING_ALL, ROOT, NodeProcess
from tests.node.small_disk import MEGABYTE, mounted
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults
LIMIT = "--memory-limit", "100"
SLOW_PAGES = """
import time
from flowplane_engine.storage.page_file import PageFile
read = PageFile.read
PageFile.read = lambda *arguments: time.sleep(0.005) or read(*arguments)
"""


def fill(node, count):
    return {node.create({"text": "x" * 100_000}) for _ in range(count)}


def list_waiting(node):
    """Return the instances of all ready jobs. Like a client, ask again while the node is loading."""
    request = pb.ActivateJobsRequest(
        type="pay", worker="test", timeout=600_000, maxJobsToActivate=50, requestTimeout=-1, fetchVariable=["none"]
    )
    keys = set()
    while responses := Client({0: node}).call("ActivateJobs", request):
        keys.update(job.processInstanceKey for it in responses for job in it.jobs)
    return keys


def test_a_worker_that_asks_for_all_jobs_on_disk_gets_them_in_parts(tmp_path):
    with NodeProcess(tmp_path / "data", program=("-c", SLOW_PAGES + PAGING_ALL[1])) as node:
        node.deploy()
        keys = {node.create() for _ in range(200)}
        request = pb.ActivateJobsRequest(type="pay", worker="test", timeout=600_000, maxJobsToActivate=5000)

        (first,) = node.gateway.ActivateJobs(request)

        assert len(first.jobs) <= 64
        assert {job.processInstanceKey for job in [*first.jobs, *node.take_jobs()]} == keys


def test_many_waiting_workers_get_jobs_on_disk_in_turn(tmp_path):
    with NodeProcess(tmp_path / "data", program=("-c", SLOW_PAGES + PAGING_ALL[1])) as node:
        node.deploy()
        for _ in range(128):
            node.create()
        with ViewClient(node.port) as client, ThreadPoolExecutor(4) as pool:
            assert client.request("POST", "processes/process/pause").is_success
            request = pb.ActivateJobsRequest(
                type="pay", worker="test", timeout=600_000, maxJobsToActivate=32, requestTimeout=60_000
            )
            polls = [pool.submit(list, node.gateway.ActivateJobs(request)) for _ in range(4)]
            (before,) = node.status()["partitions"]
            assert client.request("POST", "processes/process/resume").is_success

            assert [len(it.result()[0].jobs) for it in polls] == [32] * 4
            assert node.status()["partitions"][0]["position"] >= before["position"] + 4


def test_more_than_the_memory_survives_a_kill_and_a_damaged_page_file(tmp_path):
    with NodeProcess(tmp_path / "data", *LIMIT) as node:
        node.deploy()
        keys = fill(node, 1100)
        assert node.request("/snapshot", "POST", seconds=300)[0] == 200
        node.kill()
        node.start()
        assert "checkpoint_loaded" in node.errors
        with ViewClient(node.port) as client:
            (use,) = client.request("GET", "limits").json()["use"]["processes"]
        assert use["count"] == 1100
        assert use["size"] > use["paged_size"] > 100 * MEGABYTE
        assert node.stop() == 0
        with (node.folder / "snapshots/pages/pages.db").open("r+b") as file:
            file.seek(30 * MEGABYTE)
            file.write(os.urandom(4096))
        node.start()

        # Jobs whose response was lost stay locked, so the damage is to be found by cancellations.
        for key in sorted(keys)[:500]:
            Client({0: node}).call("CancelProcessInstance", pb.CancelProcessInstanceRequest(processInstanceKey=key))

        assert "page_file_damaged" in node.errors
        assert list_waiting(node) == set(sorted(keys)[500:])
        assert node.status()["memory_bytes"] < 100 * MEGABYTE


def test_a_kill_within_a_checkpoint_loses_nothing(tmp_path):
    with NodeProcess(tmp_path / "data", *LIMIT) as node:
        node.deploy()
        keys = fill(node, 150)
        node.stop()
        for point in killing.CHECKPOINT_POINTS:
            node.start("-m", killing.__name__, point, "node", str(tmp_path / "kill"))
            (tmp_path / "kill").touch()
            with suppress(grpc.RpcError):
                for _ in range(2000):
                    keys |= fill(node, 1)
            node.wait()
        node.start()

        assert list_waiting(node) >= keys
        assert b"element_instances %d.0" % (2 * node.instances_started() + 1) in node.request("/metrics")[1]


def test_the_disk_bounds_the_instances_and_a_full_one_loses_none(tmp_path):
    with (
        mounted(tmp_path, 200) as disk,
        NodeProcess(
            disk.path / "data", *LIMIT, "--disk-reserve", "64", wrapper=[*disk.enter, "env", "-C", ROOT]
        ) as node,
    ):
        node.deploy()
        keys = set()
        with pytest.raises(grpc.RpcError, match="disk is nearly full"):
            keys.update(key for _ in range(2000) for key in fill(node, 1))
        node.kill()
        disk.fill(free_megabytes=1)
        node.launch()
        node.wait_until(lambda: node.status()["reason"] == "disk_full")

        disk.free()

        assert list_waiting(node) == keys
