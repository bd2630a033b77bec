"""Starts with an idempotency key reach added cells, and no key ever starts a second instance."""

import pytest
from flowplane_engine.core.partitioning import list_added_homes, partition_of_key
from tests.formats.recorded import LAST_COMMITS, check_out
from tests.node.backup.cells.restores import restart_all
from tests.node.backup.store import back_up
from tests.node.cells.cells import Cells
from tests.node.keyed_starts import hours_later, name_keys, start_all

pytestmark = pytest.mark.faults


def start_more(cluster, known, prefix):
    """Start new keys, repeat all keys at every node, and return the partitions of the new instances."""
    started = start_all(cluster, name_keys(prefix))
    known |= started
    for node_id in cluster.running:
        assert start_all(cluster, known, node_id) == known
    assert cluster.count_instances() == len(known)
    return set(map(partition_of_key, started.values()))


def test_keys_spread_with_each_growth_and_after_the_restore_of_a_smaller_cluster(tmp_path, prefix):
    known = {}
    with Cells(tmp_path, *prefix.options, cells=1) as cluster:
        cluster.deploy()
        assert start_more(cluster, known, "one") == {1}
        cluster.grow(2)
        assert start_more(cluster, known, "two") == {1, 2}
        assert back_up(cluster.nodes[0]) == "done"
        in_backup = dict(known)
        cluster.grow(3)
        assert start_more(cluster, known, "three") == {1, 2, 3}

        restart_all(cluster, *prefix.restoring(1))
        cluster.wait_until_grown()

        assert start_more(cluster, in_backup, "three") == {1, 2, 3}


def test_a_cluster_that_grew_under_the_last_release_spreads_its_keys_once_all_nodes_are_upgraded(tmp_path):
    known = {}
    with Cells(tmp_path, cells=1, program=check_out(LAST_COMMITS["1.8.0"], tmp_path)) as cluster:
        cluster.deploy()
        cluster.grow(2)
        assert start_more(cluster, known, "before") == {1}
        cluster.nodes[0].stop()
        cluster.start(0)
        assert start_more(cluster, known, "between") == {1}
        cluster.nodes[1].stop()
        cluster.start(1)

        assert start_more(cluster, known, "after") == {1, 2}


def test_a_day_later_the_keys_of_an_added_cell_need_no_other_cell(tmp_path):
    of_second = [key for key in name_keys("late") if list_added_homes(key, 1, 2)]
    with Cells(tmp_path, cells=1) as cluster:
        first, second = cluster.nodes[0], cluster.node(1)
        cluster.deploy()
        cluster.grow(2)
        start_all(cluster, name_keys("early"))
        cluster.stop_all()
        cluster.start(0, 1, program=hours_later(26))
        known = start_all(cluster, of_second[:5])
        # A new link begins with a report, so cell 2 has heard that cell 1 is drained.
        first.stop()
        cluster.start(0, program=hours_later(26))
        known |= start_all(cluster, of_second[5:10])
        cluster.kill_cell(1)
        second.kill()
        cluster.start(1, program=hours_later(26))

        started = start_all(cluster, of_second)

        assert started.items() > known.items()
