"""Adds a partition to a running cluster. The first partition decides, and tells the others (ADR 28)."""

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
    """Add the next partition. It learns that itself only after all definitions."""
    request = make_addition(tokens.state, tokens.state.partitions + 1)
    adopt_partition(tokens, request)
    tokens.send(ALL_OTHERS, request)


def make_addition(first: State, partition: int) -> AddPartition:
    """Its keys begin where the first partition's are, so it also skips those that clients kept over a restore."""
    return AddPartition(partition, first.last_key + ((partition - first.partition) << PARTITION_SHIFT))


def adopt_partition(tokens: Tokens, request: AddPartition) -> None:
    """Exchange requests with another partition from now on."""
    if request.partition > tokens.state.partitions:
        # Every node has a replica of it, which no earlier release would have.
        require_format(tokens, CONTROLS_FORMAT, CONTROLS_FORMAT)
        tokens.emit(PartitionAdded(request.partition, request.last_key))
