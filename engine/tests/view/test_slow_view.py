"""A real view that works slowly holds back streams, and fails no read. One that hangs stops nothing."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection

import pytest
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn import build as b
from tests.node.cells.cells import Cells
from tests.node.process import NodeProcess, suspend
from tests.view.client import ViewClient, find_view
from tests.view.programs import with_view

from tests.waiting import wait_until

SLOW_VIEW = """
from flowplane_engine.view.history.follower import Follower
async def fetch_slowly(follower, partition, after, last):
    await asyncio.sleep(0.25)
    return await follower._fetch(partition, after + 1, 1)
Follower._fetch_many = fetch_slowly
"""
ENDLESS_SEARCHES = """
from flowplane_engine.view import dispatch
run = dispatch._run
async def search_for_ever(view, call):
    if view.cells.own == 1 or call.rest_route != "POST /variables/search":
        return await run(view, call)
    try:
        print("search begun", file=sys.stderr, flush=True)
        await asyncio.Event().wait()
    finally:
        print("search ended", file=sys.stderr, flush=True)
dispatch._run = search_for_ever
"""
NEVER_ACTIVE = """
from flowplane_engine.view.process import ViewProcess
ViewProcess._act = lambda *_: asyncio.Event().wait()
"""

pytestmark = pytest.mark.faults


@pytest.fixture
def node(tmp_path):
    """A node whose view has 20 s of work left. A timer is about to be due, and a job is ready."""
    with NodeProcess(tmp_path / "data", "--view", "yes", program=with_view(SLOW_VIEW)) as node:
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


# The compiled engine ignores the patch of `with_view` that lets a stream wait for longer than 3 s.
@pytest.mark.interpreted
def test_a_stream_and_a_read_wait_for_the_view_but_no_timer_does(node):
    def count_unviewed_after(wait):
        wait(node)
        return node.status()["unviewed_records"]

    with ThreadPoolExecutor() as pool, ViewClient(node.port) as client:
        counts = pool.map(count_unviewed_after, (stream_job, wait_for_timer))

        found = client.post("variables/search")

        assert [it["value"] for it in found["items"]] == ["79"]
        after_stream, after_timer = counts
        assert after_stream < 10 < after_timer


def test_a_view_that_hangs_stops_neither_and_fails_the_read(node):
    suspend(find_view(node))

    wait_for_timer(node)

    assert stream_job(node).type == "ready"
    with ViewClient(node.port) as client:
        assert client.send("POST", "variables/search").status_code == 503


def test_a_view_that_reports_but_does_not_serve_fails_the_read(tmp_path):
    with NodeProcess(tmp_path / "data", "--view", "yes", program=with_view(NEVER_ACTIVE)) as node:
        node.deploy()
        wait_until(lambda: node.status()["view"] == "current")

        with ViewClient(node.port) as client:
            assert client.send("POST", "variables/search").status_code == 503


def test_another_cell_ends_a_search_whose_client_has_gone(tmp_path):
    with Cells(tmp_path, "--view", "yes", program=with_view(ENDLESS_SEARCHES)) as cluster:
        port = cluster.nodes[0].port
        with ViewClient(port) as client:
            client.ask("instances")

        with closing(HTTPConnection("127.0.0.1", port)) as connection:
            connection.request("POST", "/v2/variables/search", "{}")
            cluster.wait_until(lambda: "search begun" in cluster.errors())

        wait_until(lambda: "search ended" in cluster.errors(), seconds=60)
