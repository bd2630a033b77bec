"""Adds a partition to a running cluster. The first partition decides, and tells the others.

Design: docs/design/log.md#adding-partitions
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.partitioning import ALL_OTHERS, PARTITION_SHIFT
from flowplane_engine.core.records.events import PartitionAdded
from flowplane_engine.core.records.requests import AddPartition
from flowplane_engine.core.state.formats import CONTROLS_FORMAT, require_format

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State


def add_partition(tokens: Tokens) -> None:
    """Add the next partition. The new partition receives this request only after all definitions."""
    request = make_addition(tokens.state, tokens.state.partitions + 1)
    adopt_partition(tokens, request)
    tokens.send(ALL_OTHERS, request)


def make_addition(first: State, partition: int) -> AddPartition:
    """Return the request that adds a partition.

    The new partition counts its keys from where the first partition has got to. It therefore also skips the keys that
    clients still know from before a restore.
    """
    return AddPartition(partition, first.last_key + ((partition - first.partition) << PARTITION_SHIFT))


def adopt_partition(tokens: Tokens, request: AddPartition) -> None:
    """Exchange requests with another partition from now on."""
    if request.partition > tokens.state.partitions:
        # Every node has a replica of the new partition, so no node runs an earlier release.
        require_format(tokens, CONTROLS_FORMAT, CONTROLS_FORMAT)
        tokens.emit(PartitionAdded(request.partition, request.last_key))
