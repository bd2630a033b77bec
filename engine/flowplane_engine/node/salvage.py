"""`--salvage`: makes a folder with a damaged log usable again, with all that stands before the damage.

A node never does this by itself: what stands behind the damage was acknowledged, and only a person may give it up.
"""

from __future__ import annotations

import os
import shutil
import time
from typing import TYPE_CHECKING, Final

from flowplane_engine.files import rename_durably
from flowplane_engine.log.errors import LogDamaged, LogUnavailable
from flowplane_engine.log.server import LogServer
from flowplane_engine.log.stream import Log
from flowplane_engine.node.problems import CannotRun, Problem
from flowplane_engine.node.records import UnknownRecord
from flowplane_engine.node.replay import RecordNotApplied, Replay
from flowplane_engine.node.snapshots import SnapshotFolder

if TYPE_CHECKING:
    from flowplane_engine.node.folder import DataFolder

# Clients still hold keys from the lost records. A worker must not complete another job by one of them.
SKIPPED_KEYS: Final = 2**32


async def salvage(folder: DataFolder) -> str:
    """Keep what can be read as a snapshot, begin a new log behind it, and return a report. May run twice.

    Raises:
        CannotRun: it could not be done. The damaged files are still there.
    """
    try:
        # The node could not use files that another user makes, root included.
        if (folder.path / "format").stat().st_uid != os.geteuid():
            raise CannotRun(Problem.FOLDER_NOT_WRITABLE, f"Run this as the user who owns {folder.path}.")
        folder.open()
        return await _salvage(folder)
    except (RecordNotApplied, UnknownRecord, LogUnavailable, OSError) as error:
        raise CannotRun(Problem.DATA_DAMAGED, f"The data in {folder.path} cannot be salvaged: {error}.") from error


async def _salvage(folder: DataFolder) -> str:
    snapshots = SnapshotFolder(folder.snapshots)
    replay = Replay(snapshots.load_newest())
    last_position, is_whole = await _read_copy(folder, replay)
    if is_whole:
        return "The data is not damaged. Nothing was changed."
    snapshots.set_damaged_aside()
    position = last_position + 1
    replay.engine.state.last_key += SKIPPED_KEYS
    snapshots.write(position, replay.engine.snapshot())
    snapshots.publish(position)
    kept = folder.path / f"log.damaged-{time.time_ns()}"
    if folder.log.exists():
        rename_durably(folder.log, kept)
    log = Log(LogServer(folder.log), position)
    try:
        await log.create()
    finally:
        await log.close()
    folder.last_position = position
    lost = last_position - replay.position
    return (
        f"{replay.position} of {last_position} known records were salvaged, {lost} lost. The node can start again."
        + (f" The damaged log is kept in {kept}." if kept.exists() else "")
    )


async def _read_copy(folder: DataFolder, replay: Replay) -> tuple[int, bool]:
    """Read as far as the log allows. Return the last position that it is known to have had, and whether it is whole."""
    # The log server cuts off what it cannot read.
    copy = folder.path / "log.salvage"
    shutil.rmtree(copy, ignore_errors=True)
    if folder.log.exists():
        shutil.copytree(folder.log, copy)
    log = Log(LogServer(copy), 0)
    is_whole = True
    try:
        await log.open()
        await replay.read(log)
    except RecordNotApplied:
        raise
    except LogDamaged:
        is_whole = False
    finally:
        await log.close()
        shutil.rmtree(copy, ignore_errors=True)
    last_position = max(folder.last_position, log.last_position, replay.position)
    return last_position, is_whole and log.last_position == last_position
