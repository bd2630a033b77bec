"""A cluster that has lost most of its disks serves nobody, until the disks come back or a person decides."""

import json
import shutil
import signal
from datetime import UTC, datetime

import pytest
from tests.node.cluster.lost_disks import (
    KILLED_BEFORE_RENAMING,
    ask_to_continue,
    decide_to_continue,
    take_disks,
    wait_for_refusal,
)
from tests.node.cluster.nodes import Cluster
from tests.view.client import ViewClient
from tests.view.events.sending import event, send
from tests.view.settings import OPTIONS, change, finish_order, read_files, read_past, read_settings

pytestmark = [pytest.mark.faults, pytest.mark.timeout(900)]

REQUIRES_DATA = "--require-data", "yes"


def has_started_log_server(node):
    return (node.folder / "log").exists()


def test_an_outdated_survivor_continues_only_after_a_decision(tmp_path):
    with Cluster(tmp_path, *OPTIONS, partitions=2) as cluster:
        survivor = cluster.nodes[2]
        cluster.deploy()
        with ViewClient(survivor.port, retries=True) as client:
            change(client, "POST", "monitors", name="Orders", event_types=["*"])
            send(client, event("before"))
            finished = finish_order(client)
        kept = [cluster.create() for _ in range(6)]
        cluster.wait_until_equal()
        cluster.wait_for_views(is_idle=True)
        cluster.wait_until(lambda: read_files(survivor))
        assert ask_to_continue(survivor)[1]["error"] == "nothing_lost"
        cluster.kill_machine(2)
        down_at = datetime.now(UTC)
        lost = [cluster.create() for _ in range(9)]
        lost_at = datetime.now(UTC)
        take_disks(cluster, 0, 1)
        for node_id in cluster.nodes:
            cluster.launch(node_id, *REQUIRES_DATA)

        loss = wait_for_refusal(cluster, next_node=2)

        assert (loss["empty_nodes"], loss["surviving_nodes"]) == ([0, 1], [2])
        assert 0 < loss["complete_until"] <= down_at.timestamp() * 1000
        assert [node.request("/readyz")[0] for node in cluster.nodes.values()] == [503] * 3
        assert [has_started_log_server(node) for node in cluster.nodes.values()] == [False, False, True]
        refusal = 409, {"error": "another_node_first", "node_id": 2}
        cluster.wait_until(lambda: ask_to_continue(cluster.nodes[0]) == refusal)

        decide_to_continue(cluster, 2)
        cluster.launch(2, *REQUIRES_DATA)
        cluster.wait_until_healthy()

        new = [cluster.create() for _ in range(9)]
        assert set(new).isdisjoint([*kept, *lost])
        assert cluster.wait_for_jobs("pay", [*kept, *new]).keys().isdisjoint(lost)
        cluster.wait_for_views()
        with ViewClient(cluster.nodes[0].port, retries=True) as client:
            send(client, event("after"))
            cluster.wait_until(lambda: len(read_past(client)[1]) == 2)
            assert [instance["key"] for instance in read_past(client)[0]] == [finished]
            assert list(read_settings(client)) == ["orders"]
            gap = client.ask("overview")["view"]["gaps"][-1]
            assert (
                datetime.fromisoformat(gap["since_at"]) <= down_at < lost_at <= datetime.fromisoformat(gap["until_at"])
            )
        changes = json.loads(survivor.request("/changes")[1])["items"]
        assert [entry["operation"] for entry in changes] == ["continue_after_loss"]
        losses = cluster.wait_until(lambda: cluster.nodes[survivor.status()["view_node"]].status()["history_losses"])
        assert [(it["kind"], it["cause"], it["count"]) for it in losses] == [("log_ends", "lost_data", 2)]


def test_nodes_that_require_no_data_refuse_too_and_a_disk_that_comes_back_loses_nothing(tmp_path):
    with Cluster(tmp_path, partitions=1) as cluster:
        cluster.deploy()
        cluster.wait_until_equal()
        cluster.kill_machine(2)
        keys = [cluster.create() for _ in range(3)]
        take_disks(cluster, 0, 1)
        for node_id in (0, 1):
            cluster.launch(node_id)
        cluster.wait_until(lambda: "log_servers_unreachable nodes=[2]" in cluster.nodes[0].errors)
        cluster.launch(2)
        wait_for_refusal(cluster, next_node=2)

        assert cluster.nodes[1].stop() == 0
        shutil.rmtree(cluster.nodes[1].folder)
        (tmp_path / "lost-1").rename(cluster.nodes[1].folder)
        cluster.start(1)

        assert cluster.wait_for_jobs("pay", keys)


def test_the_survivor_that_knows_most_counts_despite_kills_and_a_later_loss_needs_a_new_decision(tmp_path):
    with Cluster(tmp_path, partitions=1) as cluster:
        cluster.start(3)
        cluster.deploy()
        cluster.wait_until_equal()
        cluster.kill_machine(2)
        # Node 3 has no log server, so these are left only in its memory.
        keys = [cluster.create() for _ in range(3)]
        cluster.wait_until_equal()
        take_disks(cluster, 0, 1)
        for node_id in (0, 1, 2):
            cluster.launch(node_id)
        wait_for_refusal(cluster, next_node=3)

        decide_to_continue(cluster, 3)
        cluster.wait_until(lambda: ask_to_continue(cluster.nodes[2])[1]["error"] == "nodes_absent")
        cluster.launch(3)
        wait_for_refusal(cluster, next_node=2)
        decide_to_continue(cluster, 2)
        for part in ("snapshots", "previous", "continuation-prepared"):
            cluster.launch(2, program=("-c", KILLED_BEFORE_RENAMING.format(part=part)))
            assert cluster.nodes[2].wait() == -signal.SIGKILL
        cluster.start(2)

        assert cluster.wait_for_jobs("pay", keys)

        shutil.rmtree(tmp_path / "lost-1")
        take_disks(cluster, 1, 2)
        for node_id in (1, 2):
            cluster.launch(node_id)
        assert wait_for_refusal(cluster, next_node=3)["surviving_nodes"] == [0, 3]


def test_a_survivor_that_returns_after_the_others_have_continued_takes_their_state(tmp_path):
    with Cluster(tmp_path, partitions=1) as cluster:
        cluster.start(3)
        cluster.deploy()
        cluster.wait_until_equal()
        cluster.nodes[2].stop()
        cluster.create()
        cluster.wait_until_equal()
        take_disks(cluster, 0, 1)
        for node_id in (0, 1, 2):
            cluster.launch(node_id)
        wait_for_refusal(cluster, next_node=3)
        decide_to_continue(cluster, 3)
        # After a restart, node 2 no longer knows that node 3 exists.
        cluster.nodes[2].kill()
        cluster.launch(2)
        decide_to_continue(cluster, 2)
        cluster.start(2)
        for _ in range(5):
            cluster.create()

        cluster.start(3)

        assert "snapshot_copied" in cluster.nodes[3].errors
        assert cluster.count_instances() == 5


def test_a_survivor_without_its_log_does_not_claim_to_be_complete(tmp_path):
    with Cluster(tmp_path, partitions=1) as cluster:
        survivor = cluster.nodes[2]
        cluster.deploy()
        cluster.wait_until_equal()
        cluster.wait_until((survivor.folder / "complete-until").exists)
        assert survivor.stop() == 0
        take_disks(cluster, 0, 1)
        shutil.rmtree(survivor.folder / "log/jetstream")
        for node_id in cluster.nodes:
            cluster.launch(node_id, *REQUIRES_DATA)

        assert wait_for_refusal(cluster, next_node=2)["complete_until"] is None
