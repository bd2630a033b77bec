"""The steps of one attempt to write a backup or restore point, and how a node does them for its own cell."""

from __future__ import annotations

import zlib
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, NamedTuple, Protocol

from msgspec import structs

from flowplane_engine import __version__
from flowplane_engine.node.backup.cell_archive import CellInterrupted
from flowplane_engine.node.backup.contents import (
    ONE_CELL_FORMAT,
    Chain,
    Manifest,
    PartitionContent,
    Reason,
    TransferFailed,
    file_names,
)
from flowplane_engine.node.backup.entries import write_changes
from flowplane_engine.node.backup.view_data import export_log
from flowplane_engine.node.partitions.entries import Changes
from flowplane_engine.protocol.connectors import AGENTS_OFF_BY_DEFAULT, OFF_BY_DEFAULT
from flowplane_engine.storage.disk import FULL_BYTES
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.errors import LogDamaged

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.node.backup.cell_archive import CellArchive
    from flowplane_engine.storage.log.stream import Log


class LogEnds(NamedTuple):
    """The positions of the logs that cover every command acknowledged before `time`."""

    time: int
    positions: dict[int, int]


class ChainCheck(NamedTuple):
    """What a cell says about a chain that its logs continue.

    Attributes:
        must_end: it may contain erased data, or is of another release.
        lacks_history: the view's files have been replaced since it began, or may have what it began without.
        has_space: the node's disk could take the checkpoint of a new chain.
    """

    must_end: bool
    lacks_history: bool
    has_space: bool


class BackupAttempt(Protocol):
    """The steps for all cells of a cluster. Each raises `TransferFailed`, `OSError` or one of `EXPORT_ERRORS`."""

    async def find_newest(self, *, is_urgent: bool) -> Manifest | None:
        """Return the manifest that the next one could follow."""

    async def check_chain(self, previous: Manifest) -> ChainCheck | None:
        """Return None if the logs cannot continue a manifest's chain."""

    async def read_changes(self, previous: Manifest) -> None:
        """Read the view's entries before `find_ends`, so that no source's offsets are ahead of its messages."""

    async def take_snapshots(self, *, is_urgent: bool) -> None:
        """Prepare a new chain with snapshots, the view's checkpoint and all its entries."""

    async def find_ends(self, time: int, *, at_one_moment: bool) -> LogEnds:
        """Return the ends of the logs, for a time that has passed."""

    async def continue_chain(self, previous: Manifest, ends: LogEnds, number: int | None) -> Manifest:
        """Store the records since a manifest, and return the next one. Raises `LogDamaged` if some are gone."""

    async def export_first_segment(self, name: str, ends: LogEnds) -> None:
        """Add the records since the snapshots to the new chain."""

    async def upload_first_segment(self, number: int | None) -> Manifest:
        """Store the new chain, and return its manifest."""

    async def upload_erasures(self) -> None:
        """Store the erasures, now that the store has a chain."""


class OwnAttempt:
    """A `BackupAttempt` for this node's cell. Its files last until the stack closes."""

    _first: Manifest
    _first_folder: Path

    def __init__(self, archive: CellArchive, stack: ExitStack, *, is_backup: bool) -> None:
        self._archive = archive
        self._node = archive.node
        self._view = archive.view
        self._replicas = archive.list_replicas()
        self._stack = stack
        self._is_backup = is_backup
        self._changes = Changes("", 0, [])

    async def find_newest(self, *, is_urgent: bool) -> Manifest | None:
        """See `BackupAttempt`."""
        if self._is_backup:
            if not self._view.views.find_generation():
                await self._view.views.wait_until_whole()
            # A backup that is taken because the last one is damaged must not build on it. A frozen cluster skips that
            # check: its clients are waiting, and the move's target verifies the backup anyway.
            return await self._archive.find_newest(reads_content=not self._node.freeze.sealed_for)
        # In a cluster, another node may have begun a new chain because this one is damaged.
        if (is_urgent or not self._node.layout.is_cluster) and (known := self._archive.find_own_newest()):
            return known
        return await self._archive.find_newest(reads_content=False)

    async def check_chain(self, previous: Manifest) -> ChainCheck | None:
        """See `BackupAttempt`."""
        # The records are copied, and then packed.
        log_bytes = sum(replica.log.size for replica in self._replicas)
        if self._node.capacity.disk.free_bytes < 1.5 * log_bytes + FULL_BYTES:
            return None
        chain = previous.archive
        if chain is None or previous.cells or not await self._has_last_records(previous, chain):
            return None
        has_space = self._view.views.has_space_for_checkpoint()
        has_erased_data = self._archive.erasures.ends(chain, counts_unfinished=self._is_backup and has_space)
        # A frozen cluster's clients are waiting, and the target of its move has this chain already.
        may_close_gap = chain.has_gap and self._is_backup and has_space and not self._node.freeze.sealed_for
        return ChainCheck(
            # A manifest names one release, which must be able to read the whole chain.
            must_end=has_erased_data or previous.release != __version__,
            lacks_history=may_close_gap or self._view.views.find_generation() not in (0, chain.generation),
            has_space=has_space,
        )

    async def _has_last_records(self, previous: Manifest, chain: Chain) -> bool:
        """Return whether each log still has the chain's last record. Every record is unique to its history."""
        ends = await self._node.find_each_end()
        checksums = dict(enumerate(chain.checksums, previous.first_partition))
        for replica in self._replicas:
            position = previous.ends.get(replica.id, 0)
            checksum = checksums.get(replica.id, 0)
            if (
                position > ends[replica.id]
                or checksum is None
                or checksum != await _read_checksum(replica.log, position)
            ):
                return False
        return True

    async def read_changes(self, previous: Manifest) -> None:
        """See `BackupAttempt`."""
        try:
            self._changes = await self._view.read_changes(previous.archive)
        except RequestFailed:
            if self._is_backup:
                raise
            # Archiving the log must not wait for the entries. The next restore point has them.
            self._changes = Changes("", 0, [])

    async def take_snapshots(self, *, is_urgent: bool) -> None:
        """See `BackupAttempt`."""
        if not is_urgent:
            await self._view.views.wait_until_whole()
        clean_at = self._archive.erasures.find_clean_at()
        # The checkpoint's disk space is given back only after its folder is gone.
        borrowed = self._stack.enter_context(ExitStack())
        folder = self._stack.enter_context(self._archive.scratch_folder())
        # New snapshots come from memory, so no damage of older files gets into a backup.
        positions = await self._node.take_snapshots()
        starts = {replica.id: positions[replica.id] for replica in self._replicas}
        for replica in self._replicas:
            replica.snapshots.link(starts[replica.id], folder / file_names(replica.id)[0])
        snapshot_size = sum(file.stat().st_size for file in folder.iterdir())
        if self._node.capacity.disk.free_bytes < snapshot_size + FULL_BYTES:
            raise TransferFailed(Reason.DISK_FULL)
        chain = Chain("", 0, snapshot_size, [], clean_at=clean_at)
        await self._view.begin(chain, starts, folder, borrowed, is_backup=self._is_backup)
        contents = {partition: PartitionContent(position, position) for partition, position in starts.items()}
        self._first = Manifest.begin(chain, contents)
        self._first_folder = folder
        await self.read_changes(self._first)

    async def find_ends(self, time: int, *, at_one_moment: bool) -> LogEnds:
        """See `BackupAttempt`."""
        node = self._node
        await node.confirm_ends()
        if at_one_moment:
            self._archive.count(time)
            positions = await node.find_ends()
        else:
            positions = await node.find_each_end()
        if node.layout.cell_size:
            # If a second cell has been added meanwhile, these logs cannot be restored without it.
            await node.first_replica.log.wait_for_acknowledged()
            if max(node.first_replica.state.partitions, node.growth.recorded) > node.layout.cell_size:
                raise CellInterrupted
        return LogEnds(time, positions)

    async def continue_chain(self, previous: Manifest, ends: LogEnds, number: int | None) -> Manifest:
        """See `BackupAttempt`."""
        with self._archive.scratch_folder() as folder:
            return await self._upload(await self._export(previous, ends, folder), folder, number)

    async def export_first_segment(self, name: str, ends: LogEnds) -> None:
        """See `BackupAttempt`."""
        chain = self._first.archive
        assert chain is not None
        chain.chain = name
        chain.since = ends.time
        chain.first_ends = [ends.positions[replica.id] for replica in self._replicas]
        self._first = await self._export(self._first, ends, self._first_folder)

    async def upload_first_segment(self, number: int | None) -> Manifest:
        """See `BackupAttempt`."""
        return await self._upload(self._first, self._first_folder, number)

    async def upload_erasures(self) -> None:
        """See `BackupAttempt`."""
        await self._archive.erasures.upload_for_first_chain()

    async def _export(self, previous: Manifest, ends: LogEnds, folder: Path) -> Manifest:
        """Write the records between a manifest and these ends into a folder, and return the manifest for them."""
        assert previous.archive is not None
        # While a cluster grows, this node may run more partitions than the chain has, or lack some that are empty.
        contents = previous.partitions
        checksums = dict(enumerate(previous.archive.checksums, previous.first_partition))
        for replica in self._replicas:
            content = contents.get(replica.id, PartitionContent(0, 0))
            end = max(content.position, ends.positions[replica.id])
            position = await self._export_log(previous.archive, replica.log, content.position, end, folder)
            contents[replica.id] = PartitionContent(content.snapshot_position, position)
            checksums[replica.id] = await _read_checksum(replica.log, position)
        chain = structs.replace(previous.archive, checksums=list(checksums.values()))
        write_changes(self._changes, chain, folder)
        await self._view.export_events(chain, folder)
        manifest = Manifest.begin(chain, contents)
        message_partitions = self._node.layout.message_partitions
        if len(contents) > message_partitions:
            manifest.format = ONE_CELL_FORMAT
            manifest.message_partitions = message_partitions
        manifest.taken_at = ends.time
        manifest.keeps_connector_jobs = (self._archive.settings.data / OFF_BY_DEFAULT).exists()
        manifest.keeps_agent_jobs = (self._archive.settings.data / AGENTS_OFF_BY_DEFAULT).exists()
        since = max(previous.taken_at, previous.archive.since)
        new_counts = [counts for counts in self._archive.counts if since <= counts.at <= ends.time]
        manifest.counts = previous.counts[-1:] + new_counts
        return manifest

    async def _export_log(self, chain: Chain, log: Log, after: int, through: int, folder: Path) -> int:
        """Write a partition's records for a chain's next segment, and return the position of the last one."""
        await export_log(log, after, through, folder / file_names(log.partition)[1])
        return through

    async def _upload(self, manifest: Manifest, folder: Path, number: int | None) -> Manifest:
        stored = await self._archive.publish(manifest, folder, number)
        self._archive.record_archived(stored)
        return stored


async def _read_checksum(log: Log, position: int) -> int | None:
    """Return the checksum of a record: 0 for the position before the first one, and None if it was deleted."""
    if log.first_position > max(position, 1):
        return None
    with suppress(LogDamaged):
        async for record in log.read(max(position - 1, 0), position):
            return zlib.crc32(record)
        return 0
    return None
