"""Data of every format opens whole, and the previous release takes over from this one."""

import json
import subprocess

import pytest
from flowplane_engine import __version__
from flowplane_engine.node.layout import FORMAT
from pyzeebe.proto import gateway_pb2 as pb
from tests.cluster.client import Client
from tests.cluster.nodes import Cluster
from tests.formats.recorded import FIRST_COMMITS, MODELS, ORDERS, archive_of, check_out, leave_orders, publish
from tests.node.process import ROOT, NodeProcess

# The last commit of release 1.0.0.
PREVIOUS_RELEASE = "3d30b50"


def unpack(version, folder):
    subprocess.run(["tar", "-x", "--no-same-owner", "-f", archive_of(version), "-C", folder], check=True)


def assert_orders_finish(client):
    """Take every order through its remaining waits."""
    for number in ORDERS:
        client.publish("confirmed", f"order-{number}", {"confirmed": number}, message_id="once")
    shipped = {}

    def are_all_shipped():
        for job in client.poll("pay", timeout_ms=3000):
            client.complete(job)
        client.call("BroadcastSignal", pb.BroadcastSignalRequest(signalName="go"))
        shipped.update((job.key, json.loads(job.variables)) for job in client.poll("ship", timeout_ms=3000))
        return len(shipped) >= len(ORDERS)

    client.wait_until(are_all_shipped)
    expected = [{"order": f"order-{number}", "confirmed": number, "insured": number} for number in ORDERS]
    assert sorted(shipped.values(), key=lambda variables: variables["confirmed"]) == expected
    assert client.count_instances() == len(ORDERS) + 2
    # The same files keep their versions.
    assert [deployed.process.version for deployed in client.deploy(*MODELS).deployments] == [1, 1]


def test_every_format_has_a_recording_and_a_commit_in_the_manual():
    manual = (ROOT.parent / "docs" / "engine.md").read_text()

    assert list(FIRST_COMMITS) == list(range(1, FORMAT + 1))
    for version, commit in FIRST_COMMITS.items():
        assert archive_of(version).exists()
        assert f"| {version} | `{commit}` |" in manual


def test_a_single_node_of_format_1_opens_and_stays_in_that_format(tmp_path):
    unpack(1, tmp_path)

    with NodeProcess(tmp_path / "node-0") as node:
        assert_orders_finish(Client({0: node}))

        assert (node.folder / "format").read_text() == "1\n"


def test_a_cluster_of_format_2_opens(tmp_path):
    unpack(2, tmp_path)

    with Cluster(tmp_path) as cluster:
        assert_orders_finish(cluster)


# It needs the repository's history, which a copy of the source lacks.
@pytest.mark.chaos
def test_from_the_previous_release_to_this_one_and_back(tmp_path):
    with NodeProcess(tmp_path / "data", program=check_out(PREVIOUS_RELEASE, tmp_path)) as node:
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

        assert node.status()["version"] == "1.0.0"
        assert_orders_finish(Client({0: node}))
