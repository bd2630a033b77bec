"""A cluster whose nodes each have a host, a disk and a clock of their own."""

import subprocess
from contextlib import suppress
from itertools import count

import httpx
import psutil
from tests.chaos.network import Network, Router
from tests.node.backup.store import ACCESS_KEY, SECRET_KEY, Prefix, serving
from tests.node.cells.cells import Cells
from tests.node.cluster.nodes import SECRET
from tests.node.process import NodeProcess, with_page_budget
from tests.view.receiver import Receiver

NODES = range(3)
# A node's system clock is off by the seconds in a file. Nothing reaches the clock of its static log server.
CLOCK_PATCH = """
import pathlib, time
time_ns = time.time_ns
time.time_ns = lambda: time_ns() + int(pathlib.Path({file!r}).read_text()) * 10**9
time.time = lambda: time.time_ns() / 1e9
"""
# Nodes page all, some and nothing, and the first two write many checkpoints for the kills to hit.
_PAGING = [with_page_budget(size) + "paging.LOG_BYTES_BETWEEN = 20_000\n" for size in (0, 50_000, 2**40)]
_PORTS = {"--log-servers": 4222, "--log-routes": 6222, "--cell-links": 7222}
_MAIN = "from flowplane_engine.__main__ import main; main()"


def find_log_servers(node):
    """Return the node's log server, or nothing while that is starting."""
    with suppress(ValueError, psutil.Error):
        return [node.log_server()]
    return []


def freeze(nodes, *, kills_log_servers):
    """Stop nodes, so that none reacts when another is killed. Return their log servers, and the number of kills."""
    for node in nodes:
        psutil.Process(node.process.pid).suspend()
    servers = [server for node in nodes for server in find_log_servers(node)]
    killed = servers if kills_log_servers else []
    for server in killed:
        server.kill()
    return servers, len(nodes) + len(killed)


class Machines(Cells):
    """Cells of three nodes with three partitions each."""

    RESERVE_BYTES = 32 * 2**20

    def __init__(self, folder, *, checks_view, cells=1):
        options = "--disk-reserve", str(self.RESERVE_BYTES // 2**20)
        super().__init__(folder, *options, cells=cells, partitions=len(NODES), replicas=len(NODES))
        self._restart_options = "--require-data", "yes"
        self._timelines = count(1)
        hosts = cells * len(NODES)
        network = Network(hosts)
        self.router = Router(network.address, hosts)
        # A view that is short of space deletes history, and a copy of its files needs room too. Both grow with the run.
        size = "size=2g" if checks_view else "size=512m"
        for node_id in range(hosts):
            paging = _PAGING[node_id % len(_PAGING)]
            self.disk(node_id).mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", size, "disk", self.disk(node_id)], check=True)
            self.set_clock(node_id, 0)
            self.nodes[node_id] = NodeProcess(
                self.disk(node_id) / "data",
                host=network.address(node_id),
                program=("-c", CLOCK_PATCH.format(file=str(folder / f"clock-{node_id}")) + paging + _MAIN),
                wrapper=network.enter(node_id),
                environment={"FLOWPLANE_ENGINE_CLUSTER_SECRET": SECRET, "FLOWPLANE_ENGINE_VIEW": "yes"},
            )
            self._stack.push(self.nodes[node_id])
        if checks_view or cells > 1:
            self._connect_outside()
        if cells > 1:
            self.options += "--archive-interval", "20"

    def choose_address(self, option, node_id):
        return f"{Network.address(node_id)}:{_PORTS[option]}"

    def _connect_outside(self):
        """Give the nodes a receiver, a backup store and HTTP clients."""
        enter, address = self._stack.enter_context, Network.OWN_ADDRESS
        self.receiver = enter(Receiver(self.folder, address))
        self.prefix = Prefix(enter(serving(self.folder, address)))
        self.options += (*self.prefix.options, "--alert-delay", "1", "--webhook-networks", f"{address}/32")
        urls = [f"http://{Network.address(node_id)}:{node.port}" for node_id, node in self.nodes.items()]
        self.http_clients = [enter(httpx.Client(base_url=url, trust_env=False)) for url in urls]
        for node in self.nodes.values():
            node.environment |= {
                "SSL_CERT_FILE": str(self.receiver.certificate),
                "FLOWPLANE_ENGINE_BACKUP_ACCESS_KEY": ACCESS_KEY,
                "FLOWPLANE_ENGINE_BACKUP_SECRET_KEY": SECRET_KEY,
            }

    def restore_at_next_start(self, backup):
        self._restart_options = self.prefix.restoring(backup, next(self._timelines))

    def finish_restore(self):
        """From now on, a node with an empty disk copies the others' data, and does not restore again."""
        self._restart_options += "--require-data", "yes"
        for node in self.nodes.values():
            self.wait_until(lambda node=node: node.request("/previous/delete", "POST")[0] == 200)

    def disk(self, node_id):
        return self.folder / f"disk-{node_id}"

    def switch_off(self, node_ids, *, with_log_servers):
        """Kill nodes at one moment, and return how many processes that were."""
        servers, kills = freeze([self.nodes[node_id] for node_id in node_ids], kills_log_servers=with_log_servers)
        for node_id in node_ids:
            self.nodes[node_id].kill()
        # A log server whose node has died stops by itself, and holds the folder's lock until then.
        psutil.wait_procs(servers, timeout=100)
        return kills

    def switch_on(self, node_ids):
        for node_id in node_ids:
            self.launch(node_id, *self._restart_options)

    def set_clock(self, node_id, seconds_ahead):
        (new := self.folder / "clock").write_text(str(seconds_ahead))
        new.replace(self.folder / f"clock-{node_id}")
