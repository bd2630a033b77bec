"""Refuse the layouts that the chart would refuse, with a message that a customer can act on. Pure."""

from __future__ import annotations

from common.errors import Permanent
from provisioning.spec import DesiredCluster

MAX_PARTITIONS = 32
REPLICATION_FACTORS = (1, 3, 5)


def require_possible_layout(desired: DesiredCluster) -> None:
    """Raise `Permanent` unless the desired release can run the desired nodes, partitions and replicas."""
    size, version = desired.size, desired.release.version
    has_enough_nodes = size.nodes == 1 if size.replication_factor == 1 else size.nodes >= size.replication_factor
    if not (size.replication_factor in REPLICATION_FACTORS and has_enough_nodes and size.partitions <= MAX_PARTITIONS):
        raise Permanent(
            f"The engine cannot run this cluster's size. It needs at most {MAX_PARTITIONS} partitions, and either one "
            "node, or 3 or 5 replicas on at least as many nodes. An operator has to correct the size in the catalogue."
        )
    if version.startswith("1.0.") and (size.partitions > 1 or size.replication_factor > 1):
        raise Permanent(f"Release {version} runs only one node and one partition. Choose release 1.1.0 or later.")
