"""Assign ports to a cluster, which keeps them for its lifetime, and check that they are free."""

from __future__ import annotations

import socket
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import islice
from math import ceil
from pathlib import Path
from typing import Any

from provisioning.backends.local.files import read_json
from provisioning.backends.local.layout import PORTS_PER_BLOCK, PortBlock
from provisioning.backends.local.settings import LocalSettings
from provisioning.domain.cells import cell_of
from provisioning.domain.spec import DesiredCluster, DesiredSize
from provisioning.errors import NoCapacity, PortTaken

LOOPBACK = "127.0.0.1"


@dataclass(frozen=True, slots=True)
class ClusterPorts:
    """A cluster's blocks of ports. Clients use the first port, and each log server of a replicated log the next two.

    With several cells, the ports of a cell's links follow those of its log servers, so that a new cell moves no port.
    A cluster that has moved keeps the `client` port from its first region instead.
    """

    blocks: tuple[PortBlock, ...]
    client: int = 0

    @property
    def grpc(self) -> int:
        return self.client or self.blocks[0].grpc

    @property
    def all(self) -> list[int]:
        return [port for block in self.blocks for port in block.all]

    def log_server(self, size: DesiredSize, node_id: int) -> int:
        """Return the port at which nodes reach this node's log server."""
        return self._of_cell(size, node_id)[2 * (node_id % size.replication_factor)]

    def log_route(self, size: DesiredSize, node_id: int) -> int:
        """Return the port at which the other log servers reach this node's."""
        return self._of_cell(size, node_id)[2 * (node_id % size.replication_factor) + 1]

    def cell_link(self, size: DesiredSize, node_id: int) -> int:
        """Return the port at which the nodes of other cells reach this node."""
        links = self._of_cell(size, node_id)[-size.replication_factor :]
        return links[node_id % size.replication_factor]

    def of_node(self, size: DesiredSize, node_id: int) -> list[int]:
        """Return the ports on which only this node listens."""
        ports = [self.cell_link(size, node_id)] if size.cells > 1 else []
        if size.replication_factor > 1 and node_id < size.cells * size.replication_factor:
            ports += [self.log_server(size, node_id), self.log_route(size, node_id)]
        return ports

    def _of_cell(self, size: DesiredSize, node_id: int) -> list[int]:
        count = _count_ports_of_cell(size)
        first = 1 + count * (cell_of(size, node_id) - 1)
        return self.all[first : first + count]

    def to_record(self) -> dict[str, Any]:
        first, *others = (block.first for block in self.blocks)
        record = {"first": first, "log_blocks": others, "client": self.client}
        return {name: value for name, value in record.items() if value}


def _count_ports_of_cell(size: DesiredSize) -> int:
    for_logs = 2 * size.replication_factor if size.replication_factor > 1 else 0
    for_links = size.replication_factor if size.cells > 1 else 0
    return for_logs + for_links


def read_ports(path: Path) -> ClusterPorts | None:
    """Return a cluster's ports, or None if none are assigned yet."""
    content = read_json(path)
    if content.get("first") is None:
        return None
    blocks = tuple(PortBlock(int(first)) for first in (content["first"], *content.get("log_blocks", ())))
    return ClusterPorts(blocks, int(content.get("client", 0)))


def complete_ports(assigned: ClusterPorts | None, desired: DesiredCluster, settings: LocalSettings) -> ClusterPorts:
    """Return the assigned ports, with as many free blocks added as the cluster lacks. Reserves nothing.

    A cluster that has moved from a former engine has only its client port so far.

    Raises:
        NoCapacity: the region's range has too few free blocks.
    """
    blocks = assigned.blocks if assigned else ()
    client, allowed = desired.placement.client_port, settings.ports
    missing = ceil((1 + desired.size.cells * _count_ports_of_cell(desired.size)) / PORTS_PER_BLOCK) - len(blocks)
    if missing <= 0:
        return ClusterPorts(blocks, client)
    paths = (path for region in settings.list_regions() for path in region.state_files("ports.json"))
    taken = {block for path in paths if (ports := read_ports(path)) for block in ports.blocks}
    taken |= set(map(PortBlock, settings.list_client_ports()))
    candidates = map(PortBlock, range(allowed.start, allowed.stop - PORTS_PER_BLOCK + 1, PORTS_PER_BLOCK))
    free = tuple(islice((block for block in candidates if block not in taken and _is_free(block)), missing))
    if len(free) < missing:
        raise NoCapacity(
            f"Not enough ports: this engine needs {missing * PORTS_PER_BLOCK} from the region's range "
            f"{allowed.start}-{allowed.stop - 1}, in blocks of {PORTS_PER_BLOCK}. Delete another cluster, or set "
            "FLOWPLANE_ENGINE_PORTS to a larger range.",
            resource="ports",
        )
    return ClusterPorts(blocks + free, client)


def require_free(ports: Iterable[int]) -> None:
    """Raise `PortTaken` if a program listens on one of a cluster's ports."""
    for port in ports:
        if not _can_bind(port):
            raise PortTaken(
                f"Port {port} belongs to this cluster but is used by another program. The engine keeps the port "
                "because clients or its nodes rely on it. Stop the other program, and the engine starts automatically.",
                port=port,
            )


def _is_free(block: PortBlock) -> bool:
    return all(map(_can_bind, block.all))


def _can_bind(port: int) -> bool:
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
        # Otherwise lingering connections of an engine that just exited would look like a listener.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((LOOPBACK, port))
        except OSError:
            return False
    return True
