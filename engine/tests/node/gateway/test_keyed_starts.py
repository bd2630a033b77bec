"""A client that has always sent idempotency keys can start instances during an upgrade."""

import asyncio
from unittest.mock import AsyncMock, MagicMock

from flowplane_engine.core.state.formats import CONDITIONS_FORMAT
from flowplane_engine.node.gateway.routing import Router
from flowplane_engine.node.server.trace_context import IDEMPOTENCY_KEY
from tests.core.partitions import key_at


def test_a_key_goes_to_its_partition_while_releases_differ():
    node, leaders = MagicMock(replicas={1: MagicMock()}), AsyncMock()
    node.layout.message_partitions = 3
    node.layout.partitions = 3
    node.find_common_format.return_value = CONDITIONS_FORMAT
    leaders.call.side_effect = lambda choose, *_: choose()

    async def start():
        IDEMPOTENCY_KEY.set(key_at(3))
        return await Router(node, leaders).handlers["CreateProcessInstance"](None)

    assert asyncio.run(start()) == 3
