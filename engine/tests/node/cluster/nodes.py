"""Runs the nodes of a cluster as processes."""

import os
import signal
import socket
import time
from contextlib import ExitStack, contextmanager

from tests.node.cluster.client import Client
from tests.node.process import NodeProcess

from tests.waiting import wait_until

SECRET = "the-secret-of-the-tests-with-enough-characters"
# Under load, nodes that are current differ by far fewer records.
_MIN_CAUGHT_UP = 1000


def _count_unread(statuses):
    """Count the records that one node has read, and another has not."""
    by_node = ([partition["position"] for partition in status["partitions"]] for status in statuses)
    return sum(max(positions) - min(positions) for positions in zip(*by_node, strict=False))


class ObservedCluster(Client):
    """Waits for states of a cluster, wherever its nodes run."""

    def __init__(self, nodes, partitions):
        super().__init__(nodes)
        self.partitions = partitions

    def leaders(self, node_id=None):
        """Return each partition's leader, as a node sees it."""
        node = self.nodes[min(self.running) if node_id is None else node_id]
        return {partition["id"]: partition["leader"] for partition in node.status()["partitions"]}

    def list_instance_counts(self):
        """Return the number of started instances as each node counts them."""
        return [node.instances_started() for node in self.nodes.values()]

    def wait_until_healthy(self):
        """Wait until all running nodes serve and agree on evenly spread leaders, and return these.

        A node that has lost its state reads the whole log again, so the wait goes on as long as it catches up.
        """
        lags = []

        def find_leaders():
            running = self.running
            statuses = [node.status() for node in running.values()]
            lags.append(_count_unread(statuses))
            if any((status["state"], status["nodes"]) != ("serving", sorted(running)) for status in statuses):
                return None
            first, *others = ([partition["leader"] for partition in status["partitions"]] for status in statuses)
            loads = [first.count(node_id) for node_id in running]
            is_settled = sum(loads) == self.partitions and max(loads) - min(loads) <= 1
            return is_settled and all(other == first for other in others) and dict(enumerate(first, 1))

        earlier_lag = None
        while True:
            try:
                return self.wait_until(find_leaders)
            except AssertionError:
                if not lags:
                    raise
                # Each round must end closer than the last one, which a node that begins again does not.
                if earlier_lag is None:
                    earlier_lag = max(lags)
                if earlier_lag - lags[-1] < _MIN_CAUGHT_UP:
                    raise
                earlier_lag = lags[-1]

    def wait_until_equal(self):
        """Wait until all running nodes have read the same records."""

        def are_equal():
            positions = {tuple(it["position"] for it in node.status()["partitions"]) for node in self.running.values()}
            return len(positions) == 1

        self.wait_until(are_equal)

    def wait_for_views(self, *, is_idle=False):
        """Wait until one view is active and all are current. Without load, they can have every record too."""

        def are_current():
            statuses = [node.status() for node in self.running.values()]
            states = {(it["view"], it["view_node"], it["unviewed_records"] if is_idle else 0) for it in statuses}
            return any(states == {("current", node_id, 0)} for node_id in self.running)

        wait_until(are_current, lambda: f"{[it.status() for it in self.running.values()]} {self.errors()}")

    def wait_until_idle(self):
        """Wait until no log has grown for some seconds."""

        def read_positions():
            return [it["position"] for node in self.nodes.values() for it in node.status()["partitions"]]

        def stands_still():
            before = read_positions()
            time.sleep(3)
            return before == read_positions()

        self.wait_until(stands_still)


class Cluster(ObservedCluster):
    """Three or five log nodes and any further ones, on free ports."""

    def __init__(self, folder, *options, partitions=3, replicas=3, program=()):
        super().__init__({}, partitions)
        self.folder, self.options = folder, options
        self._program = program
        self._replicas = replicas
        self._stack = ExitStack()
        addresses = [self._reserve_address() for _ in range(2 * replicas)]
        self.layout = ("--partitions", str(partitions), "--log-servers", ",".join(addresses[:replicas]))
        self.layout += ("--log-routes", ",".join(addresses[replicas:]))

    def __enter__(self):
        try:
            self.start(*range(self._replicas), program=self._program)
        except BaseException:
            self._stack.close()
            raise
        return self

    def __exit__(self, *_):
        self._stack.close()

    def _reserve_address(self):
        """Bind without listening: a server can listen there, and the system will not reassign the port meanwhile."""
        reserved = self._stack.enter_context(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{reserved.getsockname()[1]}"

    # Lifecycle --------------------------------------------------------------------------------------------------------

    def node(self, node_id):
        if node_id not in self.nodes:
            environment = {"FLOWPLANE_ENGINE_CLUSTER_SECRET": SECRET}
            self.nodes[node_id] = NodeProcess(self.folder / f"node-{node_id}", environment=environment)
            self._stack.push(self.nodes[node_id])
        return self.nodes[node_id]

    def launch(self, node_id, *options, program=()):
        node = self.node(node_id)
        node.options = (*self.layout, "--node-id", str(node_id), *self.options, *options)
        node.launch(*program)

    def start(self, *node_ids, program=()):
        """Start nodes, and wait until the whole cluster is healthy."""
        for node_id in node_ids:
            self.launch(node_id, program=program)
        self.wait_until_healthy()
        assert self.running.keys() >= set(node_ids), f"A node has exited.{self.errors()}"

    def raise_partitions(self, partitions):
        """Change the settings of each node's next start."""
        self.layout += ("--partitions", str(partitions), "--message-partitions", self.layout[1])
        self.partitions = partitions

    def wait_until_grown(self):
        self.wait_until(lambda: {it.status()["open_partitions"] for it in self.running.values()} == {self.partitions})

    def stop_all(self):
        running = self.running
        for node in running.values():
            node.process.terminate()
        assert [node.wait() for node in running.values()] == [0] * len(running), self.errors()

    def kill_machine(self, node_id):
        """Kill a node together with its log server, which gets no chance to hand over."""
        node = self.nodes[node_id]
        node.process.send_signal(signal.SIGSTOP)
        node.log_server().kill()
        node.kill()

    @contextmanager
    def paused(self, node_id):
        """Freeze a node, but not its log server."""
        pid = self.nodes[node_id].process.pid
        os.kill(pid, signal.SIGSTOP)
        try:
            self.wait_until(lambda: node_id not in self.running)
            yield
        finally:
            os.kill(pid, signal.SIGCONT)

    def take_snapshots(self):
        self.wait_until_equal()
        for node in self.running.values():
            self.wait_until(lambda node=node: node.request("/snapshot", "POST")[0] == 200)
