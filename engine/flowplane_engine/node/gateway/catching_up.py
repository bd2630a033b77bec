"""Waits until this node's replicas have all that any node has acknowledged, so that it can answer from them."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.protocol.refusals import Refused, RpcStatus

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.partition import Partition

_CATCH_UP_SECONDS: Final = 5.0


async def catch_up(node: Node, partition: int = FIRST_PARTITION) -> Partition:
    """Return a partition once it is up to date. Raises `Refused`."""
    replica = node.replicas[partition]
    with suppress(TimeoutError):
        async with asyncio.timeout(_CATCH_UP_SECONDS):
            await replica.log.wait_for_acknowledged()
        if node.is_ready:
            return replica.partition
    raise Refused("The node is reading its log. Try again soon.", RpcStatus.UNAVAILABLE)
