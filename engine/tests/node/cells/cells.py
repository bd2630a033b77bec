"""Runs a cluster of several cells as processes."""

import json
from uuid import uuid4

from flowplane_engine.core.partitioning import list_added_homes, partition_of_message
from pyzeebe.proto import gateway_pb2 as pb
from tests.node.cluster.nodes import Cluster, ObservedCluster

from tests.waiting import wait_until


class Cells(Cluster):
    """Equal cells on free ports. `partitions` and `replicas` are those of each cell. One cell is allowed too."""

    def __init__(self, folder, *options, cells=2, partitions=1, replicas=1, program=()):
        super().__init__(folder, *options, partitions=0, replicas=0, program=program)
        self.cell_size, self.cell_nodes = partitions, replicas
        self.message_partitions = cells * partitions
        self.addresses = {"--cell-links": []}
        if replicas > 1:
            self.addresses |= {"--log-servers": [], "--log-routes": []}
        self.set_cells(cells)

    def set_cells(self, cells):
        """Change the settings of each node's next start."""
        self.cells, self.partitions = cells, cells * self.cell_size
        self._replicas = nodes = cells * self.cell_nodes
        self.layout = ("--cells", str(cells), "--partitions", str(self.partitions))
        self.layout += ("--message-partitions", str(self.message_partitions))
        for option, addresses in self.addresses.items():
            addresses += [self.choose_address(option, node_id) for node_id in range(len(addresses), nodes)]
            self.layout += (option, ",".join(addresses[:nodes]))

    def raise_partitions(self, partitions):
        """Only a cluster of one cell can change the size of its cell."""
        self.cell_size = partitions
        self.set_cells(1)

    def choose_address(self, option, node_id):
        return self._reserve_address()

    def grow(self, cells):
        """Restart the nodes one by one with more cells, start the new nodes, and wait until they take instances."""
        earlier = range(self.cells * self.cell_nodes)
        self.set_cells(cells)
        for node_id in earlier:
            assert self.nodes[node_id].stop() == 0, self.errors()
            self.start(node_id, program=self._program)
        self.start(*range(len(earlier), cells * self.cell_nodes), program=self._program)
        self.wait_until_grown()

    def create_on(self, partition, variables=None, process_id="process"):
        """Start an instance on one of the first partitions, by an idempotency key that belongs to it."""
        keys = iter(lambda: uuid4().hex, None)
        staying = (it for it in keys if not list_added_homes(it, self.message_partitions, self.partitions))
        key = next(it for it in staying if partition_of_message(it, self.message_partitions) == partition)
        request = pb.CreateProcessInstanceRequest(bpmnProcessId=process_id, variables=json.dumps(variables or {}))
        return self.call("CreateProcessInstance", request, metadata=[("idempotency-key", key)]).processInstanceKey

    def nodes_of(self, cell):
        return range((cell - 1) * self.cell_nodes, cell * self.cell_nodes)

    def cell(self, cell):
        """Return a client and observer of only this cell's nodes."""
        return ObservedCluster({it: self.nodes[it] for it in self.nodes_of(cell) if it in self.nodes}, self.cell_size)

    @property
    def running_cells(self):
        return {node_id // self.cell_nodes + 1 for node_id in self.running}

    def kill_cell(self, cell):
        """Kill a cell's nodes, and wait until the others have noticed."""
        for node_id in self.nodes_of(cell):
            self.nodes[node_id].kill()
        self.wait_until(lambda: all(cell in it.status()["unreachable_cells"] for it in self.running.values()))

    def start_cell(self, cell):
        self.start(*self.nodes_of(cell), program=self._program)

    def wait_until_healthy(self):
        """Wait until the running cells are healthy and reach each other, and return the partitions' leaders."""
        cells, leaders = self.running_cells, {}
        for cell in cells:
            found = self.cell(cell).wait_until_healthy()
            leaders |= {(cell - 1) * self.cell_size + number: leader for number, leader in found.items()}
        wait_until(
            lambda: all(cells.isdisjoint(it.status()["unreachable_cells"]) for it in self.running.values()), self.errors
        )
        return leaders

    def wait_until_equal(self):
        for cell in self.running_cells:
            self.cell(cell).wait_until_equal()

    def wait_for_views(self, *, is_idle=False):
        for cell in self.running_cells:
            self.cell(cell).wait_for_views(is_idle=is_idle)

    def list_instance_counts(self):
        """Return the cluster's number of started instances as the first node of each cell counts, and so on."""
        counts = [node.instances_started() for node in self.nodes.values()]
        return [sum(counts[place :: self.cell_nodes]) for place in range(self.cell_nodes)]

    def count_instances(self):
        return sum(self.cell(cell).count_instances() for cell in self.running_cells)
