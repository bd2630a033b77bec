"""Restores a cluster of cells as the control plane does, and looks at what it has then."""

from flowplane_engine.core.partitioning import partition_of_key
from tests.languages.bpmn.build import end, message, process, receive_task, service_task, start
from tests.node.backup.moves import is_listening

RECEIVE = process(start(), receive_task("wait", message("paid", "=order")), service_task("pay"), end())


def restart_all(cluster, *options):
    cluster.stop_all()
    cluster.options = options
    cluster.start(*cluster.nodes)
    cluster.wait_until(lambda: all(map(is_listening, cluster.nodes.values())))


def create_everywhere(cluster):
    """Start an instance on each of the partitions that the cluster began with."""
    return {cluster.create_on(partition) for partition in range(1, cluster.message_partitions + 1)}


def create_in_last_cell(cluster):
    """Start instances until the last cell has one."""
    created = [cluster.create()]
    while partition_of_key(created[-1]) != cluster.partitions:
        created.append(cluster.create())
    return set(created)


def assert_instances(cluster, expected):
    """Check that the cluster has exactly these instances, each at its job."""
    assert cluster.count_instances() == len(expected)
    assert cluster.wait_for_jobs("pay", expected).keys() == set(expected)
