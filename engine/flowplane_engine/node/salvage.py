"""`--salvage`: makes a damaged log usable again, keeping everything before the damage.

A node never does this automatically. The records after the damage were acknowledged, so only an operator may discard
them.
"""

from __future__ import annotations

import os
import time
from typing import TYPE_CHECKING, Final

from flowplane_engine.files import rename_durably
from flowplane_engine.log.errors import LogDamaged, LogUnavailable
from flowplane_engine.log.frames import find_records
from flowplane_engine.log.server import LogServer
from flowplane_engine.log.stream import Log
from flowplane_engine.node.new_log import create_log
from flowplane_engine.node.problems import CannotRun, Problem
from flowplane_engine.node.records import UnknownRecord
from flowplane_engine.node.replay import RecordNotApplied, Replay
from flowplane_engine.node.snapshots import SnapshotFolder
from flowplane_engine.node.versions import DataVersions

if TYPE_CHECKING:
    from flowplane_engine.node.folder import DataFolder

MAX_KEYS_PER_RECORD: Final = 2**20
# After a power failure more records may be lost than the folder knows of.
UNKNOWN_RECORDS: Final = 4096


async def salvage(folder: DataFolder) -> str:
    """Save the readable state as a snapshot, start a new log after it, and return a report. Safe to repeat.

    Raises:
        CannotRun: it could not be done. The damaged files are still there.
    """
    try:
        # The node could not use files that another user creates, root included.
        if (folder.path / "format").stat().st_uid != os.geteuid():
            raise CannotRun(Problem.FOLDER_NOT_WRITABLE, f"Run this as the user who owns {folder.path}.")
        folder.lock()
        DataVersions(folder.path).recover()
        folder.open()
        return await _salvage(folder)
    except (RecordNotApplied, UnknownRecord, LogUnavailable, OSError) as error:
        raise CannotRun(Problem.DATA_DAMAGED, f"The data in {folder.path} cannot be salvaged: {error}.") from error


async def _salvage(folder: DataFolder) -> str:
    snapshots = SnapshotFolder(folder.snapshots)
    replay = Replay(snapshots.load_newest())
    if await _is_intact(folder, replay):
        return "The data is not damaged. Nothing was changed."
    records = find_records(folder.log)
    while replay.position + 1 in records:
        replay.apply(records[replay.position + 1])
    last_position = max(folder.last_position, replay.position, *records)
    lost = last_position - replay.position
    # Clients still hold keys from the lost records. A worker must not complete another job by one of them.
    replay.engine.state.last_key += (lost + UNKNOWN_RECORDS) * MAX_KEYS_PER_RECORD
    snapshots.set_damaged_aside()
    state = replay.engine.snapshot()
    snapshots.save(last_position + 1, state)
    kept = folder.path / f"log.damaged-{time.time_ns()}"
    rename_durably(folder.log, kept)
    await create_log(folder, last_position + 1, state, replay.engine.state.now)
    return (
        f"{replay.position} of {last_position} known records were salvaged, {lost} lost. The node can start again. "
        f"The damaged log is kept in {kept}."
    )


async def _is_intact(folder: DataFolder, replay: Replay) -> bool:
    """Return whether a node could read the whole log, without changing its files."""
    log = Log(LogServer(folder.log), folder.last_position)
    try:
        await log.open()
        await replay.read(log)
    except RecordNotApplied:
        raise
    except LogDamaged:
        return False
    finally:
        await log.close()
    return True
