"""Writes backups and restore points while the node keeps serving.

Both continue the newest chain in the store with the log records since. A new chain begins with snapshots, if this
node's logs do not continue that chain, or if restoring it would take much longer than restoring snapshots.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
import shutil
import zlib
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from msgspec import structs

from flowplane_engine import __version__
from flowplane_engine.node.backup.contents import (
    BACKUP_FORMAT,
    DAMAGED_BACKUPS,
    MANIFEST,
    Chain,
    Counts,
    Manifest,
    PartitionContent,
    Reason,
    TransferFailed,
    file_names,
)
from flowplane_engine.node.backup.counts import count_running
from flowplane_engine.node.backup.entries import write_changes
from flowplane_engine.node.backup.transfer import Append, FindNewest, Transfer
from flowplane_engine.node.backup.view_data import ViewData, export_log
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.partitions.entries import Changes
from flowplane_engine.node.partitions.snapshotting import SnapshotFailed
from flowplane_engine.protocol.connectors import OFF_BY_DEFAULT
from flowplane_engine.storage.backup_location import to_datetime
from flowplane_engine.storage.disk import FULL_BYTES
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.errors import LogDamaged, LogUnavailable
from flowplane_engine.support.clock import read_wall_ms

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from flowplane_engine.node.backup.erasures import ErasureCopy
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.storage.log.stream import Log
    from flowplane_engine.storage.versions import DataVersions

logger = logging.getLogger(__name__)

# A chain may have as much log as snapshots, but at least this, which takes a few seconds to replay.
MIN_CHAIN_LOG_BYTES: Final = 32 * 1024 * 1024
# Restoring a checkpoint is much faster than projecting the log, but each chain uploads one.
_CHECKPOINT_BYTES_PER_LOG_BYTE: Final = 8
MAX_CHAIN_SEGMENTS: Final = 1440
# A chain can only be deleted from its end, so this is how long data can outlive a retention.
MAX_CHAIN_MS: Final = 7 * 24 * 3_600_000
_MAX_COUNTS: Final = 1440

_EXPORT_ERRORS: Final = (Unavailable, SnapshotFailed, LogDamaged, LogUnavailable, RequestFailed)
# Together these outlast an election of the log servers.
_CLUSTER_RETRIES: Final = 8
_RETRY_SECONDS: Final = 2.0


class _Cut(NamedTuple):
    """The positions of the logs that cover every command acknowledged before `time`, and the view's entries."""

    time: int
    ends: dict[int, int]
    changes: Changes


class BackupWriter:
    """Writes one backup or restore point at a time."""

    def __init__(
        self,
        node: Node,
        versions: DataVersions,
        settings: Settings,
        view: ViewData,
        erasures: ErasureCopy,
    ) -> None:
        self.on_replaced: Callable[[], None] = lambda: None
        # When the damage was found, by the backup's number.
        self.damaged_backups: dict[int, int] = {}
        self._view = view
        self._erasures = erasures
        self._last_written: Manifest | None = None
        self._node = node
        self._versions = versions
        self._store = settings.store
        self._placement = settings.placement
        self._connectors_mark = settings.data / OFF_BY_DEFAULT
        self._writes_points = bool(settings.archive_interval_seconds)
        self._counts: list[Counts] = []
        self._writing = asyncio.Lock()

    def count(self, time: int) -> None:
        """Count what is running now, for the next manifest."""
        states = [replica.state for replica in self._node.replicas.values()]
        self._counts = [*self._counts[1 - _MAX_COUNTS :], count_running(states, time)]

    async def find_unwritten_change(self) -> int | None:
        """Return when settings or events last changed, unless this node has written that. Raises `RequestFailed`."""
        chain = self._last_written.archive if self._last_written else None
        return await self._view.find_change(chain)

    async def take_backup(self, number: int) -> None:
        """Back up everything that has been acknowledged so far.

        Raises:
            TransferFailed, OSError: the backup was not written.
        """
        async with self._writing:
            with self._explaining_errors():
                if not self._view.views.find_generation():
                    await self._view.views.wait_until_whole()
                # A backup that is taken because the last one is damaged must not build on it.
                # A frozen cluster skips that check: its clients are waiting, and the move's target verifies the backup
                # anyway.
                previous = await self._find_newest(reads_content=not self._node.freeze.sealed_for)
                # In a cluster, a change of leader may interrupt an export, and is no reason to fail.
                retries = _CLUSTER_RETRIES if self._node.layout.is_cluster else 0
                for _ in range(retries):
                    with suppress(*_EXPORT_ERRORS):
                        return await self._write(previous, number)
                    await asyncio.sleep(_RETRY_SECONDS)
                return await self._write(previous, number)

    async def write_point(self, time: int, *, is_urgent: bool = False) -> None:
        """Write a restore point for a time that has passed. Raises as `take_backup`."""
        async with self._writing:
            with self._explaining_errors():
                # In a cluster, another node may have begun a new chain because this one is damaged.
                if is_urgent or not self._node.layout.is_cluster:
                    known = self._find_own_newest()
                else:
                    known = None
                previous = known or await self._find_newest(reads_content=False)
                # A backup that this call has waited for covers the time, and may have begun a chain after it.
                if previous is None or not time <= previous.taken_at <= read_wall_ms():
                    await self._write(previous, None, time, is_urgent=is_urgent)

    @contextmanager
    def _explaining_errors(self) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            # The next attempt asks the store first, and so fails before it has exported anything.
            self._last_written = None
            if isinstance(error, TransferFailed) and error.reason is Reason.REPLACED:
                self.on_replaced()
            if isinstance(error, _EXPORT_ERRORS):
                if self._node.capacity.disk.is_low:
                    reason = Reason.DISK_FULL
                else:
                    reason = Reason.NODE_FAILED
                raise TransferFailed(reason) from error
            raise

    def _find_own_newest(self) -> Manifest | None:
        """Return the manifest that this node has written last, unless another node has archived more since."""
        archived = {replica.id: replica.snapshotting.archived_position for replica in self._node.replicas.values()}
        if self._last_written and self._last_written.ends == archived:
            return self._last_written
        return None

    async def _find_newest(self, *, reads_content: bool) -> Manifest | None:
        with self._scratch_folder() as folder:
            await self._transfer(FindNewest(reads_content), folder)
            if (folder / DAMAGED_BACKUPS).exists():
                logger.error("archive_not_continued reason=chain_damaged")
                numbers = map(int, (folder / DAMAGED_BACKUPS).read_text().split())
                self.damaged_backups |= dict.fromkeys(numbers, read_wall_ms())
            if (folder / MANIFEST).exists():
                return Manifest.read(folder)
            return None

    async def _write(
        self, previous: Manifest | None, number: int | None, time: int | None = None, *, is_urgent: bool = False
    ) -> None:
        node = self._node
        views = self._view.views
        # The records are copied, and then packed.
        log_bytes = sum(replica.log.size for replica in node.replicas.values())
        if node.capacity.disk.free_bytes < 1.5 * log_bytes + FULL_BYTES:
            previous = None
        if previous is not None and not await self._can_continue(previous):
            logger.warning("archive_not_continued reason=the log was truncated or replaced since")
            previous = None
        if previous is not None and not self._needs_new_chain(previous, number, time or read_wall_ms()):
            changes = await self._read_changes(previous.archive, number)
            if time is None:
                cut = await self._cut_now(changes)
            else:
                cut = _Cut(time, await node.find_each_end(), changes)
            # If the log is not kept for the archive, it may be truncated meanwhile.
            with suppress(LogDamaged):
                return await self._continue_chain(previous, cut, number)
            previous = None
        if not is_urgent:
            await views.wait_until_whole()
        return await self._begin_chain(previous, number)

    def _needs_new_chain(self, previous: Manifest, number: int | None, now: int) -> bool:
        """Return whether to begin a new chain. Without disk space for a checkpoint, a chain grows beyond its limits."""
        views = self._view.views
        counts_unfinished = number is not None and views.has_space_for_checkpoint()
        if self._erasures.ends(previous.archive, counts_unfinished=counts_unfinished):
            return True
        assert previous.archive is not None
        lacks_history = views.find_generation() not in (0, previous.archive.generation)
        # A manifest names one release, which must be able to read the whole chain. A clock may have jumped back.
        if previous.release != __version__ or now < previous.archive.since or (lacks_history and number is not None):
            return True
        # The target of a move has this chain already.
        is_outgrown = _is_outgrown(previous.archive, now) and not self._node.freeze.sealed_for
        return (lacks_history or is_outgrown) and views.has_space_for_checkpoint()

    async def _read_changes(self, chain: Chain | None, number: int | None) -> Changes:
        """Call this before the logs are cut, so that no source's offsets are ahead of its messages."""
        try:
            return await self._view.read_changes(chain)
        except RequestFailed:
            # Archiving the log must not wait for the entries. The next restore point has them.
            if number is None:
                return Changes("", 0, [])
            raise

    async def _cut_now(self, changes: Changes) -> _Cut:
        time = read_wall_ms()
        self.count(time)
        return _Cut(time, await self._node.find_ends(), changes)

    async def _can_continue(self, previous: Manifest) -> bool:
        """Return whether each log still has the chain's last record. Every record is unique to its history."""
        replicas = self._node.replicas
        ends = await self._node.find_each_end()
        if previous.archive is None or not previous.fits(self._node.layout):
            return False
        checksums = dict(enumerate(previous.archive.checksums, 1))
        for partition, replica in replicas.items():
            position = previous.ends.get(partition, 0)
            checksum = checksums.get(partition, 0)
            if (
                position > ends[partition]
                or checksum is None
                or checksum != await _read_checksum(replica.log, position)
            ):
                return False
        return True

    async def _begin_chain(self, previous: Manifest | None, number: int | None) -> None:
        clean_at = self._erasures.find_clean_at()
        with ExitStack() as stack, self._scratch_folder() as folder:
            # New snapshots come from memory, so no damage of older files gets into a backup.
            starts = await self._node.take_snapshots()
            for partition, position in starts.items():
                self._node.replicas[partition].snapshots.link(position, folder / file_names(partition)[0])
            snapshot_size = sum(file.stat().st_size for file in folder.iterdir())
            if self._node.capacity.disk.free_bytes < snapshot_size + FULL_BYTES:
                raise TransferFailed(Reason.DISK_FULL)
            chain = Chain("", 0, snapshot_size, [], clean_at=clean_at)
            await self._view.begin(chain, starts, folder, stack, is_backup=number is not None)
            # Only after the snapshots and the checkpoint, so that none of them is later than this moment.
            cut = await self._cut_now(await self._read_changes(None, number))
            name = f"{to_datetime(cut.time):%Y%m%dT%H%M%SZ}-{secrets.token_hex(4)}"
            chain.chain = name
            chain.since = cut.time
            chain.first_ends = list(cut.ends.values())
            contents = [PartitionContent(position, position) for position in starts.values()]
            manifest = await self._export(Manifest.begin(chain, contents), cut, folder)
            if previous is not None and self._writes_points and previous.taken_at < cut.time:
                # The previous chain covers the time until this one begins.
                with suppress(LogDamaged):
                    await self._continue_chain(previous, cut._replace(time=cut.time - 1), None)
            await self._upload(manifest, folder, number)
            if previous is None:
                await self._erasures.upload_for_first_chain()
            logger.info("chain_begun chain=%s", name)

    async def _continue_chain(self, previous: Manifest, cut: _Cut, number: int | None) -> None:
        with self._scratch_folder() as folder:
            await self._upload(await self._export(previous, cut, folder), folder, number)

    async def _export(self, previous: Manifest, cut: _Cut, folder: Path) -> Manifest:
        """Write the records between a manifest and a cut into a folder, and return the manifest for that cut."""
        assert previous.archive is not None
        # While a cluster grows, this node may run more partitions than the chain has, or lack some that are empty.
        contents = previous.partitions
        checksums = dict(enumerate(previous.archive.checksums, 1))
        for partition, replica in self._node.replicas.items():
            content = contents.get(partition, PartitionContent(0, 0))
            log = replica.log
            position = max(content.position, cut.ends[partition])
            await export_log(log, content.position, position, folder / file_names(partition)[1])
            contents[partition] = PartitionContent(content.snapshot_position, position)
            checksums[partition] = await _read_checksum(log, position)
        chain = structs.replace(previous.archive, checksums=list(checksums.values()))
        write_changes(cut.changes, chain, folder)
        await self._view.export_events(chain, folder)
        manifest = Manifest.begin(chain, list(contents.values()))
        message_partitions = self._node.layout.message_partitions
        if len(contents) > message_partitions:
            manifest.format = BACKUP_FORMAT
            manifest.message_partitions = message_partitions
        manifest.taken_at = cut.time
        manifest.keeps_connector_jobs = self._connectors_mark.exists()
        since = max(previous.taken_at, previous.archive.since)
        new_counts = [counts for counts in self._counts if since <= counts.at <= cut.time]
        manifest.counts = previous.counts[-1:] + new_counts
        return manifest

    async def _upload(self, manifest: Manifest, folder: Path, number: int | None) -> None:
        manifest.write(folder)
        await self._transfer(Append(number, self._writes_points), folder)
        self._last_written = Manifest.read(folder)
        self._counts = [counts for counts in self._counts if counts.at > manifest.taken_at]
        self._view.record_archived(manifest.archive)
        for partition, replica in self._node.replicas.items():
            replica.snapshotting.record_archived(manifest.ends[partition])

    async def _transfer(self, task: FindNewest | Append, folder: Path) -> None:
        if self._store is None:
            raise TransferFailed(Reason.NO_STORE)
        await Transfer(task, self._store, str(folder), self._placement).run()

    @contextmanager
    def _scratch_folder(self) -> Iterator[Path]:
        folder = self._versions.make_scratch_folder()
        try:
            yield folder
        finally:
            shutil.rmtree(folder, ignore_errors=True)


def _is_outgrown(chain: Chain, now: int) -> bool:
    max_log_bytes = max(
        chain.snapshot_size + chain.checkpoint_size // _CHECKPOINT_BYTES_PER_LOG_BYTE, MIN_CHAIN_LOG_BYTES
    )
    has_too_much_log = chain.size - chain.snapshot_size - chain.checkpoint_size >= max_log_bytes
    return has_too_much_log or now - chain.since >= MAX_CHAIN_MS or chain.segments >= MAX_CHAIN_SEGMENTS


async def _read_checksum(log: Log, position: int) -> int | None:
    """Return the checksum of a record: 0 for the position before the first one, and None if it was deleted."""
    if log.first_position > max(position, 1):
        return None
    with suppress(LogDamaged):
        async for record in log.read(max(position - 1, 0), position):
            return zlib.crc32(record)
        return 0
    return None
