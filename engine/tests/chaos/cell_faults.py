"""The faults that only a cluster of several cells can have."""

import re
import time

import psutil
from tests.chaos.faults import Faults
from tests.chaos.history import RESTORE_TOLERANCE_SECONDS


def count_pending_requests(node):
    return int(re.search(rb"\nflowplane_engine_pending_requests (\d+)", node.request("/metrics")[1])[1])


class CellFaults(Faults):
    """While a cell is lost or cut off, clients must go on starting and paying orders."""

    def __init__(self, cluster, workload, random):
        super().__init__(cluster, workload, random)
        self.weights |= {
            self.lose_cell: 20,
            self.cut_between_cells: 6,
            self.freeze_cell: 2,
            self.restore_amid_messages: 2,
        }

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

    def restore_amid_messages(self, node_id):
        """Go back to a time at which the cells were catching up with the requests that a cut had held up."""
        cluster = self._cluster
        while True:
            cluster.wait_until_healthy()
            self.cut_between_cells(node_id)
            moment, until = self._workload.now, int(time.time() * 1000)
            pending = max(map(count_pending_requests, cluster.nodes.values()))
            point = self._wait_for_point(until)
            # An earlier fault may have left a gap in the archive.
            if point["archive"]["since"] <= until:
                break
        print(f"         back to {moment:.1f}, when a node counted {pending} pending requests")
        time.sleep(RESTORE_TOLERANCE_SECONDS)
        self._workload.wait_for_progress()
        cluster.prefix.write_manifest(until, point | {"until": until})
        with self._workload.going_back_to(moment):
            cluster.restore_at_next_start(until)
            self.kill_all_machines(None)
            cluster.wait_until_healthy()
            cluster.finish_restore()

    def _wait_for_point(self, until):
        """Return the first restore point from this time on. A wrong clock may have written some in the future."""
        earlier = self._cluster.prefix.points()

        def find():
            return next(
                (it for it in self._cluster.prefix.points() if it["taken_at"] >= until and it not in earlier), None
            )

        return self._cluster.wait_until(find)
