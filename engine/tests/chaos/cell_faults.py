"""The faults that only a cluster of several cells can have."""

import psutil
from tests.chaos.faults import Faults


class CellFaults(Faults):
    """While a cell is lost or cut off, clients must go on starting and paying orders."""

    def __init__(self, cluster, workload, random):
        super().__init__(cluster, workload, random)
        self.weights |= {self.lose_cell: 20, self.cut_between_cells: 6, self.freeze_cell: 2}

    def _list_cell(self, node_id):
        return self._cluster.nodes_of(node_id // self._cluster.cell_nodes + 1)

    def lose_cell(self, node_id):
        lost = self._list_cell(node_id)
        self._kill(lost, with_log_servers=True)
        self._workload.wait_for_progress()
        self._cluster.switch_on(lost)

    def freeze_cell(self, node_id):
        self._pause([psutil.Process(self._cluster.nodes[it].process.pid) for it in self._list_cell(node_id)])

    def cut_between_cells(self, node_id):
        """Drop the packets that leave a cell, or those of both directions. Clients still reach every node."""
        cell = self._list_cell(node_id)
        directions = [(own, other) for own in cell for other in self._cluster.nodes if other not in cell]
        if self._random.random() < 0.5:
            directions += [pair[::-1] for pair in directions]
        self._cut(directions, needs_progress=True)
