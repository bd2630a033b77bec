"""Creates a new log for a state that exists only as a snapshot, after a restore or a salvage."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.log.server import LogServer
from flowplane_engine.log.stream import Log
from flowplane_engine.node.records import RecordWriter
from flowplane_engine.node.snapshots import SnapshotFolder

if TYPE_CHECKING:
    from flowplane_engine.node.folder import DataFolder


async def create_log(folder: DataFolder, after: int, state: bytes, now: int) -> None:
    """Create a log with one empty batch that follows this state's snapshot at `after`.

    Raises:
        LogUnavailable, OSError: it could not be made.
    """
    log = Log(LogServer(folder.log), after)
    try:
        await log.create()
        await log.append(*RecordWriter(0).split(now, []))
    finally:
        await log.close()
    folder.last_position = log.last_position
    # The state must not depend on a single file.
    SnapshotFolder(folder.snapshots).save(log.last_position, state)
