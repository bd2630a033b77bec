"""Writes backups and restore points while the node keeps serving.

Both continue the newest chain in the store with the log records since. A new chain begins with snapshots, if the
cluster's logs do not continue that chain, or if restoring it would take much longer than restoring snapshots.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from contextlib import ExitStack, asynccontextmanager, suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.backup.attempt import OwnAttempt
from flowplane_engine.node.backup.cell_archive import EXPORT_ERRORS
from flowplane_engine.storage.backup_location import to_datetime
from flowplane_engine.storage.log.errors import LogDamaged
from flowplane_engine.support.clock import read_wall_ms

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from flowplane_engine.node.backup.attempt import BackupAttempt, ChainCheck
    from flowplane_engine.node.backup.cell_archive import CellArchive
    from flowplane_engine.node.backup.cells.coordinator import BackupCoordinator
    from flowplane_engine.node.backup.contents import Manifest

logger = logging.getLogger(__name__)

# A chain may have as much log as snapshots, but at least this, which takes a few seconds to replay.
MIN_CHAIN_LOG_BYTES: Final = 32 * 1024 * 1024
# Restoring a checkpoint is much faster than projecting the log, but each chain uploads one.
_CHECKPOINT_BYTES_PER_LOG_BYTE: Final = 8
MAX_CHAIN_SEGMENTS: Final = 1440
# A chain can only be deleted from its end, so this is how long data can outlive a retention.
MAX_CHAIN_MS: Final = 7 * 24 * 3_600_000

# Together these outlast an election of the log servers.
_RETRIES: Final = 8
_RETRY_SECONDS: Final = 2.0


class BackupWriter:
    """Writes one backup or restore point at a time, of the whole cluster.

    Attributes:
        coordinator: None in a cluster of one cell.
    """

    def __init__(self, archive: CellArchive) -> None:
        self.coordinator: BackupCoordinator | None = None
        self._archive = archive
        self._node = archive.node
        if self._node.layout.cell_size:
            # Import lazily to save memory in clusters of one cell.
            from flowplane_engine.node.backup.cells import coordinator  # noqa: PLC0415

            self.coordinator = coordinator.BackupCoordinator(archive)

    async def take_backup(self, number: int) -> None:
        """Back up everything that has been acknowledged so far.

        Raises:
            TransferFailed, OSError: the backup was not written.
        """
        with self._archive.explaining_errors():
            # An erasure may truncate the log during an export. In a cluster, a change of leader may interrupt it too.
            passing = EXPORT_ERRORS if self._node.layout.is_cluster or self.coordinator else (LogDamaged,)
            for _ in range(_RETRIES):
                with suppress(*passing):
                    return await self._try_backup(number)
                await asyncio.sleep(_RETRY_SECONDS)
            return await self._try_backup(number)

    async def write_point(self, time: int, *, is_urgent: bool = False) -> None:
        """Write a restore point for a time that has passed. Raises as `take_backup`."""
        with self._archive.explaining_errors():
            async with self._attempting(is_backup=False) as attempt:
                previous = await attempt.find_newest(is_urgent=is_urgent)
                # A backup that this call has waited for covers the time, and may have begun a chain after it.
                if previous is not None and time <= previous.taken_at <= read_wall_ms():
                    return
                if is_urgent and self.coordinator:
                    # The nodes that are stopping too have waited for this point, and then need none of their own.
                    time = read_wall_ms()
                await self._write(attempt, previous, None, time, is_urgent=is_urgent)

    async def _try_backup(self, number: int) -> None:
        async with self._attempting(is_backup=True) as attempt:
            await self._write(attempt, await attempt.find_newest(is_urgent=False), number)

    @asynccontextmanager
    async def _attempting(self, *, is_backup: bool) -> AsyncIterator[BackupAttempt]:
        if self.coordinator and not self._archive.is_whole_cluster:
            async with self.coordinator.attempting(is_backup=is_backup) as attempt:
                yield attempt
        else:
            async with self._archive.writing:
                with ExitStack() as stack:
                    yield OwnAttempt(self._archive, stack, is_backup=is_backup)

    async def _write(
        self,
        attempt: BackupAttempt,
        previous: Manifest | None,
        number: int | None,
        time: int | None = None,
        *,
        is_urgent: bool = False,
    ) -> None:
        if previous is not None:
            check = await attempt.check_chain(previous) if previous.fits(self._node.layout) else None
            if check is None:
                logger.warning("archive_not_continued reason=the log was truncated or replaced, or cannot be copied")
                previous = None
            elif not self._needs_new_chain(previous, check, number, time or read_wall_ms()):
                await attempt.read_changes(previous)
                ends = await attempt.find_ends(time or read_wall_ms(), at_one_moment=time is None)
                # If the log is not kept for the archive, it may be truncated meanwhile.
                with suppress(LogDamaged):
                    await attempt.continue_chain(previous, ends, number)
                    return
                previous = None
        await self._begin_chain(attempt, previous, number, is_urgent=is_urgent)

    def _needs_new_chain(self, previous: Manifest, check: ChainCheck, number: int | None, now: int) -> bool:
        """Return whether to begin a new chain. Without disk space for a checkpoint, a chain grows beyond its limits."""
        assert previous.archive is not None
        # A clock may have jumped back.
        if check.must_end or now < previous.archive.since or (check.lacks_history and number is not None):
            return True
        # The target of a move has this chain already.
        is_outgrown = _is_outgrown(previous, now) and not self._node.freeze.sealed_for
        return (check.lacks_history or is_outgrown) and check.has_space

    async def _begin_chain(
        self, attempt: BackupAttempt, previous: Manifest | None, number: int | None, *, is_urgent: bool
    ) -> None:
        await attempt.take_snapshots(is_urgent=is_urgent)
        # Only after the snapshots and checkpoints of all cells, so that none of them is later than this moment.
        ends = await attempt.find_ends(read_wall_ms(), at_one_moment=True)
        name = f"{to_datetime(ends.time):%Y%m%dT%H%M%SZ}-{secrets.token_hex(4)}"
        await attempt.export_first_segment(name, ends)
        if previous is not None and self._archive.settings.archive_interval_seconds and previous.taken_at < ends.time:
            # The previous chain covers the time until this one begins.
            with suppress(LogDamaged):
                await attempt.continue_chain(previous, ends._replace(time=ends.time - 1), None)
        await attempt.upload_first_segment(number)
        if previous is None:
            await attempt.upload_erasures()
        logger.info("chain_begun chain=%s", name)


def _is_outgrown(manifest: Manifest, now: int) -> bool:
    """The cells' sizes count together, so that one busy cell does not make the others upload snapshots all the time."""
    chains = [part.archive for part in manifest.cells or [manifest] if part.archive]
    log_bytes = sum(chain.size - chain.snapshot_size - chain.checkpoint_size for chain in chains)
    max_log_bytes = sum(
        max(chain.snapshot_size + chain.checkpoint_size // _CHECKPOINT_BYTES_PER_LOG_BYTE, MIN_CHAIN_LOG_BYTES)
        for chain in chains
    )
    is_too_long = any(now - chain.since >= MAX_CHAIN_MS or chain.segments >= MAX_CHAIN_SEGMENTS for chain in chains)
    return log_bytes >= max_log_bytes or is_too_long
