"""The local backend with one replica that cannot start, stop or respond. The nodes are sleeping programs."""

import json
import os
import shutil
import signal
import socket
import subprocess
from dataclasses import replace

import psutil
import pytest

from common.errors import Permanent, Temporary
from provisioning.backends.engine.node import NodeReport, NodeStatus
from provisioning.backends.local import status
from provisioning.backends.local.ports import read_ports
from provisioning.backends.local.process import ProcessId
from provisioning.backends.local.stop_all import stop_all
from provisioning.domain.spec import STOP_GRACE_SECONDS, UNREACHABLE_SECONDS
from provisioning.errors import PortTaken, RegionUnreachable
from tests.provisioning.backends.conftest import THREE_NODES
from tests.waiting import wait_until

pytestmark = pytest.mark.product


@pytest.fixture
def running(harness):
    cluster = harness.desired(size=THREE_NODES)
    harness.start(cluster)
    return replace(cluster, requires_data=True)


@pytest.fixture
def suspended(harness, running):
    stop_all(harness.region.path)
    return running


def await_running(harness, cluster, node_ids):
    """A launch that has failed leaves its process for a moment."""
    wait_until(lambda: [node.node_id for node in harness.backend.observe(cluster).nodes if node.running] == node_ids)


def break_folder(node):
    shutil.rmtree(node.data)
    node.data.symlink_to("unmounted")


def break_launch(node):
    node.console.unlink()
    node.console.mkdir()


# --- starting ---


@pytest.mark.parametrize(("broken", "others"), [(0, [1, 2]), (2, [0, 1])])
def test_a_broken_folder_does_not_keep_the_others_from_resuming(harness, suspended, broken, others):
    break_folder(harness.node(suspended, broken))

    with pytest.raises(RegionUnreachable):
        harness.start(suspended)

    await_running(harness, suspended, others)


def test_an_unreadable_record_of_a_stopped_node_does_not_hide_the_others(harness, suspended):
    harness.node(suspended, 0).record.write_text("{damaged")

    harness.start(suspended)

    await_running(harness, suspended, [0, 1, 2])


def test_a_taken_port_does_not_keep_the_others_from_resuming(harness, suspended):
    port = read_ports(harness.folder(suspended).ports).log_route(suspended.size, 0)

    with socket.create_server(("127.0.0.1", port)), pytest.raises(PortTaken):
        harness.start(suspended)

    await_running(harness, suspended, [1, 2])


def test_a_failed_launch_is_temporary_while_the_others_run(harness, suspended):
    break_launch(harness.node(suspended, 0))

    with pytest.raises(Temporary, match="could not be started"):
        harness.start(suspended)

    await_running(harness, suspended, [1, 2])


def test_a_fault_that_keeps_all_nodes_down_stays_permanent(harness, suspended, tmp_path):
    backend = harness.with_settings(ca_key=tmp_path / "missing")

    with pytest.raises(Permanent):
        backend.start(suspended, suspended.node_ids, fencing_token=harness.next_token())


def test_a_new_log_starts_on_all_nodes_or_none(harness, suspended):
    break_folder(harness.node(suspended, 0))

    with pytest.raises(RegionUnreachable):
        harness.start(replace(suspended, requires_data=False))

    assert not harness.backend.observe(suspended).running


# --- stopping ---


@pytest.fixture
def overdue(harness, running):
    """A cluster whose node 0 was told to stop long ago, and still runs."""
    node = harness.node(running)
    harness.record(running).mark_stopping(node)
    state = json.loads(node.stopping.read_text())
    node.stopping.write_text(json.dumps({**state, "at": state["at"] - UNREACHABLE_SECONDS}))
    return running


def test_a_node_that_no_worker_has_killed_is_not_unreachable(harness, overdue):
    node = harness.backend.observe(overdue).node(0)

    assert node.stopping_seconds == STOP_GRACE_SECONDS
    assert not node.is_unreachable


def test_a_node_that_outlives_its_kill_is_unreachable(harness, overdue, monkeypatch):
    # Only a hanging disk keeps a killed process alive.
    monkeypatch.setattr(ProcessId, "is_being_killed", lambda _: True)

    assert harness.backend.observe(overdue).node(0).is_unreachable


@pytest.mark.parametrize(("sent", "is_killed"), [(signal.SIGTERM, False), (signal.SIGKILL, True)])
def test_only_a_pending_sigkill_counts_as_a_kill(sent, is_killed):
    """A frozen child keeps the signal pending until its parent waits for it."""
    with subprocess.Popen(["/bin/sleep", "300"]) as child:
        os.kill(child.pid, signal.SIGSTOP)
        wait_until(lambda: psutil.Process(child.pid).status() == psutil.STATUS_STOPPED)
        os.kill(child.pid, sent)
        found = ProcessId(child.pid, start_time=0, boot_id="").is_being_killed()
        child.kill()

    assert found is is_killed


# --- rollback data ---


def test_the_rollback_data_of_a_silent_replica_does_not_count(harness, running):
    (harness.node(running).data / "previous").mkdir()

    assert not harness.backend.observe(running).keeps_previous


def test_the_rollback_data_of_a_replica_counts_once_it_responds(harness, running, monkeypatch):
    monkeypatch.setattr(status, "FRESH_SECONDS", 600)
    (harness.node(running).data / "previous").mkdir()

    status.save_report(harness.node(running), harness.record(running).process, NodeReport(NodeStatus.SERVING))

    assert harness.backend.observe(running).keeps_previous


def test_the_rollback_data_of_a_silent_single_node_counts(harness):
    cluster = harness.desired()
    harness.start(cluster)

    (harness.node(cluster).data / "previous").mkdir()

    assert harness.backend.observe(cluster).keeps_previous
