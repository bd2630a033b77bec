"""Starting, stopping and killing a node."""

import os
import signal

import psutil
import pytest
from tests.node.pages import unwritten_pages


def test_state_survives_a_clean_stop(node):
    node.deploy()
    keys = {node.create() for _ in range(5)}

    assert node.stop() == 0
    node.start()

    status = node.status()
    assert status["snapshot_position"] == status["position"] > 0
    assert node.waiting_instances() == keys
    assert node.instances_started() == 5


def test_state_survives_a_kill(node):
    node.deploy()
    keys = {node.create() for _ in range(5)}

    node.kill()
    node.start()

    assert node.status()["snapshot_position"] == 0
    assert node.waiting_instances() == keys
    assert node.instances_started() == 5


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_the_log_server_exits_with_its_node(node, number):
    server = node.log_server()

    node.process.send_signal(number)
    node.process.wait()

    psutil.wait_procs([server], timeout=30)
    assert not server.is_running()


def test_a_killed_log_server_is_restarted_transparently(node):
    node.deploy()
    keys = {node.create()}

    for _ in range(3):
        server = node.log_server()
        os.kill(server.pid, signal.SIGKILL)
        keys.add(node.create())
        assert node.log_server().pid != server.pid

    node.kill()
    node.start()
    assert node.waiting_instances() == keys
    assert len(keys) == 4


@pytest.mark.faults
def test_acknowledged_records_are_on_disk(node):
    node.deploy()
    (block,) = node.folder.glob("log/jetstream/LOG/streams/*/msgs/*.blk")

    for _ in range(20):
        size = block.stat().st_size
        node.create()
        assert unwritten_pages(block) == 0
        assert block.stat().st_size > size
