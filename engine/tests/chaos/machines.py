"""A cluster whose nodes each have a host, a disk and a clock of their own."""

import subprocess
import time

from tests.chaos.network import Network
from tests.cluster.nodes import SECRET, Cluster
from tests.node.process import NodeProcess

NODES = range(3)
# A node's system clock is off by the seconds in a file. Nothing reaches the clock of its static log server.
_PROGRAM = """
import pathlib, sys, time
file, time_ns = pathlib.Path(sys.argv.pop(1)), time.time_ns
time.time_ns = lambda: time_ns() + int(file.read_text()) * 10**9
time.time = lambda: time.time_ns() / 1e9
from flowplane_engine.__main__ import main
main()
"""


class Machines(Cluster):
    """Three nodes with three partitions."""

    def __init__(self, folder):
        super().__init__(folder, "--disk-reserve", "32")
        self.network = Network(len(NODES))
        servers, routes = (",".join(f"{self.network.address(it)}:{port}" for it in NODES) for port in (4222, 6222))
        self.layout = ("--partitions", str(self.partitions), "--log-servers", servers, "--log-routes", routes)
        for node_id in NODES:
            self.disk(node_id).mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=512m", "disk", self.disk(node_id)], check=True)
            self.set_clock(node_id, 0)
            self.nodes[node_id] = NodeProcess(
                self.disk(node_id) / "data",
                host=self.network.address(node_id),
                program=("-c", _PROGRAM, folder / f"clock-{node_id}"),
                wrapper=self.network.enter(node_id),
                environment={"FLOWPLANE_ENGINE_CLUSTER_SECRET": SECRET},
            )
            self._stack.push(self.nodes[node_id])

    def disk(self, node_id):
        return self.folder / f"disk-{node_id}"

    def set_clock(self, node_id, seconds_ahead):
        (new := self.folder / "clock").write_text(str(seconds_ahead))
        new.replace(self.folder / f"clock-{node_id}")

    def wait_until_idle(self):
        """Wait until no log has grown for some seconds."""

        def read_positions():
            return [it["position"] for node in self.nodes.values() for it in node.status()["partitions"]]

        def stands_still():
            before = read_positions()
            time.sleep(3)
            return before == read_positions()

        self.wait_until(stands_still)
