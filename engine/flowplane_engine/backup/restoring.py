"""Fetches a backup beside the node's data, and at a start puts it in that data's place."""

from __future__ import annotations

import logging
import shutil
import time
from typing import TYPE_CHECKING, Final

from flowplane_engine.backup.contents import LOG, SNAPSHOT, Manifest, Reason, TransferFailed
from flowplane_engine.backup.location import BackupName
from flowplane_engine.backup.transfer import Transfer
from flowplane_engine.files import rename_durably
from flowplane_engine.log import frames
from flowplane_engine.log.errors import LogDamaged, LogUnavailable
from flowplane_engine.node.folder import DataFolder
from flowplane_engine.node.new_log import begin_log
from flowplane_engine.node.problems import CannotRun, Problem
from flowplane_engine.node.records import UnknownRecord
from flowplane_engine.node.replay import Replay
from flowplane_engine.node.snapshots import SnapshotDamaged, SnapshotFolder, read_snapshot
from flowplane_engine.node.versions import Origin

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.core.engine import Engine
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.node.versions import DataVersions

logger = logging.getLogger(__name__)

# No node makes keys this quickly for long, and a partition's keys last for 70 years of it.
_KEYS_PER_MILLISECOND: Final = 1000
# For clocks of two machines that disagree.
_LEAST_AGE_MS: Final = 1000

_FAILURES: Final = {
    Reason.NO_STORE: (Problem.STORE_UNAVAILABLE, "no store is given (--backup-endpoint)"),
    Reason.STORE_UNREACHABLE: (Problem.STORE_UNAVAILABLE, "the store does not answer"),
    Reason.STORE_REFUSED: (Problem.STORE_UNAVAILABLE, "the store refuses the keys, or has no such bucket"),
    Reason.NODE_FAILED: (Problem.STORE_UNAVAILABLE, "the process that fetched it failed"),
    Reason.BACKUP_MISSING: (Problem.BACKUP_UNUSABLE, "the store has no such backup"),
    Reason.BACKUP_DAMAGED: (Problem.BACKUP_UNUSABLE, "it is damaged"),
    Reason.NEWER_FORMAT: (Problem.BACKUP_UNUSABLE, "a later release wrote it"),
    Reason.DISK_FULL: (Problem.DISK_FULL, "the disk has no room for it"),
}


def is_at_hand(versions: DataVersions, wanted: Origin) -> bool:
    """Tell whether a start on this data needs no store."""
    return versions.has(wanted) or _is_fetched(versions, wanted)


def _is_fetched(versions: DataVersions, wanted: Origin) -> bool:
    return versions.fetched.exists() and Origin.read(versions.fetched).is_same_data(wanted)


async def fetch(versions: DataVersions, settings: Settings, wanted: Origin) -> None:
    """Fetch the backup that this data begins with, unless it is at hand.

    Raises:
        TransferFailed, OSError: nothing of it is left on the disk.
    """
    if is_at_hand(versions, wanted):
        return
    if versions.is_past(wanted):
        raise TransferFailed(Reason.DATA_NOT_KEPT)
    if settings.store is None:
        raise TransferFailed(Reason.NO_STORE)
    versions.delete(versions.fetched)
    folder = versions.make_scratch_folder()
    try:
        backup = BackupName.parse(wanted.backup)
        await Transfer("download", settings.store, backup, str(folder), settings.disk_reserve_bytes).run()
        wanted.write(folder)
        rename_durably(folder, versions.fetched)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


async def restore(versions: DataVersions, settings: Settings, wanted: Origin) -> None:
    """Make this data from its backup, and keep the present data as a previous version. No node may run meanwhile.

    Raises:
        CannotRun, OSError: the present data is as it was.
    """
    try:
        await fetch(versions, settings, wanted)
        engine, position = _read(versions.fetched)
    except TransferFailed as error:
        versions.delete(versions.fetched)
        problem, why = _FAILURES[error.reason]
        raise CannotRun(
            problem, f"The backup {wanted.backup} cannot be restored: {why}. No data was changed."
        ) from None
    folder = DataFolder(versions.make_scratch_folder())
    folder.open()
    state = engine.snapshot()
    SnapshotFolder(folder.snapshots).save(position, state)
    try:
        await begin_log(folder, position, state, engine.state.now)
    except LogUnavailable as error:
        raise CannotRun(Problem.LOG_SERVER_FAILED, f"The restored data gets no log: {error}.") from error
    wanted.write(folder.path)
    versions.switch_to(folder.path)
    versions.delete(versions.fetched)
    logger.info("backup_restored backup=%s epoch=%d position=%d", wanted.backup, wanted.epoch, position)


def _read(folder: Path) -> tuple[Engine, int]:
    """Return the state in a backup, and its position."""
    try:
        manifest = Manifest.read(folder)
        replay = Replay(read_snapshot(folder / SNAPSHOT, manifest.snapshot_position))
        records = frames.find_records_in(folder / LOG)
        while replay.position < manifest.position:
            replay.apply(records[replay.position + 1])
    except (SnapshotDamaged, LogDamaged, UnknownRecord, KeyError, ValueError, FileNotFoundError):
        raise TransferFailed(Reason.BACKUP_DAMAGED) from None
    # Clients still hold keys from the time that is undone. A worker must not complete another job by one of them, also
    # not when the same backup is restored twice.
    age_ms = max(time.time_ns() // 1_000_000 - manifest.taken_at, _LEAST_AGE_MS)
    replay.engine.state.last_key += age_ms * _KEYS_PER_MILLISECOND
    return replay.engine, replay.position
