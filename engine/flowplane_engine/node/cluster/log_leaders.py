"""Asks the log servers which of them leads each log.

A server that is cut off goes on answering as the leader for some seconds, while the others may have elected a new one
and acknowledged further records. Only a majority can tell.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING

from flowplane_engine.node.cluster.log_server import describe_own_streams, name_server
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.errors import LogUnavailable
from flowplane_engine.storage.log.stream import stream_name
from flowplane_engine.support.tasks import cancel_all

if TYPE_CHECKING:
    from collections.abc import Collection

    from flowplane_engine.storage.layout import Layout
    from flowplane_engine.storage.log.client import LogClient


async def find_agreed_leaders(observer: LogClient, layout: Layout, partitions: Collection[int]) -> dict[int, str]:
    """Return for each partition the server that a majority follow. Raises `LogUnavailable`."""
    servers = map(name_server, range(layout.replicas))
    questions = [asyncio.create_task(_ask_for_leaders(observer, server)) for server in servers]
    votes: Counter[tuple[str, str]] = Counter()
    try:
        for answer in asyncio.as_completed(questions):
            votes.update(await answer)
            agreed = {stream: leader for (stream, leader), count in votes.items() if count >= layout.majority}
            if all(agreed.get(stream_name(partition)) for partition in partitions):
                return {partition: agreed[stream_name(partition)] for partition in partitions}
    finally:
        await cancel_all(questions)
    raise LogUnavailable("no majority of the log servers agree on the leaders")


async def _ask_for_leaders(observer: LogClient, server: str) -> list[tuple[str, str]]:
    with suppress(RequestFailed):
        streams = await describe_own_streams(observer, server)
        return [(name, stream.get("cluster", {}).get("leader", "")) for name, stream in streams.items()]
    return []
