"""Creates a cluster's logs where those of the single node have ended, or after a lost majority.

Design: docs/design/log.md#from-one-node-to-several and docs/design/log.md#lost-disks
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from flowplane_engine.core.tables.snapshot_rows import read_tables
from flowplane_engine.node.cluster.heartbeats import TICK_SECONDS
from flowplane_engine.storage.continuation import SKIPPED_POSITIONS, Continuation
from flowplane_engine.storage.conversion import Conversion
from flowplane_engine.storage.folder import explaining_errors
from flowplane_engine.storage.log.errors import LogUnavailable
from flowplane_engine.support.exit_codes import CannotRun, Problem

if TYPE_CHECKING:
    from collections.abc import Collection

    from flowplane_engine.node.cluster.heartbeats import Peers
    from flowplane_engine.node.cluster.replica import ClusterReplica
    from flowplane_engine.storage.folder import DataFolder

logger = logging.getLogger(__name__)


async def create_first_logs(folder: DataFolder, replicas: Collection[ClusterReplica], peers: Peers) -> None:
    """Finish this node's conversion or continuation, if any. Its replicas must not run yet. Raises `CannotRun`."""
    await _finish_conversion(folder, replicas, peers)
    await _finish_continuation(folder, replicas, peers)


async def _finish_conversion(folder: DataFolder, replicas: Collection[ClusterReplica], peers: Peers) -> None:
    conversion = Conversion(folder.path)
    while conversion.step:
        await asyncio.sleep(TICK_SECONDS)
        with explaining_errors(folder.path), suppress(LogUnavailable):
            for replica in replicas:
                await replica.log.refresh()
            if conversion.step == "waiting":
                if not _have_all_joined(folder, peers):
                    continue
                _check_convertible(replicas)
                conversion.commit()
            await _create_logs(replicas)
            conversion.finish()
            logger.info("conversion_finished")


async def _finish_continuation(folder: DataFolder, replicas: Collection[ClusterReplica], peers: Peers) -> None:
    continuation = Continuation(folder.path)
    chosen: list[ClusterReplica] = []
    while continuation.is_prepared:
        await asyncio.sleep(TICK_SECONDS)
        with explaining_errors(folder.path), suppress(LogUnavailable):
            for replica in replicas:
                await replica.log.refresh()
            if all(replica.log.end is not None for replica in replicas):
                continuation.finish()
                logger.warning("continued_after_loss")
            elif _have_all_joined(folder, peers):
                for replica in replicas:
                    if replica not in chosen and replica.log.end is None and _is_furthest(folder, replica, peers):
                        _move_ahead(folder, replica)
                        chosen.append(replica)
                await _create_logs(chosen)


def _have_all_joined(folder: DataFolder, peers: Peers) -> bool:
    joined = {node_id for node_id, peer in peers.alive.items() if not peer.data.lacks_log}
    return joined | {folder.layout.node_id} >= set(range(folder.layout.replicas))


def _is_furthest(folder: DataFolder, replica: ClusterReplica, peers: Peers) -> bool:
    own = replica.log.known_position, folder.layout.node_id
    return all((peer.replica(replica.id).position, peer.node_id) < own for peer in peers.alive.values())


def _move_ahead(folder: DataFolder, replica: ClusterReplica) -> None:
    """Give this node's snapshot a position beyond that of every other survivor, even of one that is down now.

    They must all copy this state. Their own may differ, and the new log's first record could not reveal that.
    """
    snapshot = replica.snapshots.load_newest()
    if snapshot is None or snapshot.position < replica.log.known_position:
        raise CannotRun(Problem.DATA_DAMAGED, f"The snapshot of partition {replica.id} is damaged. Restore a backup.")
    position = snapshot.position + SKIPPED_POSITIONS
    replica.snapshots.save(position, partial(read_tables, snapshot.state))
    folder.last_records[replica.id].advance(position)


async def _create_logs(replicas: Collection[ClusterReplica]) -> None:
    # Partition 1 is last, so that no node serves before all logs exist.
    for replica in sorted(replicas, key=lambda replica: -replica.id):
        if replica.log.end is None:
            replica.log.continue_after(replica.log.known_position)
            await replica.log.start()


def _check_convertible(replicas: Collection[ClusterReplica]) -> None:
    for replica in replicas:
        if replica.log.end is not None:
            raise CannotRun(
                Problem.INVALID_SETTING,
                "The other nodes have logs of their own. Start them on empty folders, with --require-data yes.",
            )
        snapshot = replica.snapshots.load_newest()
        position = snapshot.position if snapshot else 0
        if position != replica.log.known_position:
            message = f"The snapshot of partition {replica.id} is damaged. Start as a single node, and convert again."
            raise CannotRun(Problem.DATA_DAMAGED, message)
