"""A node replaces its damaged data with that of the others, but only while all of them have theirs."""

import shutil
import signal

import pytest
from flowplane_engine.storage.log.damage_reports import DamageReports
from flowplane_engine.storage.log.last_record import open_last_records
from flowplane_engine.storage.rebuilds import MAX_REBUILDS_A_DAY, Rebuilds
from flowplane_engine.storage.versions import DataVersions, Origin
from tests.node.cluster.lost_disks import KILLED_BEFORE_RENAMING
from tests.node.cluster.nodes import Cluster
from tests.node.process import has_unhandled_failure
from tests.seeds import sample

DAMAGED = 6
RAFT_OF_ALL_LOGS = "log/**/_meta_/snapshots/*"
RAFT_OF_ONE_LOG = "log/**/_js_/S-*/snapshots/*"


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, partitions=1) as cluster:
        cluster.deploy()
        cluster.options = "--require-data", "yes"
        yield cluster


def damage(node, pattern):
    node.stop()
    files = list(node.folder.glob(pattern))
    assert files
    for file in files:
        file.write_bytes(b"Z" * file.stat().st_size)


def read_files(node):
    return {file: file.read_bytes() for file in node.folder.rglob("*") if file.is_file()}


def supervise_until_rebuilt(cluster, node_id):
    """Start a node whenever it has exited, as every supervisor does."""
    node = cluster.nodes[node_id]

    def is_rebuilt():
        if node.process.poll() is not None:
            node.wait()
            cluster.launch(node_id)
        status = node.status()
        return status["recent_rebuilds"] and not status["is_rebuilding"]

    cluster.wait_until(is_rebuilt)


@pytest.mark.faults
@pytest.mark.parametrize(
    "pattern", sample([RAFT_OF_ONE_LOG, "position", "origin.json", "layout.json"], in_ci=[RAFT_OF_ONE_LOG, "position"])
)
def test_a_damaged_node_rebuilds_itself_and_then_counts_for_the_majority(cluster, pattern):
    node = cluster.nodes[0]
    created = []
    for _ in range(2):
        created.append(cluster.create())
        cluster.take_snapshots()
    damage(node, pattern)

    supervise_until_rebuilt(cluster, 0)

    assert not node.status()["keeps_previous"]
    assert b"flowplane_engine_recent_rebuilds 1.0" in node.request("/metrics")[1]
    assert not has_unhandled_failure(node.errors)
    cluster.nodes[1].stop()
    assert cluster.wait_for_jobs("pay", created)


@pytest.mark.faults
def test_a_node_with_a_damaged_log_server_runs_on_until_all_others_are_back(cluster):
    node = cluster.nodes[0]
    damage(node, RAFT_OF_ALL_LOGS)
    cluster.nodes[1].stop()

    cluster.launch(0)

    assert "respond" in cluster.wait_until(lambda: node.status()["rebuild_obstacle"])
    assert node.status()["reason"] == "data_damaged"
    cluster.launch(1)
    supervise_until_rebuilt(cluster, 0)


@pytest.mark.faults
def test_two_damaged_nodes_leave_their_files_as_they_are(cluster):
    nodes = [cluster.nodes[0], cluster.nodes[1]]
    for node in nodes:
        damage(node, "format")
    before = list(map(read_files, nodes))

    cluster.launch(0)
    cluster.launch(1)

    assert [node.wait() for node in nodes] == [DAMAGED, DAMAGED]
    assert list(map(read_files, nodes)) == before


@pytest.mark.chaos
def test_a_node_that_has_seen_more_than_the_others_keeps_its_files(cluster):
    node = cluster.nodes[0]
    damage(node, "format")
    open_last_records(node.folder / "position", range(1, 2))[1].advance(1000)
    cluster.create()

    status, line = node.fail_to_start()

    assert status == DAMAGED
    assert "lack records that this node has seen" in line


@pytest.mark.faults
def test_a_rebuild_that_is_killed_at_each_step_keeps_the_damaged_files_until_it_has_caught_up(cluster):
    node = cluster.nodes[0]
    cluster.create()
    damage(node, "format")
    cluster.create()

    for rename in ("damaged/log", "unfinished/", "format.new", "previous'"):
        cluster.launch(0, program=("-c", KILLED_BEFORE_RENAMING.format(part=rename)))
        assert node.wait() == -signal.SIGKILL, node.errors
        assert (node.folder / "previous/damaged/format").read_bytes() == b"ZZ"

    supervise_until_rebuilt(cluster, 0)
    assert cluster.count_instances() == 2


def test_a_rebuild_keeps_the_timeline_and_all_that_is_not_in_the_log(tmp_path):
    kept = [tmp_path / name for name in ("revocations", "unaudited/1.json", "view/view.db", "previous/1/format")]
    for file in (*kept, tmp_path / "log/block"):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()

    DataVersions(tmp_path).replace_damaged(Origin(3, "orders/7"))
    Rebuilds(tmp_path, 0).finish()

    assert all(file.exists() for file in kept)
    assert list(tmp_path.rglob("block")) == []
    assert Origin.read(tmp_path) == Origin(3, "orders/7")


def test_no_second_copy_is_set_aside(tmp_path):
    DataVersions(tmp_path).replace_damaged(Origin())

    assert "damaged too" in Rebuilds(tmp_path, 0).find_obstacle()


def test_a_disk_that_keeps_failing_is_not_rebuilt_for_ever(tmp_path):
    for _ in range(MAX_REBUILDS_A_DAY):
        Rebuilds(tmp_path, 0).finish()

    assert "within a day" in Rebuilds(tmp_path, 0).find_obstacle()


def test_a_rebuild_needs_room_for_both_copies(tmp_path):
    (tmp_path / "log").mkdir()
    with (tmp_path / "log/sparse").open("wb") as file:
        file.truncate(2 * shutil.disk_usage(tmp_path).free)

    assert "both copies" in Rebuilds(tmp_path, 0).find_obstacle()


@pytest.mark.parametrize(
    ("cause", "is_damage"),
    [
        ("raft: snapshot corrupt", True),
        ("open tav.idx: too many open files", False),
        ("no space left on device", False),
    ],
)
def test_only_a_new_report_about_a_files_content_is_damage(tmp_path, cause, is_damage):
    file = tmp_path / "server.log"
    earlier = "[FTL] Can't start JetStream: raft: snapshot corrupt\n"
    file.write_text(earlier)
    reports = DamageReports(file)

    file.write_text(f"{earlier}[FTL] Can't start JetStream: {cause}\n")

    assert reports.has_new() is is_damage
