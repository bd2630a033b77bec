"""What protects workers and instances within a cell also does so across cells."""

import time

import httpx
import pytest
from pyzeebe.proto import gateway_pb2 as pb
from tests.core.partitions import key_at
from tests.languages.bpmn.build import boundary, condition, end, message, process, service_task, start
from tests.node.cells.cells import Cells

pytestmark = pytest.mark.faults

TINY_PORTIONS = """
from flowplane_engine.__main__ import main
from flowplane_engine.core.waits import backlogs
backlogs.MESSAGES_AT_ONCE = 1
main()
"""
LOGGED_HEAD_STARTS = """
import sys
from flowplane_engine.__main__ import main
from flowplane_engine.node.exchange import job_offers
list_offers = job_offers._list_offers
def log_and_list_offers(replica, served):
    if job_offers.digest_job_type("kept") in served:
        print("head_start", file=sys.stderr, flush=True)
    return list_offers(replica, served)
job_offers._list_offers = log_and_list_offers
main()
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cells(tmp_path_factory.mktemp("cells"), program=("-c", TINY_PORTIONS)) as cluster:
        yield cluster


def open_stream(cluster, name, timeout_ms):
    """Deploy a process with a job of its name, and wait for those jobs in the first cell."""
    cluster.deploy(process(start(), service_task("work", name), end(), process_id=name))
    request = pb.StreamActivatedJobsRequest(type=name, worker=name, timeout=timeout_ms)
    return cluster.nodes[0].gateway.StreamActivatedJobs(request, timeout=150)


def test_a_hanging_stream_gets_only_trials_from_another_cell_until_it_completes_one(cluster):
    cluster.deploy(process(start(), service_task("work", "hanging"), end(), process_id="hanging"))
    instances = {cluster.create_on(2, process_id="hanging") for _ in range(20)}
    stream = open_stream(cluster, "hanging", 5000)
    assert {next(stream).processInstanceKey for _ in instances} == instances

    trial = next(stream)
    time.sleep(1)
    assert len(cluster.poll("hanging", wait_ms=60_000, node_id=1)) > 1

    # Trials alone would take minutes for these. The stream's own node sees none of the completions.
    cluster.complete(trial, node_id=1)
    later = {cluster.create_on(2, process_id="hanging") for _ in range(30)}
    while later:
        job = next(stream)
        later.discard(job.processInstanceKey)
        cluster.complete(job, node_id=1)
    stream.cancel()


def test_late_completions_of_another_cells_jobs_count(cluster):
    stream = open_stream(cluster, "slow", 300)
    # Trials alone would take minutes for these.
    for _ in range(25):
        key = cluster.create_on(2, process_id="slow")
        job = next(it for it in stream if it.processInstanceKey == key)
        time.sleep(0.35)
        assert cluster.complete(job)
    stream.cancel()


def test_a_worker_at_a_follower_gets_its_cells_head_start(tmp_path):
    with Cells(tmp_path, replicas=3, program=("-c", LOGGED_HEAD_STARTS)) as cluster:
        cluster.deploy(process(start(), service_task("work", "kept"), end()))
        leader, *_ = cluster.cell(1).wait_until_healthy().values()
        follower = (leader + 1) % 3
        others = [cluster.nodes[it] for it in cluster.nodes_of(1) if it != follower]

        def is_known_to_the_leader():
            cluster.poll("kept", wait_ms=500, node_id=follower)
            cluster.create_on(1)
            return any("head_start" in node.errors for node in others)

        cluster.wait_until(is_known_to_the_leader)


def test_a_backlog_of_messages_reaches_another_cell_without_further_commands(cluster):
    each = boundary("each", "wait", message("paid", "=order"), interrupting=False)
    done = boundary("done", "wait", condition("=is_last"))
    cluster.deploy(process(start(), service_task("wait"), [each], [done, service_task("all-paid")]))
    order = key_at(1, 2)
    for is_last in [False] * 20 + [True]:
        cluster.publish("paid", order, {"is_last": is_last})

    key = cluster.create_on(2, {"order": order, "is_last": False})

    assert list(cluster.wait_for_jobs("all-paid", [key])) == [key]


def test_a_stopped_instance_gets_no_further_backlog_from_another_cell(cluster):
    each = boundary("each", "wait", message("large", "=order"), interrupting=False)
    keep = service_task("keep", inputs={"copy": "=text"})
    cluster.deploy(process(start(), service_task("wait"), [each, keep], process_id="growing"))
    limits = f"http://127.0.0.1:{cluster.nodes[0].port}/view/v1/limits"
    httpx.patch(limits, json={"instance_megabytes": 1}, trust_env=False, timeout=60).raise_for_status()
    order = key_at(1, 2, skip=1)
    for _ in range(20):
        cluster.publish("large", order, {"text": "x" * 300_000})
    before = cluster.nodes[1].status()["position"]

    cluster.create_on(2, {"order": order}, "growing")
    cluster.wait_until_idle()

    # Each message takes a record of its own, and four of them exceed the limit.
    assert 2 < cluster.nodes[1].status()["position"] - before < 15
