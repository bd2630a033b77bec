"""Values that are stored once stay whole beside nodes of 1.8.0, through the upgrade, and after a restore."""

import json
import sqlite3
from contextlib import closing

import pytest
from tests.formats.recorded import LAST_COMMITS, check_out
from tests.languages.bpmn import build as b
from tests.node.backup.store import back_up
from tests.node.cluster.nodes import Cluster
from tests.node.process import NodeProcess
from tests.view.client import ViewClient

from tests.waiting import wait_until

LETTER = "Dear Ada, " * 300
EACH = b.loop("=[1, 2, 3, 4]", sequential=True)
MODELS = (
    b.process(b.start(), b.service_task("sign"), process_id="called"),
    b.process(b.start(), b.call("call", "called", loop=EACH)),
)

pytestmark = pytest.mark.timeout(900)


def echo(node):
    """Complete the next job with what it was given, which starts the next call."""
    with ViewClient(node.port) as client:
        (job,) = wait_until(lambda: client.take_jobs("sign"))
        assert job["variables"]["letter"] == LETTER
        client.post(f"jobs/{job['jobKey']}/completion", variables={"letter": LETTER})


def read_letters(node):
    with ViewClient(node.port) as client:
        client.ask("instances")
        return [json.loads(it["value"]) for it in client.post("variables/search", filter={"name": "letter"})["items"]]


def shares_values(node):
    (file,) = node.folder.rglob("view/view.db")
    with closing(sqlite3.connect(f"file:{file}?mode=ro", uri=True)) as database:
        return bool(database.execute("SELECT 1 FROM value_parts").fetchone())


@pytest.mark.faults
@pytest.mark.parametrize("has_snapshot", [False, True])
def test_a_restore_has_every_copy_and_goes_on_copying(tmp_path, prefix, has_snapshot):
    with NodeProcess(tmp_path / "data", "--view", "yes", *prefix.options) as node:
        node.deploy(*MODELS)
        node.create({"letter": LETTER})
        echo(node)
        assert read_letters(node) == [LETTER] * 3
        if has_snapshot:
            assert node.request("/snapshot", "POST")[0] == 200
        assert back_up(node, 1) == "done"
        echo(node)
        assert back_up(node, 2) == "done"

    with NodeProcess(tmp_path / "restored", "--view", "yes", *prefix.restoring(2, 1)) as restored:
        echo(restored)
        echo(restored)

        assert read_letters(restored) == [LETTER] * 5
        assert shares_values(restored)
        assert restored.status()["history_losses"] == []


@pytest.mark.chaos
def test_values_are_shared_only_once_the_last_node_is_upgraded(tmp_path):
    def upgrade(node_id):
        assert cluster.nodes[node_id].stop() == 0
        cluster.start(node_id, program=("-m", "flowplane_engine"))
        cluster.wait_for_views(is_idle=True)

    earlier = check_out(LAST_COMMITS["1.8.0"], tmp_path)
    with Cluster(tmp_path, "--view", "yes", partitions=1, program=earlier) as cluster:
        nodes = cluster.nodes
        cluster.deploy(*MODELS)
        cluster.create({"letter": LETTER})
        cluster.wait_for_views()
        first, second, last = sorted(nodes)
        upgrade(first)
        echo(nodes[first])
        upgrade(second)
        # With this restart, an upgraded node leads, and one of 1.8.0 has to read its log.
        assert nodes[last].stop() == 0
        cluster.wait_until_healthy()
        cluster.start(last, program=earlier)
        echo(nodes[last])
        cluster.wait_for_views(is_idle=True)
        assert [read_letters(it) for it in nodes.values()] == [[LETTER] * 4] * 3
        assert not shares_values(nodes[first])

        upgrade(last)
        echo(nodes[last])
        cluster.wait_for_views(is_idle=True)

        assert all(map(shares_values, nodes.values()))
        cluster.kill_machine(cluster.leaders()[1])
        cluster.wait_until_healthy()
        survivor = nodes[min(cluster.running)]
        echo(survivor)
        assert read_letters(survivor) == [LETTER] * 5
