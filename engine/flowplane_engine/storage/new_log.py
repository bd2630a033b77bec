"""Creates new logs for states that exist only as snapshots, after a restore or a salvage."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from flowplane_engine.storage.log.private import PrivateLogs
from flowplane_engine.storage.log.server import PrivateLogServer
from flowplane_engine.storage.records import RecordWriter

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.engine import Engine
    from flowplane_engine.storage.folder import DataFolder


class SavedState(NamedTuple):
    """A partition's state, with the position of its snapshot."""

    position: int
    engine: Engine


async def create_logs(folder: DataFolder, states: Mapping[int, SavedState]) -> None:
    """Create a single node's logs, each with one empty batch that follows its partition's snapshot.

    Raises:
        LogUnavailable, OSError: they could not be made.
    """
    positions = {partition: state.position for partition, state in states.items()}
    logs = PrivateLogs(PrivateLogServer(folder.log), positions)
    try:
        await logs.create()
        for partition, log in logs.logs.items():
            await log.append(*RecordWriter(0).split(states[partition].engine.state.now, []))
    finally:
        await logs.close()
    for partition, log in logs.logs.items():
        folder.last_records[partition].advance(log.last_position)
        # The state must not depend on a single file.
        folder.snapshots_of(partition).save(log.last_position, states[partition].engine.list_tables)
