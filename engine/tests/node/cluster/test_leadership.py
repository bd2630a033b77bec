"""Who takes over, who gives up, and how much of a log may be deleted."""

import pytest
from flowplane_engine.node.cluster.heartbeats import DEAD_TICKS, Heartbeat, Peers, ReplicaReport
from flowplane_engine.node.cluster.leadership import Leadership
from flowplane_engine.storage.layout import Layout
from msgspec.structs import replace

LAYOUT = Layout(partitions=4, replicas=3)


def node(node_id, leads=(), *, is_current=True, is_leaving=False, is_short=False, term=1, **report):
    replicas = {
        partition: ReplicaReport(is_current=is_current, term=term if partition in leads else 0, **report)
        for partition in LAYOUT.partition_ids
    }
    return Heartbeat(node_id, f"token-{node_id}", replicas, is_leaving, is_short_of_disk=is_short)


def test_of_two_leaders_the_later_one_counts():
    leadership = Leadership(LAYOUT, [node(0, [1], term=7), node(1, [1], term=9)])

    assert leadership.leaders[1].node_id == 1


def test_partitions_without_a_leader_are_spread_over_the_least_busy_nodes():
    leadership = Leadership(LAYOUT, [node(2), node(0, [1]), node(1)])

    assert leadership.rank_successors() == {2: [1, 2, 0], 3: [2, 0, 1], 4: [0, 1, 2]}


def test_a_node_that_lags_or_leaves_does_not_take_over():
    leadership = Leadership(LAYOUT, [node(0, is_current=False), node(1, is_leaving=True), node(2, [2, 3, 4])])

    assert leadership.rank_successors() == {1: [2]}


def test_a_node_that_is_short_of_disk_leads_only_if_no_other_can():
    short = node(0, [1], is_short=True)

    assert Leadership(LAYOUT, [short, node(1, [2, 3])]).rank_successors() == {4: [1, 0]}
    assert Leadership(LAYOUT, [short, node(1, [2, 3, 4])]).choose_handover(0) == 1
    assert Leadership(LAYOUT, [short, node(1, [2, 3, 4])]).choose_handover(1) is None
    assert Leadership(LAYOUT, [short, node(1, [2, 3, 4], is_short=True)]).choose_handover(0) is None


def test_nobody_takes_over_a_log_that_has_lost_records():
    assert Leadership(LAYOUT, [node(0), node(1, kept_position=0), node(2)]).rank_successors() == {}


@pytest.mark.parametrize(
    ("others", "expected"),
    [
        ([node(1, [3, 4]), node(2)], 2),
        ([node(1, [3]), node(2, [4])], None),
        ([node(1, [3, 4]), node(2, is_current=False)], None),
        ([node(1, [3, 4]), node(2, is_leaving=True)], None),
        ([node(1, [3]), node(2)], None),
    ],
    ids=["uneven", "even enough", "lagging", "leaving", "a handover is under way"],
)
def test_a_node_gives_up_a_partition_only_for_a_more_even_spread(others, expected):
    assert Leadership(LAYOUT, [node(0, [1, 2]), *others]).choose_handover(0) == expected


@pytest.mark.parametrize(
    ("covered", "expected"),
    [({0: 50, 1: 30, 2: 40}, 30), ({0: 50, 1: 30}, 30), ({0: 50, 3: 50, 4: 50}, 0), ({0: 50, 1: 40, 3: 0}, 40)],
)
def test_a_log_is_truncated_only_up_to_the_snapshots_of_a_majority_of_log_nodes(covered, expected):
    nodes = [node(node_id, covered_position=position) for node_id, position in covered.items()]

    assert Leadership(LAYOUT, nodes).find_truncation(1) == expected


def test_a_node_is_dead_after_some_ticks_without_a_heartbeat():
    peers = Peers()
    peers.hear(node(1))
    for _ in range(DEAD_TICKS):
        assert peers.tick() == []
    peers.hear(node(2))

    assert peers.tick() == [node(1)]
    assert list(peers.alive) == [2]


def test_growth_and_balancing_count_only_the_partitions_that_all_nodes_run():
    earlier = replace(node(2), replicas={1: node(2).replicas[1]})
    nodes = [node(0, [1, 2, 3, 4]), node(1)]

    mixed = Leadership(LAYOUT, [*nodes, earlier])

    assert (mixed.common_partitions, mixed.choose_handover(0), mixed.find_truncation(4)) == (1, None, 0)
    assert [Leadership(LAYOUT, [*nodes, node(it)]).common_partitions for it in (2, 3)] == [4, 0]
