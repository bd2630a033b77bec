"""Creates a cluster's logs where those of the single node have ended (ADR 29)."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import TYPE_CHECKING

from flowplane_engine.cluster.heartbeats import TICK_SECONDS
from flowplane_engine.log.errors import LogUnavailable
from flowplane_engine.storage.conversion import Conversion
from flowplane_engine.storage.folder import explaining_errors
from flowplane_engine.support.exit_codes import CannotRun, Problem

if TYPE_CHECKING:
    from collections.abc import Collection

    from flowplane_engine.cluster.heartbeats import Peers
    from flowplane_engine.cluster.replica import ClusterReplica
    from flowplane_engine.storage.folder import DataFolder

logger = logging.getLogger(__name__)


async def create_first_logs(folder: DataFolder, replicas: Collection[ClusterReplica], peers: Peers) -> None:
    """Finish this node's conversion, if there is one. Its replicas must not run yet. Raises `CannotRun`."""
    conversion = Conversion(folder.path)
    while conversion.step:
        await asyncio.sleep(TICK_SECONDS)
        with explaining_errors(folder.path), suppress(LogUnavailable):
            for replica in replicas:
                await replica.log.refresh()
            if conversion.step == "waiting":
                if not peers.alive.keys() >= set(range(1, folder.layout.replicas)):
                    continue
                _check(replicas)
                conversion.commit()
            # Partition 1 is last, so that no node serves before all logs exist.
            for log in (it.log for it in sorted(replicas, key=lambda it: -it.id) if it.log.end is None):
                log.continue_after(log.known_position)
                await log.start()
            conversion.finish()
            logger.info("conversion_finished")


def _check(replicas: Collection[ClusterReplica]) -> None:
    for replica in replicas:
        if replica.log.end is not None:
            raise CannotRun(
                Problem.INVALID_SETTING,
                "The other nodes have logs of their own. Start them on empty folders, with --require-data yes.",
            )
        snapshot = replica.snapshots.load_newest()
        if (snapshot.position if snapshot else 0) != replica.log.known_position:
            message = f"The snapshot of partition {replica.id} is damaged. Start as a single node, and convert again."
            raise CannotRun(Problem.DATA_DAMAGED, message)
