"""Ways in which a cluster of three nodes loses data. Each ends when the control plane has reported the loss."""

import shutil
import signal

from embedded.http_client import wait_for
from tests.e2e.clusters import processes_of
from tests.e2e.stack import POLL_SECONDS, TIMEOUT_SECONDS


def await_report(stack, cluster, text):
    def is_reported():
        # An idle cluster is observed only every few minutes.
        stack.manage("system", "reconcile", cluster.id)
        return text in cluster.customer.request("GET", cluster.path).text or None

    wait_for(is_reported, seconds=TIMEOUT_SECONDS, what=f"The report {text!r}", min_pause=POLL_SECONDS)


def restore_damaged_backup(cluster, backup, damage):
    intact = {segment: segment.read_bytes() for segment in cluster.segments()}
    for segment in intact:
        segment.write_text(damage)
    assert cluster.fail("restore-backup", backup=backup).startswith("restore_failed: The backup is damaged")
    cluster.healthy()
    # Other tests unpack every segment in the store.
    for segment, content in intact.items():
        segment.write_bytes(content)


def damage_history(stack, cluster, damage):
    cluster.change("suspend")
    for node in cluster.folder.nodes():
        for file in node.data.glob("view/*"):
            file.write_text(damage)
    cluster.change("resume")
    await_report(stack, cluster, "The history or the log was damaged")


def continue_after_lost_majority(stack, cluster):
    processes = processes_of(cluster)
    with stack.without("worker", "clock"):
        for node_id in (0, 1):
            cluster.folder.node(node_id).data.rename(cluster.folder.path / f"lost-{node_id}")
            processes[node_id].signal(signal.SIGKILL)
    await_report(stack, cluster, "The data is missing on nodes 0 and 1")
    action = f"/operator/provisioning/cluster/{cluster.id}/actions/continue/"
    assert stack.operator().submit(action, reason="Ticket 8", _confirmed="yes")
    cluster.healthy()
    for node_id in (0, 1):
        shutil.rmtree(cluster.folder.path / f"lost-{node_id}")
