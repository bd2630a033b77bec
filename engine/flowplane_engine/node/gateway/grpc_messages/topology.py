"""The cluster's nodes and their partitions."""

from __future__ import annotations

from enum import IntEnum

from msgspec import field

from flowplane_engine.node.gateway.grpc_messages.encoding import MessagePart, NestedMessage, encoded_as
from flowplane_engine.node.gateway.protocol import gateway


@encoded_as(gateway.TopologyRequest)
class TopologyQuery(NestedMessage):
    """Asks for the topology."""


class Role(IntEnum):
    """What a node does for a partition. The numbers are those of the protocol."""

    LEADER = 0
    FOLLOWER = 1


class Health(IntEnum):
    """Whether a partition has a leader. The numbers are those of the protocol."""

    HEALTHY = 0
    UNHEALTHY = 1


class DescribedPartition(MessagePart):
    """A partition on one node."""

    partition_id: int = 0
    role: Role = Role.LEADER
    health: Health = Health.HEALTHY


class DescribedNode(MessagePart):
    """A running node, with its release as its `version`."""

    node_id: int = 0
    host: str = ""
    port: int = 0
    version: str = ""
    partitions: list[DescribedPartition] = []


@encoded_as(gateway.TopologyResponse)
class DescribedCluster(NestedMessage):
    """A cluster, as one of its nodes knows it."""

    nodes: list[DescribedNode] = field(default_factory=list, name="brokers")
    cluster_size: int = 0
    partitions_count: int = 0
    replication_factor: int = 0
    protocol_version: str = field(default="", name="gatewayVersion")
