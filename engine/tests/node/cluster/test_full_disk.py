"""A log server stops storing after a write has found no space, and has to be started again."""

import secrets
from contextlib import ExitStack

import grpc
import pytest
from tests.node.cluster.nodes import SECRET, Cluster
from tests.node.process import ONE_TASK, ROOT, NodeProcess
from tests.node.small_disk import mounted

pytestmark = pytest.mark.faults


def test_a_majority_whose_disks_were_full_serves_again(tmp_path):
    """Without a majority no log has a leader, which would otherwise report that a server lags."""

    cluster, disks = Cluster(tmp_path, "--disk-reserve", "32", partitions=1), []
    with ExitStack() as stack:
        for node_id in (1, 2):
            (folder := tmp_path / f"disk-{node_id}").mkdir()
            disks.append(disk := stack.enter_context(mounted(folder, 128)))
            cluster.nodes[node_id] = node = NodeProcess(
                folder / "data",
                wrapper=[*disk.enter, "env", "-C", ROOT],
                environment={"FLOWPLANE_ENGINE_CLUSTER_SECRET": SECRET},
            )
            stack.push(node)
        stack.enter_context(cluster).deploy(ONE_TASK)
        before = cluster.create()
        # The nodes are frozen, so they neither see the full disks nor make room.
        with cluster.paused(1), cluster.paused(2):
            cluster.wait_until(lambda: cluster.nodes[0].status()["partitions"][0]["leader"] == 0)
            for disk in disks:
                disk.fill(free_megabytes=0)
            with pytest.raises(grpc.RpcError):
                cluster.nodes[0].create({"text": secrets.token_hex(200_000)}, timeout=10)
            for disk in disks:
                disk.free()

        assert cluster.create() > before
        cluster.wait_until_healthy()
        assert any("log_server_restarted" in cluster.nodes[it].errors for it in (1, 2))
