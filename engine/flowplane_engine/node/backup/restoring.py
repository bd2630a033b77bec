"""Downloads a backup into the data folder, and switches to it at startup."""

from __future__ import annotations

import logging
import shutil
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from flowplane_engine.core.commands.added_partitions import make_addition
from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.core.records.freeze import NO_FREEZE
from flowplane_engine.node.backup.contents import Manifest, Reason, TransferFailed, file_names, name_earlier_log
from flowplane_engine.node.backup.cut import replay_together, select_batches
from flowplane_engine.node.backup.entries import read_entries, read_notes
from flowplane_engine.node.backup.erasures import (
    add_peer_erasures,
    decrypt_erasures,
    fetch_own_erasures,
    mark_erased_trees,
)
from flowplane_engine.node.backup.starts import read_backup_starts
from flowplane_engine.node.backup.transfer import Download, Transfer
from flowplane_engine.protocol.connectors import AGENTS_OFF_BY_DEFAULT, OFF_BY_DEFAULT
from flowplane_engine.protocol.entries import NOTES, OFFSETS, Entry, Restored, RestoredOffsets
from flowplane_engine.protocol.erasures import Erasure, decode_erasures
from flowplane_engine.protocol.event_log import SPARE_BYTES_FOR_EVENTS
from flowplane_engine.protocol.history import REPLAY_PLAN, RESTORED_NOTES, PartitionPlan, ReplayPlan
from flowplane_engine.protocol.messages import FOLDER, Section, has_settings
from flowplane_engine.storage.backup_location import Source
from flowplane_engine.storage.folder import DataFolder
from flowplane_engine.storage.log.errors import LogDamaged, LogUnavailable
from flowplane_engine.storage.new_log import SavedState, create_logs
from flowplane_engine.storage.paging import Paging
from flowplane_engine.storage.records import UnknownRecord
from flowplane_engine.storage.replay import Replay
from flowplane_engine.storage.salvage import count_keys_since
from flowplane_engine.storage.snapshots import SnapshotDamaged, read_snapshot
from flowplane_engine.storage.usage import count_started, write_inherited
from flowplane_engine.storage.versions import (
    AWAITS_CELLS,
    FREEZE_FILE,
    PEER_ERASURES,
    RESTORED_ERASURES,
    RESTORED_HISTORY,
    RESTORED_OFFSETS,
    RESTORED_SETTINGS,
    Origin,
)
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.files import rename_durably, write_durably, write_privately

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from flowplane_engine.node.settings import Settings
    from flowplane_engine.storage.versions import DataVersions

logger = logging.getLogger(__name__)


_FAILURES: Final = {
    Reason.NO_STORE: (Problem.STORE_UNAVAILABLE, "no store is given (--backup-endpoint)"),
    Reason.STORE_UNREACHABLE: (Problem.STORE_UNAVAILABLE, "the store does not respond"),
    Reason.STORE_BUSY: (Problem.STORE_UNAVAILABLE, "the store throttles requests, or times them out"),
    Reason.STORE_REFUSED: (Problem.STORE_UNAVAILABLE, "the store refuses the keys, or has no such bucket"),
    Reason.NODE_FAILED: (Problem.STORE_UNAVAILABLE, "the process that fetched it failed"),
    Reason.BACKUP_MISSING: (Problem.BACKUP_UNUSABLE, "the store has no such backup"),
    Reason.TIME_NOT_ARCHIVED: (Problem.BACKUP_UNUSABLE, "the archived log does not cover that time"),
    Reason.BACKUP_DAMAGED: (Problem.BACKUP_UNUSABLE, "it is damaged"),
    Reason.NEWER_FORMAT: (Problem.BACKUP_UNUSABLE, "a later release wrote it"),
    Reason.OTHER_PARTITIONS: (
        Problem.BACKUP_UNUSABLE,
        "it began with another number of partitions (--message-partitions)",
    ),
    Reason.OTHER_CELLS: (
        Problem.BACKUP_UNUSABLE,
        "it has more cells, or other partitions in its cells (--cells, --partitions)",
    ),
    Reason.ERASURES_LOCKED: (
        Problem.BACKUP_UNUSABLE,
        "no sealing key opens its erasures, so erased data would come back",
    ),
    Reason.NOT_FROZEN: (Problem.BACKUP_UNUSABLE, "--prefetch needs one that is sealed for this --data-epoch"),
    Reason.FOLDER_NOT_EMPTY: (Problem.INVALID_SETTING, "a move needs an empty folder"),
    Reason.DISK_FULL: (Problem.DISK_FULL, "there is not enough disk space"),
}


class _Backup(NamedTuple):
    """This cell's part of a backup. It has no replays if the cell was added later."""

    manifest: Manifest
    replays: dict[int, Replay]
    pagings: dict[int, Paging]
    entries: list[Entry]
    erasures: bytes | None = None

    def is_frozen_for(self, number: int) -> bool:
        return all(replay.engine.state.freeze.sealed_for == number for replay in self.replays.values())

    def keeps_connector_jobs(self, data: Path) -> bool:
        """Return whether the connectors must be off by default after the restore."""
        is_earlier = Origin(release=self.manifest.release).is_before("1.7.0")
        return is_earlier or self.manifest.keeps_connector_jobs or self._is_switch_unknown(data)

    def keeps_agent_jobs(self, data: Path) -> bool:
        """Return whether the agents must be off by default after the restore."""
        is_earlier = Origin(release=self.manifest.release).is_before("1.10.0")
        return is_earlier or self.manifest.keeps_agent_jobs or self._is_switch_unknown(data)

    def _is_switch_unknown(self, data: Path) -> bool:
        """Entries that cannot be decrypted may have switched it off, unless the folder keeps its own settings."""
        return not has_settings(data) and any(entry.content is None for entry in self.entries)

    @property
    def is_used(self) -> bool:
        chain = self.manifest.archive
        if chain and chain.has_view_data:
            return True
        return any(replay.engine.state.processes for replay in self.replays.values())


def is_available_locally(versions: DataVersions, settings: Settings, requested: Origin) -> bool:
    """Return whether the node can start on this data without the backup store."""
    copies_from_peers = not settings.layout.has_log_server and not versions.is_past(requested)
    return copies_from_peers or versions.has(requested) or _is_fetched(versions, requested)


def _is_fetched(versions: DataVersions, requested: Origin) -> bool:
    return versions.fetched.exists() and Origin.read(versions.fetched).is_same_data(requested)


async def fetch(
    versions: DataVersions, settings: Settings, requested: Origin, on_prefetched: Callable[[], None] | None = None
) -> None:
    """Download the backup that the requested timeline starts from, unless the data is available locally.

    With `on_prefetched`, download the backup of `--prefetch` first, and then wait for the requested one.

    Raises:
        TransferFailed, OSError: no partial download is left on the disk.
    """
    if is_available_locally(versions, settings, requested):
        return
    if versions.is_past(requested):
        raise TransferFailed(Reason.DATA_NOT_KEPT)
    versions.delete(versions.fetched)
    folder = versions.make_scratch_folder()
    try:
        # With less free space, a running view would delete the history that a rollback needs.
        if (settings.data / FOLDER).exists():
            for_view = 2 * SPARE_BYTES_FOR_EVENTS
        else:
            for_view = 0
        source = Source.parse(requested.backup)
        spare_bytes = settings.disk_reserve_bytes + for_view
        if on_prefetched and settings.prefetch is not None:
            await _download(Download(Source(source.prefix, settings.prefetch), spare_bytes), settings, folder)
            on_prefetched()
        await _download(Download(source, spare_bytes, continues=on_prefetched is not None), settings, folder)
        requested.write(folder)
        rename_durably(folder, versions.fetched)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


async def _download(download: Download, settings: Settings, folder: Path) -> None:
    if settings.store is None:
        raise TransferFailed(Reason.NO_STORE)
    await Transfer(download, settings.store, str(folder), settings.layout.cell).run()
    _check_shape(Manifest.read(folder), settings)
    decrypt_erasures(folder, settings, download.source.prefix)


def _check_shape(manifest: Manifest, settings: Settings) -> None:
    if not manifest.fits_cells(settings.layout):
        raise TransferFailed(Reason.OTHER_CELLS)
    if not manifest.fits(settings.layout):
        raise TransferFailed(Reason.OTHER_PARTITIONS)


async def restore(
    versions: DataVersions, settings: Settings, requested: Origin, on_prefetched: Callable[[], None] | None = None
) -> None:
    """Restore the requested backup, keeping the current data as a previous version. The node must not be running.

    With `on_prefetched` it is a move, which continues the backup of a frozen cluster.

    Design: docs/design/backups.md#freezing-the-source

    Raises:
        CannotRun, OSError: the current data is unchanged.
    """
    layout = settings.layout
    is_move = on_prefetched is not None
    # Such a node may join long after the backup has been deleted.
    joins = layout.is_cluster and (not layout.has_log_server or settings.requires_data)
    is_copied = joins and not _is_fetched(versions, requested)
    folder = DataFolder(versions.make_scratch_folder(), layout)
    if is_copied:
        backup = None
    else:
        backup = await _load(versions, settings, requested, folder, on_prefetched)
    # In a cluster the position is never 0, where a node without a snapshot would take its empty state for this one.
    replays = backup.replays if backup else {}
    lowest = int(layout.is_cluster)
    states = {
        partition: SavedState(max(replay.position, lowest), replay.engine) for partition, replay in replays.items()
    }
    folder.check_format()
    folder.record_partitions(max((state.engine.state.partitions for state in states.values()), default=0))
    folder.open()
    if backup is not None:
        write_inherited(
            folder.path, requested.timeline, count_started(replay.engine.state for replay in replays.values())
        )
        is_copy = settings.store is None or settings.store.prefix != Source.parse(requested.backup).prefix
        if is_copy or backup.keeps_connector_jobs(settings.data):
            write_durably(settings.data / OFF_BY_DEFAULT, b"")
        if backup.keeps_agent_jobs(settings.data):
            write_durably(settings.data / AGENTS_OFF_BY_DEFAULT, b"")
        # A restore in place keeps today's settings, because their passwords and offsets belong to the outside world.
        if backup.entries and not has_settings(settings.data):
            entries = [it for it in backup.entries if is_move or not (it.content and it.name.startswith(f"{NOTES}/"))]
            write_privately(folder.path / RESTORED_SETTINGS, msgspec.json.encode(Restored(entries, is_copy, is_move)))
        if not is_move:
            _leave_offsets(backup, requested.timeline, settings.data, folder.path)
        if is_move and replays:
            write_privately(folder.path / FREEZE_FILE, msgspec.json.encode(replays[min(replays)].engine.state.freeze))
        if backup.erasures:
            write_privately(folder.path / RESTORED_ERASURES, backup.erasures)
        erasures = decode_erasures(backup.erasures or b"")
        read_starts = partial(read_backup_starts, versions.fetched)
        for replay in () if is_move else replays.values():
            mark_erased_trees(replay.engine.state, erasures, settings, requested, read_starts)
        if settings.has_view and (backup.is_used or (settings.data / FOLDER).exists()):
            _leave_history(backup, versions.fetched, folder.path / RESTORED_HISTORY, states, is_move=is_move)
            if backup.entries and not is_move:
                notes = read_notes(versions.fetched, backup.manifest.until, settings.sealing_keys.cipher)
                write_privately(folder.path / RESTORED_HISTORY / RESTORED_NOTES, msgspec.json.encode(notes))
    folder.raise_format(max((state.engine.state.format for state in states.values()), default=1))
    for partition, state in states.items():
        folder.snapshots_of(partition).save(state.position, state.engine.list_tables)
    try:
        # A cluster's nodes create its logs together, once they run.
        if not layout.is_cluster:
            await create_logs(folder, states)
    except LogUnavailable as error:
        raise CannotRun(
            Problem.LOG_SERVER_FAILED, f"The log for the restored data cannot be created: {error}."
        ) from error
    if backup is not None:
        for partition, paging in backup.pagings.items():
            paging.close_at(folder.snapshots_of(partition).positions[0], 0)
    if layout.cell_size and not versions.is_empty:
        write_durably(folder.path / AWAITS_CELLS, b"")
    requested.write(folder.path)
    versions.switch_to(folder.path)
    versions.delete(versions.fetched)
    logger.info("backup_restored backup=%s epoch=%d partitions=%d", requested.backup, requested.timeline, len(states))


def _leave_offsets(backup: _Backup, timeline: int, data: Path, target: Path) -> None:
    """The view offers to read the records after these offsets again."""
    prefix = f"{OFFSETS}/"
    positions = {
        it.name.removeprefix(prefix): it.content for it in backup.entries if it.content and it.name.startswith(prefix)
    }
    if positions or any(data.glob(f"{Section.SOURCES}*.json")):
        offsets = RestoredOffsets(timeline, backup.manifest.until or backup.manifest.taken_at, positions)
        write_privately(target / RESTORED_OFFSETS, msgspec.json.encode(offsets))


def _leave_history(
    backup: _Backup, fetched: Path, target: Path, states: dict[int, SavedState], *, is_move: bool
) -> None:
    """Link the backup's files into a folder from which the view restores its history while the node already serves."""
    target.mkdir(mode=0o700)
    for name in backup.manifest.file_names:
        if (fetched / name).exists():
            (target / name).hardlink_to(fetched / name)
    chain = backup.manifest.archive
    plan = ReplayPlan({}, backup.manifest.until, is_move, lacks_checkpoint=bool(chain and chain.lacks_checkpoint))
    plan.taken_at = backup.manifest.taken_at
    plan.expects_history = not Origin(release=backup.manifest.release).is_before("1.7.0")
    for partition in states:
        content = backup.manifest.partitions[partition]
        snapshot, log = file_names(partition)
        ends = (backup.replays[partition].position, states[partition].position)
        logs = [name_earlier_log(partition), log]
        plan.partitions[partition] = PartitionPlan(snapshot, content.snapshot_position, logs, *ends)
    (target / REPLAY_PLAN).write_bytes(msgspec.json.encode(plan))


async def restore_erasures(versions: DataVersions, settings: Settings) -> list[Erasure]:
    """Give older data the erasures of the store and the other cells. Raises `CannotRun` or `OSError`."""
    try:
        fetched = await fetch_own_erasures(versions, settings)
    except TransferFailed as error:
        problem, reason = _FAILURES[error.reason]
        raise CannotRun(problem, f"The cluster needs its erasures from the backup store, but {reason}.") from None
    if erasures := add_peer_erasures(fetched, settings, versions.current):
        write_privately(settings.data / RESTORED_ERASURES, msgspec.json.encode(erasures))
    (settings.data / PEER_ERASURES).unlink(missing_ok=True)
    return erasures


async def _load(
    versions: DataVersions,
    settings: Settings,
    requested: Origin,
    target: DataFolder,
    on_prefetched: Callable[[], None] | None,
) -> _Backup:
    try:
        await fetch(versions, settings, requested, on_prefetched)
        erasures = decrypt_erasures(versions.fetched, settings, Source.parse(requested.backup).prefix)
        backup = _read(versions.fetched, settings, target)._replace(erasures=erasures)
        is_frozen = backup.is_frozen_for(requested.timeline)
        if settings.prefetch is not None and backup.replays and is_frozen != bool(on_prefetched):
            if on_prefetched:
                raise TransferFailed(Reason.NOT_FROZEN)
            raise TransferFailed(Reason.FOLDER_NOT_EMPTY)
    except TransferFailed as error:
        versions.delete(versions.fetched)
        problem, reason = _FAILURES[error.reason]
        if on_prefetched:
            name = f"{requested.backup} (with --prefetch {settings.prefetch})"
        else:
            name = requested.backup
        raise CannotRun(problem, f"The backup {name} cannot be restored: {reason}. No data was changed.") from None
    if on_prefetched is None:
        _begin_timeline(backup)
    return backup


def _begin_timeline(backup: _Backup) -> None:
    # Clients still hold keys issued after the backup. Skip past them so that a worker cannot complete the wrong job,
    # even if the same backup is restored twice. Nodes may skip different amounts: they follow the first key issued.
    skipped_keys = count_keys_since(backup.manifest.until or backup.manifest.taken_at)
    for replay in backup.replays.values():
        replay.engine.state.last_key += skipped_keys
        replay.engine.state.freeze = NO_FREEZE


def _read(folder: Path, settings: Settings, target: DataFolder) -> _Backup:
    replays = {}
    pagings = {}
    batches = {}
    try:
        whole = Manifest.read(folder)
        _check_shape(whole, settings)
        manifest = whole.find_part(settings.layout.cell)
        if manifest is None:
            # The cell starts empty, and the first partition adds it again.
            return _Backup(msgspec.structs.replace(whole, archive=None), {}, {}, [])
        limits = _find_limits(folder, whole)
        layout = target.layout.with_at_least(len(manifest.partitions))
        for partition, content in manifest.partitions.items():
            is_added = partition > layout.message_partitions and not content.snapshot_position
            if is_added:
                snapshot = None
            else:
                snapshot = read_snapshot(folder / file_names(partition)[0], content.snapshot_position)
            pagings[partition] = Paging(target.snapshots_of(partition), partition, layout, settings.memory_limit_bytes)
            replays[partition] = pagings[partition].start_from(snapshot)
            batches[partition] = select_batches(folder, manifest, partition, limits[partition])
        replay_together(replays, batches)
    except SnapshotDamaged, LogDamaged, UnknownRecord, LookupError, ValueError, FileNotFoundError:
        raise TransferFailed(Reason.BACKUP_DAMAGED) from None
    if not whole.cells:
        _settle_growth(replays, pagings)
    return _Backup(manifest, replays, pagings, read_entries(folder, manifest.until, settings.sealing_keys.cipher))


def _find_limits(folder: Path, whole: Manifest) -> dict[int, int]:
    """Return how far each log may be replayed, as far as other cells are concerned."""
    if not whole.cells:
        return whole.ends
    # Import lazily to save memory in clusters of one cell.
    from flowplane_engine.node.backup.cells.request_index import find_cut  # noqa: PLC0415

    return find_cut(folder, whole)


def _settle_growth(replays: dict[int, Replay], pagings: dict[int, Paging]) -> None:
    """Only the chain of a single cell continues while partitions are added."""
    first = replays[FIRST_PARTITION].engine.state
    # Nodes ran these partitions already, but the cluster had not added them yet.
    for partition in list(replays)[first.partitions :]:
        del replays[partition]
        pagings.pop(partition).close()
    newest = replays[first.partitions].engine.state
    if newest.partitions < newest.partition:
        newest.last_key = make_addition(first, newest.partition).last_key
