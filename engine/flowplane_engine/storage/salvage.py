"""`--salvage`: makes a damaged log usable again, keeping everything before the damage.

A node never does this automatically. The records after the damage were acknowledged, so only an operator may discard
them.
"""

from __future__ import annotations

import os
import time
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.commands.recovery import mark_salvaged_outboxes
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.log.errors import LogDamaged, LogUnavailable
from flowplane_engine.storage.log.frames import find_records
from flowplane_engine.storage.log.private import PrivateLogs
from flowplane_engine.storage.log.server import PrivateLogServer
from flowplane_engine.storage.log.stream import stream_name
from flowplane_engine.storage.new_log import SavedState, create_logs
from flowplane_engine.storage.paging import Paging
from flowplane_engine.storage.records import UnknownRecord
from flowplane_engine.storage.replay import RecordNotApplied, Replay
from flowplane_engine.storage.versions import DataVersions
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.file_errors import check_access, find_lack
from flowplane_engine.support.files import rename_durably

if TYPE_CHECKING:
    from flowplane_engine.storage.folder import DataFolder

MAX_KEYS_PER_RECORD: Final = 2**20
# After a power failure more records may be lost than the folder knows of.
UNKNOWN_RECORDS: Final = 4096
# No node sustains this rate, and a partition's keys would last 70 years at it.
_KEYS_PER_MILLISECOND: Final = 1000
# Allows for clock skew between machines.
_MIN_AGE_MS: Final = 1000


async def salvage(folder: DataFolder) -> str:
    """Save the readable state as a snapshot, start a new log after it, and return a report. Safe to repeat.

    Raises:
        CannotRun: it could not be done. The damaged files are still there.
    """
    try:
        if not (folder.path / "format").exists():
            raise CannotRun(Problem.INVALID_SETTING, f"{folder.path} has no file `format`. Is it a node's --data?")
        # The node could not use files that another user creates, root included.
        if (folder.path / "format").stat().st_uid != os.geteuid():
            raise CannotRun(Problem.FOLDER_NOT_WRITABLE, f"Run this as the user who owns {folder.path}.")
        folder.lock()
        DataVersions(folder.path).recover()
        folder.layout = Layout.read(folder.path)
        if folder.layout.is_cluster:
            message = "--salvage is for a single node. A node of a cluster copies its data from the others."
            raise CannotRun(Problem.INVALID_SETTING, message)
        folder.open()
        return await _salvage(folder)
    except (RecordNotApplied, UnknownRecord, LogUnavailable, OSError) as error:
        problem = Problem.LOG_SERVER_FAILED if isinstance(error, LogUnavailable) else Problem.DATA_DAMAGED
        raise CannotRun(
            find_lack(error) or problem, f"The data in {folder.path} cannot be salvaged: {error}."
        ) from error


def count_lost_keys(lost_records: int) -> int:
    """Return how many keys clients may hold from lost records. A worker must not complete another job by one."""
    return (lost_records + UNKNOWN_RECORDS) * MAX_KEYS_PER_RECORD


def count_keys_since(time: int) -> int:
    """Return how many keys a partition can have given out since a time."""
    return max(read_wall_ms() - time, _MIN_AGE_MS) * _KEYS_PER_MILLISECOND


def apply_stored_records(replay: Replay, folder: DataFolder, partition: int) -> int:
    """Apply the records in the log server's files, up to the first missing one. Return the last known position."""
    # The search would pass over a folder that it may not read, and its records would count as lost.
    check_access(folder.log / "jetstream")
    records = find_records(folder.log, stream_name(partition))
    while replay.position + 1 in records:
        replay.apply(records[replay.position + 1])
    return max(folder.last_positions[partition], replay.position, *records)


async def _salvage(folder: DataFolder) -> str:
    snapshots = {partition: folder.snapshots_of(partition) for partition in folder.layout.partition_ids}
    replays = {partition: Paging(it, partition, folder.layout, 0).start_replay() for partition, it in snapshots.items()}
    if await _is_intact(folder, replays):
        return "The data is not damaged. Nothing was changed."
    states, salvaged, known = {}, 0, 0
    for partition, replay in replays.items():
        last_position = apply_stored_records(replay, folder, partition)
        replay.engine.state.last_key += count_lost_keys(last_position - replay.position)
        mark_salvaged_outboxes(replay.engine.state.outboxes, folder.layout.partition_ids)
        state = states[partition] = SavedState(last_position + 1, replay.engine)
        snapshots[partition].set_damaged_aside()
        snapshots[partition].save(state.position, state.engine.list_tables)
        salvaged, known = salvaged + replay.position, known + last_position
    kept = folder.path / f"log.damaged-{time.time_ns()}"
    rename_durably(folder.log, kept)
    await create_logs(folder, states)
    return (
        f"{salvaged} of {known} known records were salvaged, {known - salvaged} lost. The node can start again. "
        f"The damaged log is kept in {kept}."
    )


async def _is_intact(folder: DataFolder, replays: dict[int, Replay]) -> bool:
    """Return whether a node could read all logs, without changing their files."""
    logs = PrivateLogs(PrivateLogServer(folder.log), folder.last_positions)
    try:
        await logs.open()
        for partition, replay in replays.items():
            await replay.read(logs.logs[partition])
    except RecordNotApplied:
        raise
    except LogDamaged:
        return False
    finally:
        await logs.close()
    return True
