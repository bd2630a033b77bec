"""Both backends combine their nodes' states by the same rules."""

import pytest

from provisioning.backends.engine.cluster import choose_message, find_damaged_cells, least_advanced
from provisioning.backends.engine.node import NodeStatus, Transfer
from provisioning.domain.spec import DesiredSize, TaskState

SINGLE = DesiredSize(nodes=1, partitions=1, replication_factor=1, memory_mib=1, heap_mib=1, disk_mib=1)
FIVE_NODES = DesiredSize(nodes=5, partitions=3, replication_factor=3, memory_mib=1, heap_mib=1, disk_mib=1)


def test_lost_records_are_not_hidden_by_another_nodes_problem():
    unavailable, lost = NodeStatus.LOG_UNAVAILABLE.message, NodeStatus.LOG_LOST_RECORDS.message

    assert choose_message(FIVE_NODES, [(0, ""), (1, unavailable), (2, lost)]) == f"Node 2: {lost}"
    assert choose_message(FIVE_NODES, [(0, ""), (1, unavailable), (2, "Other")]) == f"Node 1: {unavailable}"
    assert choose_message(SINGLE, [(0, "Other")]) == "Other"
    assert choose_message(FIVE_NODES, [(0, "")]) == ""


@pytest.mark.parametrize(
    ("size", "damaged", "expected"),
    [(SINGLE, [], False), (SINGLE, [0], True), (FIVE_NODES, [0, 3, 4], False), (FIVE_NODES, [0, 2], True)],
)
def test_only_nodes_with_a_log_count_as_damage(size, damaged, expected):
    assert bool(find_damaged_cells(size, damaged)) is expected


def test_a_download_that_has_not_begun_stands_for_the_cluster():
    downloads = [Transfer(TaskState.DONE, ""), Transfer(TaskState.RUNNING, "Running"), Transfer(TaskState.ABSENT, "")]

    assert least_advanced(downloads) == Transfer(TaskState.ABSENT, "")
    assert least_advanced([*downloads, Transfer(TaskState.FAILED, "Failed")]) == Transfer(TaskState.FAILED, "Failed")
