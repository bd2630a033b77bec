"""Asks the other nodes of a cell whether they can do without this node's damaged files.

All other nodes with a log server must be whole. A damaged node never says that it is, so no two rebuild at once.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.cluster.connection import ClusterConnection
from flowplane_engine.node.cluster.heartbeats import HEARTBEAT_SUBJECT, TICK_SECONDS, decode_heartbeat
from flowplane_engine.node.cluster.log_server import name_server
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.replicated import list_current_servers
from flowplane_engine.storage.log.stream import describe_stream, stream_name
from flowplane_engine.support.idling import IDLE_TICK_SECONDS, Idling
from flowplane_engine.support.tasks import cancel_all

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.node.cluster.heartbeats import Heartbeat
    from flowplane_engine.node.cluster.identity import ClusterIdentity
    from flowplane_engine.node.option_values import Address
    from flowplane_engine.storage.layout import Layout

_HEARING_SECONDS: Final = 2 * IDLE_TICK_SECONDS
# This outlasts the election that follows when this node's log server stops.
_SETTLING_SECONDS: Final = 20.0


class RebuildCheck:
    """One round of questions. Only nodes with the same secret, shape and timeline accept its identity."""

    def __init__(self, addresses: Sequence[Address], layout: Layout, identity: ClusterIdentity) -> None:
        self._others = [node_id for node_id in range(layout.replicas) if node_id != layout.node_id]
        self._connection = ClusterConnection([addresses[node_id] for node_id in self._others], identity, Idling())
        self._heard: dict[int, Heartbeat] = {}
        self._obstacle = "not all other nodes of its cell respond"

    async def find_obstacle(self, own_positions: Mapping[int, int]) -> str:
        """Return why the files must stay in place, or "". The positions are the last ones that this node has seen."""
        connecting = asyncio.create_task(self._connection.stay_connected(0))
        try:
            async with self._connection.subscription(HEARTBEAT_SUBJECT, self._hear):
                await asyncio.wait_for(self._hear_all(), _HEARING_SECONDS)
                await asyncio.wait_for(self._confirm(own_positions), _SETTLING_SECONDS)
        except TimeoutError:
            return self._obstacle
        finally:
            await cancel_all([connecting])
            await self._connection.close()
        return ""

    async def _confirm(self, own_positions: Mapping[int, int]) -> None:
        self._obstacle = "the other log servers have not caught up"
        ends = await self._wait_for_streams()
        self._obstacle = "the other log servers lack records that this node has seen"
        while any(ends.get(stream_name(partition), 0) < position for partition, position in own_positions.items()):
            await asyncio.sleep(TICK_SECONDS)
            ends = await self._wait_for_streams()
        # A record that this node could not apply may be about to stop the others too.
        self._obstacle = "not all other nodes of its cell serve with intact data, on release 1.9.0 or later"
        while True:
            peers = await self._hear_all()
            if all(_has_applied(peer, ends) for peer in peers):
                return

    def _hear(self, message: bytes, _: str) -> None:
        heartbeat = decode_heartbeat(message)
        self._heard[heartbeat.node_id] = heartbeat

    async def _hear_all(self) -> list[Heartbeat]:
        """Return a new heartbeat of each other node with a log server."""
        self._heard.clear()
        while not all(node_id in self._heard for node_id in self._others):
            await asyncio.sleep(TICK_SECONDS)
        return [self._heard[node_id] for node_id in self._others]

    async def _wait_for_streams(self) -> dict[str, int]:
        """Return the end of each stream once all other servers have it. That includes the settings and the events."""
        ends: dict[str, int] = {}
        while True:
            with suppress(RequestFailed):
                client = await self._connection.connect()
                names = set((await client.request("$JS.API.STREAM.NAMES", b""))["streams"] or ())
                # Under load, the servers are rarely up to date with all streams at the same moment.
                for name in names - ends.keys():
                    stream = await describe_stream(client, name)
                    if stream and list_current_servers(stream) >= set(map(name_server, self._others)):
                        ends[name] = stream["state"]["last_seq"]
                if names and names <= ends.keys():
                    return ends
            await asyncio.sleep(TICK_SECONDS)


def _has_applied(peer: Heartbeat, ends: Mapping[str, int]) -> bool:
    replicas = peer.replicas.items()
    return peer.is_whole and all(it.position >= ends.get(stream_name(partition), 0) for partition, it in replicas)
