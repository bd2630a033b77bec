"""Nodes and partitions belong to cells as docs/admin/cells.md says."""

from dataclasses import replace

from provisioning.domain.cells import cell_of, count_cells, list_cells, log_nodes_of, partitions_of
from tests.provisioning.snapshots import SIZE

TWO_CELLS = replace(SIZE, cells=2, nodes=6, partitions=4, replication_factor=3)


def test_nodes_and_partitions_count_through_all_cells():
    assert [cell_of(TWO_CELLS, node_id) for node_id in range(6)] == [1, 1, 1, 2, 2, 2]
    assert [list(log_nodes_of(TWO_CELLS, cell)) for cell in list_cells(TWO_CELLS)] == [[0, 1, 2], [3, 4, 5]]
    assert [list(partitions_of(TWO_CELLS, cell)) for cell in list_cells(TWO_CELLS)] == [[1, 2], [3, 4]]


def test_a_node_without_a_log_server_is_in_the_only_cell():
    assert cell_of(replace(TWO_CELLS, cells=1), 5) == 1


def test_a_cell_counts_from_its_first_partition():
    assert [count_cells(TWO_CELLS, partitions) for partitions in range(6)] == [0, 1, 1, 2, 2, 2]
