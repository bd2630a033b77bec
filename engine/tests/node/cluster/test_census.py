"""When empty log servers may begin new logs, and when a cluster has lost its majority."""

import pytest
from flowplane_engine.node.cluster.census import Census, DataReport
from flowplane_engine.node.partitions.data_loss import DataLoss
from flowplane_engine.storage.layout import Layout

EMPTY = DataReport(lacks_log=True, has_read_records=False)
NEW = DataReport(has_read_records=False)
WHOLE = DataReport(complete_until=7)
ONLY_SNAPSHOTS = DataReport(lacks_log=True, complete_until=9)
FOUNDER = DataReport(lacks_log=True, has_read_records=False, is_founder=True)
EARLIER_RELEASE = DataReport()
OUTDATED = DataReport(complete_until=7, is_outdated=True)
ABSENT = None


def take_census(nodes, *, requires_data, replicas=3):
    reports = {node_id: report for node_id, report in enumerate(nodes) if report is not ABSENT}
    return Census(Layout(replicas=replicas), reports, requires_data=requires_data)


@pytest.mark.parametrize("nodes", [(EMPTY, EMPTY, EMPTY), (EMPTY, EMPTY, NEW)])
def test_nodes_without_records_are_a_new_cluster_unless_data_is_required(nodes):
    new, lost = take_census(nodes, requires_data=False), take_census(nodes, requires_data=True)

    assert (new.may_begin, new.find_loss()) == (True, None)
    assert (lost.may_begin, lost.find_loss().next_node) == (False, None)


@pytest.mark.parametrize("requires_data", [False, True])
@pytest.mark.parametrize(
    ("nodes", "may_begin", "has_majority", "loss"),
    [
        ((EMPTY, WHOLE, WHOLE), False, True, None),
        ((EMPTY, EARLIER_RELEASE, EARLIER_RELEASE), False, True, None),
        ((EMPTY, WHOLE, ABSENT), False, False, None),
        ((EMPTY, WHOLE, ABSENT, WHOLE), False, False, None),
        ((EMPTY, EMPTY, ABSENT), False, False, None),
        ((EMPTY, EMPTY, FOUNDER), True, False, None),
        ((EMPTY, EMPTY, WHOLE), False, False, DataLoss([0, 1], [2], [], 7, 2)),
        ((ONLY_SNAPSHOTS, EMPTY, WHOLE), False, False, DataLoss([0, 1], [0, 2], [], 9, 2)),
        ((EMPTY, EMPTY, WHOLE, WHOLE), False, False, DataLoss([0, 1], [2, 3], [], 7, 3)),
    ],
)
def test_three_log_servers(nodes, requires_data, may_begin, has_majority, loss):
    census = take_census(nodes, requires_data=requires_data)

    assert (census.may_begin, census.has_majority, census.find_loss()) == (may_begin, has_majority, loss)


def test_five_log_servers_continue_only_with_every_survivor():
    def find_loss(*nodes):
        return take_census((EMPTY, EMPTY, *nodes), requires_data=True, replicas=5).find_loss()

    assert find_loss(WHOLE, WHOLE, WHOLE) is None
    assert find_loss(EMPTY, WHOLE, ABSENT) == DataLoss([0, 1, 2], [3], [4], 7, None)
    assert find_loss(EMPTY, WHOLE, WHOLE).next_node == 4
    assert find_loss(EMPTY, WHOLE, FOUNDER).next_node == 3
    assert find_loss(EMPTY, FOUNDER, FOUNDER) is None


@pytest.mark.parametrize(
    ("nodes", "next_node"),
    [
        ((OUTDATED, OUTDATED, OUTDATED), 2),
        ((OUTDATED, OUTDATED, FOUNDER), 1),
        ((OUTDATED, FOUNDER, FOUNDER), 0),
        ((OUTDATED, OUTDATED, WHOLE), None),
        ((OUTDATED, OUTDATED, ABSENT), None),
    ],
)
def test_an_outdated_cell_continues_node_by_node_once_all_have_stopped(nodes, next_node):
    loss = take_census(nodes, requires_data=True).find_loss()

    assert loss.is_outdated
    assert loss.complete_until is None
    assert loss.next_node == next_node
