"""What a node concludes from the reports of other cells."""

import pytest
from flowplane_engine.node.cells.other_cells import OtherCells
from flowplane_engine.node.cells.reports import Member, NodeReport
from flowplane_engine.storage.layout import FORMAT, Layout


@pytest.mark.parametrize("is_ready", [True, False])
def test_a_cell_without_a_leader_is_reached_only_while_a_node_could_take_over(is_ready):
    cells = OtherCells(Layout(partitions=2, replicas=3, cell_size=1))

    cells.reports[3] = NodeReport(cell=2, member=Member(3, "localhost", 26500), is_ready=is_ready, max_format=FORMAT)

    assert cells.reaches(2) is is_ready
