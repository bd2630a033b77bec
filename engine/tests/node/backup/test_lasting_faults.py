"""Backups and restore points go on while one node of each cell stays down."""

import psutil
import pytest
from flowplane_engine.node.backup.archive import Archive
from flowplane_engine.node.backup.bucket import Bucket
from flowplane_engine.node.backup.contents import Manifest, TransferFailed
from flowplane_engine.storage.backup_location import StoreSettings
from tests.formats.recorded import LAST_COMMITS, check_out
from tests.node.backup.cells.restores import assert_instances, create_everywhere
from tests.node.backup.moves import is_listening
from tests.node.backup.store import ACCESS_KEY, BUCKET, SECRET_KEY, back_up, find_point, note_time, progress, with_limit
from tests.node.cells.cells import Cells
from tests.node.cluster.nodes import Cluster
from tests.node.process import NodeProcess, suspend
from tests.view.client import ViewClient
from tests.view.settings import finish_order, read_past

pytestmark = [pytest.mark.faults, pytest.mark.timeout(900)]

WITH_VIEW = "--view", "yes"


def list_finished(node):
    with ViewClient(node.port, retries=True) as client:
        return [instance["key"] for instance in read_past(client)[0]]


def finish_one(cluster):
    cluster.deploy()
    with ViewClient(cluster.nodes[0].port, retries=True) as client:
        key = finish_order(client)
    cluster.wait_for_views(is_idle=True)
    return key


def test_another_node_writes_the_backup_of_a_frozen_node_with_the_active_view(tmp_path, prefix, store):
    with Cluster(tmp_path, *prefix.options, *WITH_VIEW, partitions=1) as cluster:
        finished = finish_one(cluster)
        frozen = cluster.nodes[cluster.nodes[0].status()["view_node"]]
        with store.frozen():
            cluster.wait_until(lambda: frozen.request("/backup?number=1", "POST")[0] == 200)
            suspend(psutil.Process(frozen.process.pid))
        waiting = cluster.create()

        assert back_up(cluster.nodes[min(cluster.running)]) == "done"

        written = prefix.manifest(1)
        psutil.Process(frozen.process.pid).resume()
        cluster.wait_until(lambda: progress(frozen, "/backup?number=1") != "running")
        assert prefix.manifest(1) == written
    with NodeProcess(tmp_path / "copy", *prefix.restoring(1), *WITH_VIEW) as copy:
        assert waiting in copy.waiting_instances()
        assert list_finished(copy) == [finished]


def test_a_late_upload_leaves_the_backup_that_another_node_has_finished(tmp_path, node, prefix, store):
    class SlowBucket(Bucket):
        def upload(self, key, file):
            super().upload(key, file)
            assert back_up(node, 2) == "done"

    back_up(node, 1)
    manifest = Manifest.read(prefix.folder / "1/1")
    manifest.write(tmp_path)
    (tmp_path / manifest.file_names[0]).write_bytes(b"late")
    settings = StoreSettings(
        endpoint=store.endpoint,
        bucket=BUCKET,
        prefix=prefix.name,
        region="local",
        is_path_style=True,
        access_key=ACCESS_KEY,
        secret_key=SECRET_KEY,
    )

    with pytest.raises(TransferFailed, match="number_taken"):
        Archive(SlowBucket(settings), prefix.name, tmp_path).append(2, writes_point=False)


def test_no_node_writes_a_backup_on_the_word_of_a_leader_without_its_majority(tmp_path, prefix):
    program = with_limit("flowplane_engine.node.backup.writer", "_RETRIES", 0)
    with Cluster(tmp_path, *prefix.options, partitions=1, program=program) as cluster:
        cluster.deploy()
        leader = max(cluster.nodes, key=lambda node_id: find_last_election(cluster.nodes[node_id]))
        for node_id in cluster.nodes.keys() - {leader}:
            cluster.kill_machine(node_id)

        cluster.nodes[leader].request("/backup?number=1", "POST")

        cluster.wait_until(lambda: progress(cluster.nodes[leader], "/backup?number=1") != "running")
        assert not (prefix.folder / "1/1").exists()


def find_last_election(node):
    """Return when the node's log server last became the leader of the log, or ""."""
    lines = (node.folder / "log/server.log").read_text().splitlines()
    return max((line.partition(" ")[2] for line in lines if "new stream leader" in line), default="")


@pytest.mark.chaos
@pytest.mark.parametrize("shortage", [("--disk-reserve", str(2**40)), ("--memory-limit", "20")], ids=["disk", "memory"])
def test_two_nodes_resume_and_back_up_during_a_shortage(tmp_path, prefix, shortage):
    with Cluster(tmp_path, *prefix.options, *WITH_VIEW, partitions=1) as cluster:
        finished = finish_one(cluster)
        waiting = cluster.create()
        cluster.stop_all()
        cluster.options += shortage
        cluster.start(1, 2)

        assert back_up(cluster.nodes[2]) == "done"

        assert cluster.nodes[2].status()["reason"] in {"disk_low", "memory_full"}
    with NodeProcess(tmp_path / "copy", *prefix.restoring(1), *WITH_VIEW) as copy:
        assert waiting in copy.waiting_instances()
        assert list_finished(copy) == [finished]


@pytest.mark.chaos
def test_two_nodes_have_their_history_after_a_restore_is_rolled_back(tmp_path, prefix):
    with Cluster(tmp_path, *prefix.options, *WITH_VIEW, partitions=1) as cluster:
        back_up(cluster.nodes[0])
        finished = finish_one(cluster)
        cluster.stop_all()
        cluster.options = (*prefix.restoring(1), *WITH_VIEW)
        cluster.start(0, 1, 2)
        finish_one(cluster)
        cluster.stop_all()
        cluster.options = (*prefix.options, *WITH_VIEW, "--data-epoch", "0", "--require-data", "yes")

        cluster.start(1, 2)

        cluster.wait_for_views()
        assert list_finished(cluster.nodes[1]) == [finished]


def test_cells_that_each_lack_a_node_archive_back_up_and_resume(tmp_path, prefix):
    with Cells(tmp_path, *prefix.options, "--archive-interval", "5", replicas=3) as cluster:
        cluster.deploy()
        leaders = cluster.wait_until_healthy()
        cluster.kill_machine(leaders[1])
        suspend(psutil.Process(cluster.nodes[leaders[2]].process.pid))
        left = list(cluster.running)
        created = create_everywhere(cluster)
        moment = note_time()

        cluster.wait_until(lambda: find_point(prefix, moment))
        assert back_up(cluster.nodes[left[0]]) == "done"

        cluster.kill_machine(leaders[2])
        cluster.stop_all()
        # A restore cannot begin without all nodes, and is rolled back.
        for node_id in left:
            cluster.launch(node_id, *prefix.restoring(1))
        cluster.wait_until(lambda: all(cluster.nodes[node_id].status()["keeps_previous"] for node_id in left))
        cluster.stop_all()
        cluster.options = ("--data-epoch", "0", "--require-data", "yes")
        cluster.start(*left)
        cluster.wait_until(lambda: all(map(is_listening, cluster.running.values())))
        assert_instances(cluster, created)
    with Cells(tmp_path / "copy", *prefix.restoring(1)) as copy:
        assert_instances(copy, created)


@pytest.mark.chaos
@pytest.mark.parametrize("change", ["release", "partitions", "cells"])
def test_both_remaining_nodes_back_up_in_the_middle_of_a_change(tmp_path, prefix, change):
    with Cells(tmp_path, *prefix.options, cells=1, replicas=3) as cluster:
        cluster.deploy()
        program = check_out(LAST_COMMITS["1.8.0"], tmp_path) if change == "release" else ()
        if change == "partitions":
            cluster.raise_partitions(2)
        if change == "cells":
            cluster.set_cells(2)
        cluster.nodes[2].stop()
        cluster.launch(2, program=program)
        cluster.wait_until(lambda: cluster.nodes[2].status()["state"] == "serving")
        cluster.kill_machine(0)
        created = cluster.create_on(1)

        outcomes = [back_up(cluster.nodes[number], number) for number in (1, 2)]

        assert outcomes == ["done", "done"]
    for number in (1, 2):
        with NodeProcess(tmp_path / f"copy-{number}", *prefix.restoring(number)) as copy:
            assert copy.waiting_instances() == {created}


def test_two_nodes_serve_and_back_up_while_new_partitions_wait_for_the_third(tmp_path, prefix):
    with Cluster(tmp_path, *prefix.options, *WITH_VIEW, partitions=1) as cluster:
        finished = finish_one(cluster)
        cluster.stop_all()
        cluster.raise_partitions(2)

        cluster.launch(1)
        cluster.launch(2)

        cluster.wait_until(lambda: all(node.status()["state"] == "serving" for node in cluster.running.values()))
        created = {cluster.create() for _ in range(4)}
        status = cluster.nodes[1].status()
        assert status["postponed_partitions"] == [2]
        assert [partition["id"] for partition in status["partitions"]] == [1]
        assert list_finished(cluster.nodes[1]) == [finished]
        assert [back_up(cluster.nodes[number], number) for number in (1, 2)] == ["done", "done"]
        cluster.start(0)
        cluster.wait_until_grown()
    with NodeProcess(tmp_path / "copy", *prefix.restoring(2)) as copy:
        assert copy.waiting_instances() >= created
