"""Waits until this node's replicas have all that any node has acknowledged, so that it can answer from them."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.refusals import Refused, RpcStatus

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.partition import Partition

_CATCH_UP_SECONDS: Final = 5.0


async def catch_up(node: Node, partition: int = 0) -> Partition:
    """Return a partition of this cell once it is up to date, by default one with the definitions. Raises `Refused`."""
    replica = node.replicas[partition or node.first_replica.id]
    with suppress(TimeoutError):
        async with asyncio.timeout(_CATCH_UP_SECONDS):
            await replica.log.wait_for_acknowledged()
        # A cell that is being added has no definitions yet.
        if node.is_ready and (partition or replica.id <= replica.known_partitions):
            return replica.partition
    raise Refused("The node is reading its log. Try again soon.", RpcStatus.UNAVAILABLE)
