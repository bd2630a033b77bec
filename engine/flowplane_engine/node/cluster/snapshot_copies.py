"""Copies a snapshot from another node, for a replica that is older than the log's first record."""

from __future__ import annotations

import logging
import secrets
from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.storage.snapshots import SnapshotDamaged
from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from flowplane_engine.node.cluster.calls import PeerCalls
    from flowplane_engine.node.cluster.heartbeats import Heartbeat, Peers
    from flowplane_engine.node.partitions.replica import Replica

logger = logging.getLogger(__name__)

SNAPSHOT_TOPIC: Final = "snapshot"
# Small enough not to delay the heartbeats and appends on the same connection.
_PIECE_BYTES: Final = 1024 * 1024
_PIECE_SECONDS: Final = 10.0


class _PieceRequest(msgspec.Struct, array_like=True):
    partition: int
    position: int
    offset: int


class SnapshotCopies:
    """Fetches snapshots from peers, and serves this node's to them."""

    def __init__(self, replicas: Mapping[int, Replica], peers: Peers, calls: PeerCalls) -> None:
        self._replicas = replicas
        self._peers = peers
        self._calls = calls

    async def serve(self, content: bytes) -> bytes:
        """Return a piece of a snapshot. It is empty at the end, and if the snapshot was deleted meanwhile."""
        request = msgspec.msgpack.decode(content, type=_PieceRequest)
        with suppress(OSError):
            return self._replicas[request.partition].snapshots.read_piece(
                request.position, request.offset, _PIECE_BYTES
            )
        return b""

    async def fetch(self, replica: Replica) -> bool:
        """Store a peer's snapshot that the log continues. Return whether that has worked."""
        able = [
            peer
            for peer in self._peers.alive.values()
            if peer.replica(replica.id).snapshot_position >= replica.log.first_position - 1
        ]
        if not able:
            return False
        # The peer is chosen at random, so that one damaged file cannot block this node.
        peer = secrets.choice(able)
        position = peer.replica(replica.id).snapshot_position
        try:
            with replica.snapshots.receive(position) as add:
                await self._download(peer, replica.id, position, add)
        except (NotLeader, Unavailable, SnapshotDamaged, OSError) as error:
            logger.warning("snapshot_not_copied partition=%d reason=%s", replica.id, describe_failure(error))
            return False
        logger.info("snapshot_copied partition=%d position=%d node=%d", replica.id, position, peer.node_id)
        return True

    async def _download(self, peer: Heartbeat, partition: int, position: int, add: Callable[[bytes], None]) -> None:
        for offset in count(0, _PIECE_BYTES):
            request = msgspec.msgpack.encode(_PieceRequest(partition, position, offset))
            piece = await self._calls.request(peer.token, SNAPSHOT_TOPIC, request, _PIECE_SECONDS)
            add(piece)
            if len(piece) < _PIECE_BYTES:
                return
