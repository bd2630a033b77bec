"""Several nodes on this machine that form a cluster."""

from __future__ import annotations

import os
import secrets
import shutil
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import mkdtemp

from tools.bench.engine_inside.processes import free_port
from tools.bench.engine_inside.running_node import START_SECONDS, RunningNode

LOG_SERVERS = 3


@contextmanager
def running_cluster(
    template: RunningNode, size: int, partitions: int, *options: str, cells: int = 1
) -> Iterator[list[RunningNode]]:
    """Yield new nodes with the template's program and credentials, once the leaders have spread over them."""
    program = [*template.program, "--partitions", str(partitions), *options]
    if size > 1:
        os.environ.setdefault("FLOWPLANE_ENGINE_CLUSTER_SECRET", secrets.token_hex(32))
    if cells > 1:
        program += "--cells", str(cells), "--cell-links", _list_free_addresses(size)
    if size > cells:
        for option in ("--log-servers", "--log-routes"):
            program += option, _list_free_addresses(cells * LOG_SERVERS)
    with ExitStack() as stack:
        nodes = []
        for node_id in range(size):
            folder = Path(mkdtemp(dir=template.folder))
            for file in filter(Path.is_file, template.folder.iterdir()):
                shutil.copy(file, folder)
            nodes.append(node := RunningNode([*program, "--node-id", str(node_id)], folder))
            node.launch()
            # The data is thrown away, and a node that stops would first wait for the others to take over.
            stack.callback(node.kill_with_log_server)
        for node in nodes:
            node.wait_until_ready()
        for node in nodes[:: size // cells]:
            _wait_for_leaders(node, min(size, partitions) // cells)
        if cells > 1:
            _wait_for_cells(nodes, partitions)
        yield nodes


def _list_free_addresses(count: int) -> str:
    return ",".join(f"127.0.0.1:{free_port()}" for _ in range(count))


def _wait_for_cells(nodes: list[RunningNode], partitions: int) -> None:
    deadline = time.monotonic() + START_SECONDS
    for node in nodes:
        while (status := node.read_status())["unreachable_cells"] or status["open_partitions"] < partitions:
            if time.monotonic() > deadline:
                raise RuntimeError(f"The cells have not formed one cluster: {status}")
            time.sleep(0.2)


def _wait_for_leaders(node: RunningNode, count: int) -> None:
    deadline = time.monotonic() + START_SECONDS
    while None in (leaders := [it["leader"] for it in node.read_status()["partitions"]]) or len(set(leaders)) < count:
        if time.monotonic() > deadline:
            raise RuntimeError(f"The partitions have not spread over {count} nodes. Their leaders are {leaders}.")
        time.sleep(0.2)
