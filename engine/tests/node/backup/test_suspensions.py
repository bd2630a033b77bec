"""On real nodes, a suspension and the message that it keeps outlast a failover and a restore."""

import shutil
from datetime import UTC, datetime, timedelta

import pytest
from tests.node.backup.cells.restores import restart_all
from tests.node.backup.store import back_up
from tests.node.cells.payments import PAY, list_results
from tests.node.cluster.nodes import Cluster
from tests.view.client import ViewClient

pytestmark = [pytest.mark.faults, pytest.mark.timeout(900)]

VIEW = "--view", "yes"


def test_a_kept_message_outlasts_a_failover_and_a_restore(tmp_path, prefix):
    with Cluster(tmp_path, *VIEW, *prefix.options, partitions=1) as cluster:
        cluster.deploy(PAY)
        key = cluster.create({"order": "o1", "deadline": (datetime.now(UTC) + timedelta(days=1)).isoformat()})
        cluster.wait_for_views()
        leader = cluster.leaders()[1]
        other = cluster.nodes[(leader + 1) % 3]
        with ViewClient(other.port, retries=True) as client:
            client.post(f"process-instances/{key}/suspension")
            client.post("messages/publication", name="paid", correlationKey="o1", timeToLive=0)
            cluster.kill_machine(leader)
            shutil.rmtree(cluster.nodes[leader].folder)
            cluster.wait_until_healthy()
            assert cluster.poll("result") == []
            cluster.start(leader)
            cluster.wait_for_views()
            assert back_up(other) == "done"
            restart_all(cluster, *VIEW, *prefix.restoring(1))
            assert client.keys(waits_for="resumption") == [str(key)]

            client.post(f"process-instances/{key}/resumption")

        assert list_results(cluster, [key]) == ["shipped"]
