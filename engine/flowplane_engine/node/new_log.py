"""Gives a state that only a snapshot holds a log to go on with: after a restore, and after a salvage."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.log.server import LogServer
from flowplane_engine.log.stream import Log
from flowplane_engine.node.records import RecordWriter
from flowplane_engine.node.snapshots import SnapshotFolder

if TYPE_CHECKING:
    from flowplane_engine.node.folder import DataFolder


async def begin_log(folder: DataFolder, after: int, state: bytes, now: int) -> None:
    """Make a log with one empty batch behind the snapshot of this state at `after`.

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
    # One file alone must not hold everything.
    SnapshotFolder(folder.snapshots).save(log.last_position, state)
