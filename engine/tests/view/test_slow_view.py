"""A real view that works slowly holds back streams and timers, and fails no read. One that hangs stops nothing."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn import build as b
from tests.node.cluster.client import wait_until
from tests.node.process import NodeProcess, suspend
from tests.view.client import ViewClient, find_view

SLOW_VIEW = """
import asyncio, sys
del sys.argv[1]
from flowplane_engine.view import __main__ as command
from flowplane_engine.view.history.follower import Follower
async def fetch_slowly(follower, partition, after, last):
    await asyncio.sleep(0.25)
    return await follower._fetch(partition, after + 1, 1)
Follower._fetch_many = fetch_slowly
command.main()
"""
PROGRAM = f"""
import sys
from flowplane_engine.core.waits import paced_timers
from flowplane_engine.node.partitions import waiters
from flowplane_engine.node.view_host import view_child
paced_timers._MAX_PAUSE_MS = waiters.MAX_YIELD_SECONDS = 10**9
view_child.python_command = lambda module: [sys.executable, "-c", {SLOW_VIEW!r}, module]
from flowplane_engine.__main__ import main
main()
"""

pytestmark = pytest.mark.faults


@pytest.fixture
def node(tmp_path):
    """A node whose view has 20 s of work left. A timer is about to be due, and a job is ready."""
    with NodeProcess(tmp_path / "data", "--view", "yes", program=("-c", PROGRAM)) as node:
        node.deploy(
            b.process(b.start(), b.service_task("first"), b.catch("rest", b.timer("PT0.1S")), b.service_task("pay"))
        )
        node.deploy(b.process(b.start(), b.service_task("ready"), process_id="other"))
        node.create()
        key = node.create(process_id="other")
        (job,) = node.take_jobs("first")
        wait_until(lambda: node.status()["view"] == "current")
        for number in range(80):
            node.gateway.SetVariables(pb.SetVariablesRequest(elementInstanceKey=key, variables=f'{{"n": {number}}}'))
        wait_until(lambda: node.status()["unviewed_records"] < 65)
        node.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))
        yield node


def stream_job(node):
    request = pb.StreamActivatedJobsRequest(type="ready", worker="a", timeout=600_000)
    return next(node.gateway.StreamActivatedJobs(request, timeout=200))


def wait_for_timer(node):
    wait_until(node.waiting_instances)


def test_a_stream_a_timer_and_a_read_wait_for_the_view(node):
    def count_unviewed_after(wait):
        wait(node)
        return node.status()["unviewed_records"]

    with ThreadPoolExecutor() as pool, ViewClient(node.port) as client:
        counts = pool.map(count_unviewed_after, (stream_job, wait_for_timer))

        found = client.post("variables/search")

        assert [it["value"] for it in found["items"]] == ["79"]
        assert max(counts) < 10


def test_a_view_that_hangs_stops_neither_and_fails_the_read(node):
    suspend(find_view(node))

    wait_for_timer(node)

    assert stream_job(node).type == "ready"
    with ViewClient(node.port) as client:
        assert client.send("POST", "variables/search").status_code == 503
