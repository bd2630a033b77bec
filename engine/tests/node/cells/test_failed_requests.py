"""A deployment that fails in another cell shows as a problem, and takes effect once the defect is gone."""

from contextlib import suppress

import grpc
import pytest
from flowplane_engine.node.gateway.protocol import gateway
from flowplane_engine.storage.layout import FORMAT
from tests.languages.bpmn.build import catch, process, signal, start
from tests.node.cells.cells import Cells
from tests.node.cluster.nodes import Cluster
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults

DEFECT = """
from flowplane_engine.__main__ import main
from flowplane_engine.core.commands.deployments import Deployments
receive = Deployments.receive
def fail(deployments, request):
    assert request.process_id == "healthy"
    receive(deployments, request)
Deployments.receive = fail
main()
"""
DURING_UPGRADE = """
from flowplane_engine.node.partitions.node import Node
Node.find_common_format = lambda _: 6
"""
FAILING_DELETION = """
from flowplane_engine.__main__ import main
from flowplane_engine.core import engine
engine.adopt_deletion = None
main()
"""
PROBLEM = "fails unexpectedly at version 1 of the process"


def test_a_failed_deployment_is_a_problem_until_it_succeeds(tmp_path):
    with Cells(tmp_path, "--view", "yes", program=("-c", DEFECT)) as cluster:
        # This raises the data format, as soon as all nodes have been seen.
        cluster.deploy(process(start(), catch("wait", signal("go")), process_id="healthy"))
        cluster.wait_until(lambda: cluster.nodes[1].status()["format"] == FORMAT)
        for _ in range(2):
            with pytest.raises(grpc.RpcError, match="failed to apply"):
                cluster.deploy()
        cluster.deploy(process(start(), process_id="healthy"))
        with ViewClient(cluster.nodes[0].port, retries=True) as client:
            cluster.wait_until(lambda: PROBLEM in client.request("GET", "stalls").text)

            cluster.kill_cell(2)
            cluster.start(1)

            cluster.wait_until_healthy()
            assert cluster.create_on(2)
            cluster.wait_until(lambda: PROBLEM not in client.request("GET", "stalls").text)


def test_the_client_and_the_view_learn_of_the_defects_that_only_other_nodes_know(tmp_path):
    with Cluster(tmp_path, "--view", "yes", program=("-c", DURING_UPGRADE + DEFECT)) as cluster:
        # One of the two failing partitions is then led by another node than the view's.
        cluster.wait_until_healthy()

        with pytest.raises(grpc.RpcError, match="failed to apply"):
            cluster.deploy()

        with ViewClient(cluster.nodes[0].port, retries=True) as client:
            cluster.wait_until(lambda: client.request("GET", "stalls").text.count("keeps trying") == 2)


def test_a_deployment_that_fails_during_an_upgrade_takes_effect_after_a_restart(tmp_path):
    def can_start():
        with suppress(grpc.RpcError):
            return cluster.create_on(2)

    with Cells(tmp_path, program=("-c", DURING_UPGRADE + DEFECT)) as cluster:
        with pytest.raises(grpc.RpcError, match="failed to apply"):
            cluster.deploy()

        cluster.kill_cell(2)
        cluster.start(1)

        cluster.wait_until_healthy()
        cluster.wait_until(can_start)
        assert cluster.nodes[1].status()["format"] == 6


def test_a_deletion_that_fails_in_another_cell_is_an_error(tmp_path):
    with Cells(tmp_path, program=("-c", FAILING_DELETION)) as cluster:
        cluster.deploy()

        with pytest.raises(grpc.RpcError, match="failed to apply"):
            cluster.call("DeleteResource", gateway.DeleteResourceRequest(resourceKey=2**51 + 1))
