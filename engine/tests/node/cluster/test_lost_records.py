"""A replicated log that loses acknowledged records: the nodes stop, say so, and keep what it has lost."""

import json
import shutil
from contextlib import ExitStack, contextmanager

import pytest
from flowplane_engine.storage.log.errors import RecordsLost
from flowplane_engine.storage.log.last_record import open_last_records
from flowplane_engine.storage.log.replicated import ReplicatedLog
from tests.node.cluster.nodes import Cluster

pytestmark = [pytest.mark.faults, pytest.mark.timeout(900)]


@contextmanager
def log_servers_down(cluster):
    """Kill all log servers, and keep their nodes from starting them again until the block ends."""
    with ExitStack() as stack:
        for node_id, node in cluster.nodes.items():
            stack.enter_context(cluster.paused(node_id))
            server = node.log_server()
            server.kill()
            cluster.wait_until(lambda server=server: server.status() == "zombie")
        yield


def wait_for_alarm(cluster):
    def has_stopped(node):
        status = node.status()
        return (status["state"], status["reason"], status["healthy_partitions"]) == ("blocked", "log_lost_records", 0)

    cluster.wait_until(lambda: all(map(has_stopped, cluster.nodes.values())))


def salvage(node):
    status, body = node.request("/salvage", "POST")
    return status, json.loads(body)


def test_nodes_keep_what_the_log_has_lost_and_an_operator_brings_it_back(tmp_path):
    with Cluster(tmp_path, partitions=1) as cluster:
        cluster.deploy()
        keys = [cluster.create()]
        with log_servers_down(cluster):
            for node in cluster.nodes.values():
                shutil.copytree(node.folder / "log", node.folder / "earlier")
        keys += [cluster.create() for _ in range(20)]
        cluster.wait_until_healthy()
        cluster.wait_until_equal()
        assert salvage(cluster.nodes[0]) == (409, {"error": "nothing_lost"})

        with log_servers_down(cluster):
            for node in cluster.nodes.values():
                shutil.rmtree(node.folder / "log")
                (node.folder / "earlier").rename(node.folder / "log")
        wait_for_alarm(cluster)
        assert "log_lost_records partition=1" in cluster.nodes[0].errors

        # What they keep outlives them.
        for node_id, node in cluster.nodes.items():
            node.kill()
            cluster.launch(node_id)
        wait_for_alarm(cluster)
        cluster.wait_until(lambda: any(salvage(node) == (200, {"partitions": [1]}) for node in cluster.nodes.values()))

        cluster.wait_until_healthy()
        keys.append(cluster.create())
        assert cluster.wait_for_jobs("pay", keys)
        assert keys == sorted(set(keys))


def make_log(path):
    last_record = open_last_records(path, range(1, 2))[1]
    return ReplicatedLog(None, 1, last_record, 3), last_record


def write(path, *records):
    """Return the messages that a leader would append."""
    log, messages = make_log(path)[0], []
    for record in records:
        messages.append(log._wrap(log.last_position + 1, record))
        log.accept(messages[-1])
    return messages


def test_a_follower_refuses_records_that_continue_another_history(tmp_path):
    ours, theirs = write(tmp_path / "ours", b"a", b"b"), write(tmp_path / "theirs", b"a", b"x", b"y")
    log, _ = make_log(tmp_path / "follower")
    assert list(map(log.accept, [ours[1], *ours, *theirs[:2]])) == [None, b"a", b"b", None, None]

    with pytest.raises(RecordsLost):
        log.accept(theirs[2])


def test_a_restarted_node_refuses_another_record_in_the_place_of_its_last_one(tmp_path):
    ours, theirs = write(tmp_path / "ours", b"a", b"b"), write(tmp_path / "theirs", b"a", b"x")
    log, last_record = make_log(tmp_path / "follower")
    list(map(log.accept, ours))
    last_record.advance(log.last_position, log.last_checksum)

    restarted, _ = make_log(tmp_path / "follower")
    restarted.accept(theirs[0])
    with pytest.raises(RecordsLost):
        restarted.accept(theirs[1])


def test_all_nodes_stop_depending_on_records_that_one_log_server_has_dropped(tmp_path):
    with Cluster(tmp_path, partitions=1) as cluster:
        cluster.deploy()
        for _ in range(60):
            cluster.create({"note": "x" * 1000})
        # From then on its Raft log cannot bring the records back.
        cluster.nodes[0].stop()
        cluster.start(0)
        for _ in range(10):
            cluster.create()
        cluster.wait_until_equal()
        cluster.kill_machine(0)
        block = max(cluster.nodes[0].folder.glob("log/**/partition-1/msgs/*.blk"), key=lambda it: it.stat().st_size)
        with block.open("r+b") as file:
            file.seek(block.stat().st_size // 2)
            file.write(b"damage" * 700)
        cluster.start(0)
        cluster.create()

        cluster.wait_until(lambda: all(node.status()["snapshot_position"] > 70 for node in cluster.nodes.values()))
        assert "log_replica_damaged partition=1" in cluster.nodes[0].errors


def test_a_log_server_that_has_lost_its_oldest_records_is_noticed(tmp_path):
    with Cluster(tmp_path, partitions=1) as cluster:
        cluster.deploy()
        for _ in range(10):
            cluster.create()
        cluster.nodes[0].stop()
        cluster.create()
        for file in cluster.nodes[0].folder.glob("log/**/partition-1/msgs/*.blk"):
            file.write_bytes(b"Z" * file.stat().st_size)

        cluster.start(0)

        assert "log_replica_damaged partition=1" in cluster.nodes[0].errors
