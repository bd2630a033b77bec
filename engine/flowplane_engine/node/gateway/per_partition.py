"""What a module's handlers keep for each partition."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.partitions.partition import Partition


class PerPartition[T]:
    """Makes a partition's value at its first use."""

    def __init__(self, make: Callable[[Partition], T]) -> None:
        self._make = make

    def __getitem__(self, partition: Partition) -> T:
        if self not in partition.handler_values:
            partition.handler_values[self] = self._make(partition)
        value: T = partition.handler_values[self]
        return value
