"""Several nodes on this machine that form a cluster."""

from __future__ import annotations

import os
import secrets
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import mkdtemp

from tools.bench.engine_inside.processes import free_port
from tools.bench.engine_inside.running_node import START_SECONDS, RunningNode

LOG_SERVERS = 3
_LOG_OPTIONS = ("--log-servers", "--log-routes")


@contextmanager
def running_cluster(
    template: RunningNode, size: int, partitions: int, *options: str, cells: int = 1
) -> Iterator[list[RunningNode]]:
    """Yield new nodes with the template's program and credentials, once the leaders have spread over them."""
    addresses = _choose_addresses(size, cells)
    with ExitStack() as stack:
        nodes = [_prepare_node(template, stack) for _ in range(size)]
        _launch(nodes, [*template.program, *_describe_shape(partitions, cells, addresses), *options])
        _wait_until_formed(nodes, partitions, cells)
        yield nodes


@contextmanager
def grown_cluster(template: RunningNode, use: Callable[[list[RunningNode]], object]) -> Iterator[list[RunningNode]]:
    """Start one cell of three nodes, let `use` work with it, add a second cell, and yield the nodes of both."""
    size = 2 * LOG_SERVERS
    addresses = _choose_addresses(size, 2)
    of_first_cell = {option: addresses[option][:LOG_SERVERS] for option in _LOG_OPTIONS}
    with ExitStack() as stack:
        nodes = [_prepare_node(template, stack) for _ in range(size)]
        first_cell = nodes[:LOG_SERVERS]
        _launch(first_cell, [*template.program, *_describe_shape(LOG_SERVERS, 1, of_first_cell)])
        _wait_until_formed(first_cell, LOG_SERVERS, 1)
        use(first_cell)
        for node in first_cell:
            node.kill_with_log_server()
        _launch(nodes, [*template.program, *_describe_shape(size, 2, addresses), f"--message-partitions={LOG_SERVERS}"])
        _wait_until_formed(nodes, size, 2)
        yield nodes


def _choose_addresses(size: int, cells: int) -> dict[str, list[str]]:
    """Return free addresses for each option that needs some."""
    counts = {}
    if cells > 1:
        counts["--cell-links"] = size
    if size > cells:
        counts |= dict.fromkeys(_LOG_OPTIONS, cells * LOG_SERVERS)
    return {option: [f"127.0.0.1:{free_port()}" for _ in range(count)] for option, count in counts.items()}


def _describe_shape(partitions: int, cells: int, addresses: dict[str, list[str]]) -> list[str]:
    options = ["--partitions", str(partitions)]
    # Earlier releases do not know the option.
    if cells > 1:
        options += "--cells", str(cells)
    for option, listed in addresses.items():
        options += option, ",".join(listed)
    return options


def _prepare_node(template: RunningNode, stack: ExitStack) -> RunningNode:
    folder = Path(mkdtemp(dir=template.folder))
    for file in filter(Path.is_file, template.folder.iterdir()):
        shutil.copy(file, folder)
    node = RunningNode(template.program, folder)
    # The data is thrown away, and a node that stops would first wait for the others to take over.
    stack.callback(node.kill_with_log_server)
    return node


def _launch(nodes: list[RunningNode], program: list[str]) -> None:
    if len(nodes) > 1:
        os.environ.setdefault("FLOWPLANE_ENGINE_CLUSTER_SECRET", secrets.token_hex(32))
    for node_id, node in enumerate(nodes):
        node.program = [*program, "--node-id", str(node_id)]
        node.launch()


def _wait_until_formed(nodes: list[RunningNode], partitions: int, cells: int) -> None:
    for node in nodes:
        node.wait_until_ready()
    for node in nodes[:: len(nodes) // cells]:
        _wait_for_leaders(node, min(len(nodes), partitions) // cells)
    if cells > 1:
        _wait_for_cells(nodes, partitions)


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
