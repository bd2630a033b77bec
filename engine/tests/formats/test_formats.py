"""Data of every format opens whole, and the previous release takes over from this one."""

import json
import subprocess
from pathlib import Path

import grpc
import pytest
from flowplane_engine import __version__
from flowplane_engine.storage.layout import FORMAT
from pyzeebe.proto import gateway_pb2 as pb
from tests.formats import waiting_instances
from tests.formats.application import INSTANCES, assert_application_finishes
from tests.formats.recorded import (
    ASKING,
    DECIDING,
    FIRST_COMMITS,
    FIRST_RELEASES,
    LAST_COMMITS,
    PREVIOUS_RELEASE,
    archive_of,
    assert_orders_finish,
    assert_questions_finish,
    check_out,
    decide,
    leave_orders,
    publish,
)
from tests.languages.dmn.build import DISCOUNT
from tests.node.cells.cells import Cells
from tests.node.cluster.client import Client
from tests.node.cluster.load import IMPATIENT_ORDER, Load
from tests.node.cluster.nodes import Cluster
from tests.node.process import ROOT, NodeProcess
from tests.node.rest.client import Rest
from tests.servers.collector import Backend
from tests.view.client import ViewClient
from tests.view.receiver import NETWORK


def unpack(version, folder):
    subprocess.run(["tar", "-x", "--no-same-owner", "-f", archive_of(version), "-C", folder], check=True)


def read_table_of_formats(page):
    return (ROOT.parent / "docs/reference" / page).read_text().partition("| data format |")[2].partition("\n\n")[0]


def test_every_format_has_a_recording_and_a_release_in_the_manual():
    assert list(FIRST_COMMITS) == list(FIRST_RELEASES) == list(range(1, FORMAT + 1))
    for version, release in FIRST_RELEASES.items():
        assert archive_of(version).exists()
        assert f"| {version} | {release} |" in read_table_of_formats("engine-releases.md")
        assert f"| {version} |" in read_table_of_formats("releases.md")


def test_a_single_node_of_format_1_opens_and_stays_in_that_format(tmp_path):
    unpack(1, tmp_path)

    with NodeProcess(tmp_path / "node-0") as node:
        assert_orders_finish(Client({0: node}))

        assert (node.folder / "format").read_text() == "1\n"


def test_a_single_node_of_format_3_opens(tmp_path):
    unpack(3, tmp_path)

    with NodeProcess(tmp_path / "node-0") as node:
        assert_orders_finish(client := Client({0: node}))

        assert decide(client, 100) == 10


def test_a_single_node_of_format_4_opens(tmp_path):
    unpack(4, tmp_path)

    with NodeProcess(tmp_path / "node-0") as node:
        assert_orders_finish(Client({0: node}), other_instances=2)
        assert_questions_finish(node)


def test_a_single_node_of_format_5_opens(tmp_path):
    unpack(5, tmp_path)

    with NodeProcess(tmp_path / "node-0") as node, ViewClient(node.port) as client:
        assert client.request("GET", "limits").json()["instance_megabytes"] == 1
        assert b"flowplane_engine_incidents 1" in node.request("/metrics")[1]
        assert not node.take_jobs()
        client.request("POST", "processes/process/resume").raise_for_status()
        assert_orders_finish(Client({0: node}), other_instances=1 + INSTANCES)
        with Rest(node.port) as rest:
            assert_application_finishes(rest)


def test_a_single_node_of_format_6_opens(tmp_path):
    unpack(6, tmp_path)

    with NodeProcess(tmp_path / "node-0") as node, Rest(node.port) as rest:
        assert_orders_finish(Client({0: node}), other_instances=4)
        (job,) = rest.take_jobs("call")
        assert job["priority"] == 2
        assert rest.post("expression/evaluation", expression="=camunda.vars.env")["result"] == {"A": "a", "B": "b"}


@pytest.mark.product
def test_two_cells_of_format_7_open_and_their_held_timers_lose_against_the_messages(tmp_path):
    unpack(7, tmp_path)

    with Cells(tmp_path) as cluster:
        results = {}

        def have_both_ended():
            results.update((job.key, job.elementId) for job in cluster.poll("result"))
            return len(results) == 2

        cluster.wait_until(have_both_ended)

    assert list(results.values()) == ["paid", "paid"]


@pytest.mark.product
def test_two_cells_of_format_8_open_and_their_held_writes_follow_the_messages(tmp_path):
    unpack(8, tmp_path)

    with Cells(tmp_path) as cluster:
        results = {}

        def have_both_ended():
            for job in cluster.poll("result", timeout_ms=100):
                results[job.key] = job.elementId, json.loads(job.variables).get("note")
            return len(results) == 2 and all(note for _, note in results.values())

        cluster.wait_until(have_both_ended)

    assert list(results.values()) == [("paid", "held"), ("paid", "held")]


@pytest.mark.product
def test_a_cluster_of_format_2_opens_and_its_messages_raise_the_format_on_every_node(tmp_path):
    unpack(2, tmp_path)

    with Cluster(tmp_path) as cluster:
        assert_orders_finish(cluster)

        cluster.deploy(DISCOUNT, DECIDING)

        assert [decide(cluster, total) for total in (1, 100, 1, 100)] == [0, 10, 0, 10]
        request = pb.EvaluateDecisionRequest(decisionId="discount", variables='{"total": 100}')
        assert {cluster.call("EvaluateDecision", request).decisionOutput for _ in range(4)} == {"10"}
        cluster.wait_until(lambda: {(it.folder / "format").read_text() for it in cluster.nodes.values()} == {"8\n"})


# These need the repository's history, which a copy of the source lacks.
@pytest.mark.chaos
@pytest.mark.parametrize("release", LAST_COMMITS)
def test_from_an_earlier_release_to_this_one_and_back(tmp_path, release):
    with NodeProcess(tmp_path / "data", program=check_out(LAST_COMMITS[release], tmp_path)) as node:
        leave_orders(node)
        node.stop()
        node.start("-m", "flowplane_engine")
        assert node.status()["version"] == __version__
        for job in node.take_jobs(timeout_ms=1000):
            node.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))
        assert node.request("/snapshot", "POST")[0] == 200
        publish(node, "unrelated", 0)
        node.kill()

        node.start()

        assert node.status()["version"] == release
        assert_orders_finish(Client({0: node}))


@pytest.mark.chaos
def test_the_last_release_without_traces_opens_traced_instances_and_leaves_their_trace(tmp_path):
    trace_id = "a" * 32
    metadata = (("traceparent", f"00-{trace_id}-{'b' * 16}-00"),)
    with NodeProcess(tmp_path / "data", "--view", "yes", "--webhook-networks", NETWORK) as node:
        node.deploy()
        with ViewClient(node.port) as client, Backend() as backend:
            export = {"kind": "traces", "destination": {"url": backend.url}}
            client.ask("exports")
            client.request("POST", "exports", json=export).raise_for_status()
        node.create(metadata=metadata)
        assert node.request("/snapshot", "POST")[0] == 200
        node.create(metadata=metadata)
        node.kill()

        node.start(*check_out(LAST_COMMITS["1.5.0"], tmp_path))
        jobs = node.take_jobs()
        assert [job.customHeaders for job in jobs] == ["{}"] * 2
        for job in jobs:
            node.gateway.FailJob(pb.FailJobRequest(jobKey=job.key, retries=1))
        node.kill()

        node.start()
        assert [trace_id in job.customHeaders for job in node.take_jobs()] == [True] * 2


@pytest.mark.chaos
@pytest.mark.timeout(900)
@pytest.mark.parametrize(("cells", "replicas"), [(1, 3), (2, 1), (2, 3)])
def test_a_cluster_rolls_to_this_release_under_load_and_can_go_back_until_the_last_node(tmp_path, cells, replicas):
    earlier = check_out(LAST_COMMITS[PREVIOUS_RELEASE], tmp_path)
    with Cells(tmp_path, cells=cells, replicas=replicas, partitions=2, program=earlier) as cluster:
        last, *others = cluster.nodes

        def restart(node_ids, program):
            for node_id in node_ids:
                load.advance()
                assert cluster.nodes[node_id].stop() == 0
                cluster.start(node_id, program=program)

        with (load := Load(cluster, model=IMPATIENT_ORDER)).running():
            restart(others, ())
            # The last node fails to upgrade, and a node that has upgraded is rolled back.
            restart([last, others[0]], earlier)
            restart([others[0], last], ())
            cluster.wait_until(lambda: {node.status()["format"] for node in cluster.nodes.values()} == {FORMAT})
            load.advance()

        assert {node.status()["version"] for node in cluster.nodes.values()} == {__version__}
        load.check()


@pytest.mark.chaos
@pytest.mark.timeout(900)
@pytest.mark.parametrize("first_cell", [1, 2], ids=["messages first", "instances first"])
def test_two_cells_roll_to_this_release_under_load_with_held_and_suspended_instances(
    tmp_path: Path, first_cell: int
) -> None:
    earlier = check_out(LAST_COMMITS[PREVIOUS_RELEASE], tmp_path)
    with Cells(tmp_path, "--view", "yes", program=earlier) as cluster:
        load = Load(cluster, model=IMPATIENT_ORDER)
        keys = waiting_instances.leave_waiting_instances(cluster)

        def upgrade(node_id: int) -> None:
            assert cluster.nodes[node_id].stop() == 0
            cluster.start(node_id)

        def read_versions() -> list[str]:
            return [cluster.nodes[node_id].status()["version"] for node_id in (0, 1)]

        with load.running():
            # The first cell is down. In either order, the held instances continue between two different releases.
            if first_cell == 1:
                cluster.start(0)
                assert read_versions() == [__version__, PREVIOUS_RELEASE]
            else:
                upgrade(1)
                waiting_instances.assert_instances_wait(cluster)
                cluster.start(0, program=earlier)
                assert read_versions() == [PREVIOUS_RELEASE, __version__]
            load.advance()
            waiting_instances.assert_held_instances_end(cluster, keys)

            upgrade(1 if first_cell == 1 else 0)
            load.advance()
            waiting_instances.assert_resumed_instances_end(cluster, keys)
            load.advance()

        assert read_versions() == [__version__] * 2
        load.check(earlier=waiting_instances.INSTANCES)


@pytest.mark.chaos
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("release", "model"), [("1.1.0", DISCOUNT), ("1.2.0", ASKING)], ids=["decisions", "conditions"]
)
def test_a_new_format_waits_for_the_last_node_and_then_keeps_the_previous_release_out(tmp_path, release, model):
    earlier = check_out(LAST_COMMITS[release], tmp_path)
    with Cluster(tmp_path, partitions=1) as cluster:
        cluster.start(3, program=earlier)
        assert 3 in cluster.running, cluster.errors()
        assert cluster.leaders()[1] != 3
        with pytest.raises(grpc.RpcError, match="on all nodes"):
            cluster.deploy(model)
        cluster.nodes[3].stop()
        cluster.wait_until_healthy()
        cluster.deploy(model)
        if model is ASKING:
            # Release 1.2.0 stops only at an event that it does not know.
            cluster.create(process_id="asking")
        cluster.wait_until_equal()
        cluster.nodes[2].stop()

        for node_id in (2, 3):
            cluster.launch(node_id, program=earlier)
            assert cluster.nodes[node_id].wait() == 5
