"""On two real cells, suspended instances keep their messages and their moved deadlines through a restart."""

from datetime import UTC, datetime, timedelta

import pytest
from tests.core.partitions import key_at
from tests.node.cells.payments import cluster, list_results, start_order
from tests.node.rest.client import result_of
from tests.view.client import ViewClient

__all__ = ["cluster"]

pytestmark = pytest.mark.faults


def test_a_batch_suspends_and_resumes_the_instances_of_another_cell(cluster):
    orders = [key_at(1, 2, number) for number in range(2)]
    keys = [start_order(cluster, order, datetime.now(UTC) + timedelta(days=1)) for order in orders]
    cluster.wait_for_views()
    with ViewClient(cluster.nodes[0].port, retries=True) as client:

        def repair(**action):
            started = result_of(client.request("POST", "repairs", json={"action": action, "instances": keys}))
            cluster.wait_until(lambda: client.ask(f"repairs/{started['id']}")["state"] == "done")
            assert client.ask(f"repairs/{started['id']}")["succeeded_count"] == 2

        repair(type="suspend")
        cluster.publish("paid", orders[0], {}, message_id="one")
        repair(type="move_timer", by_ms=-2 * 86_400_000)
        cluster.kill_cell(2)
        cluster.start_cell(2)
        cluster.wait_for_views()
        assert [it["is_suspended"] for it in client.ask("timers")["items"]] == [True, True]

        repair(type="resume")

    assert list_results(cluster, keys) == ["shipped", "cancelled"]
