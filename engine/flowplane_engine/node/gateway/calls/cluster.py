"""Describes the nodes of a cluster and their partitions."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from flowplane_engine.node.gateway.grpc_messages.topology import (
    DescribedCluster,
    DescribedNode,
    DescribedPartition,
    Health,
    Role,
)
from flowplane_engine.storage.layout import FIRST_CELL

if TYPE_CHECKING:
    from flowplane_engine.node.cells.reports import Member
    from flowplane_engine.storage.layout import Layout

# Tools enable their features by this. Each node's `version` is the engine's release.
PROTOCOL_VERSION = "8.8.0"


class Topology(Protocol):
    """What a node knows about its cluster. `node.partitions.node.Node` describes the members."""

    @property
    def layout(self) -> Layout: ...
    @property
    def all_members(self) -> list[Member]: ...
    @property
    def is_ready(self) -> bool: ...
    @property
    def postponed_partitions(self) -> set[int]: ...
    def find_any_leader(self, partition: int) -> int | None: ...


def describe_cluster(topology: Topology) -> DescribedCluster:
    """Describe the running nodes. Each of them follows the partitions of its cell that it does not lead."""
    layout = topology.layout
    nodes = []
    for member in topology.all_members:
        node = DescribedNode(member.node_id, member.host, member.port, member.version)
        for partition in layout.list_partitions(FIRST_CELL + member.node_id // layout.replicas):
            leader = topology.find_any_leader(partition)
            role = Role.LEADER if leader == member.node_id else Role.FOLLOWER
            health = Health.UNHEALTHY if leader is None else Health.HEALTHY
            node.partitions.append(DescribedPartition(partition, role, health))
        nodes.append(node)
    return DescribedCluster(
        nodes=nodes,
        cluster_size=max(len(nodes), layout.replicas * layout.cells),
        partitions_count=layout.partitions,
        replication_factor=layout.replicas,
        protocol_version=PROTOCOL_VERSION,
    )
