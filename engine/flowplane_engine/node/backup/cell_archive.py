"""What a node remembers about its cell's archive between two backups, and its way to the store."""

from __future__ import annotations

import asyncio
import logging
import shutil
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.backup.contents import (
    DAMAGED_BACKUPS,
    MANIFEST,
    MAX_COUNTS,
    Counts,
    Manifest,
    Reason,
    TransferFailed,
)
from flowplane_engine.node.backup.counts import count_running
from flowplane_engine.node.backup.transfer import Append, FindNewest, Transfer
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.partitions.snapshotting import SnapshotFailed
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.errors import LogDamaged, LogUnavailable
from flowplane_engine.support.clock import read_wall_ms

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from flowplane_engine.node.backup.erasures import ErasureCopy
    from flowplane_engine.node.backup.view_data import ViewData
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.replica import Replica
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.storage.versions import DataVersions

logger = logging.getLogger(__name__)

# A change of leader can cause each of these, so another attempt may succeed.
EXPORT_ERRORS: Final = (Unavailable, SnapshotFailed, LogDamaged, LogUnavailable, RequestFailed)


class CellInterrupted(Unavailable):
    """One of several cells cannot do its part now. If further attempts fail too, `cause` is the reason."""

    def __init__(self, cause: Reason = Reason.CELL_UNAVAILABLE) -> None:
        super().__init__(cause.value)
        self.cause = cause


class CellArchive:
    """This node's side of the archive.

    Attributes:
        damaged_backups: when the damage was found, by the backup's number.
        counts: the running work, as counted since the last manifest.
        writing: held while this node takes part in a backup or restore point.
    """

    def __init__(
        self, node: Node, versions: DataVersions, settings: Settings, view: ViewData, erasures: ErasureCopy
    ) -> None:
        self.node = node
        self.settings = settings
        self.view = view
        self.erasures = erasures
        self.on_replaced: Callable[[], None] = lambda: None
        self.damaged_backups: dict[int, int] = {}
        self.counts: list[Counts] = []
        self.writing = asyncio.Lock()
        self._versions = versions
        self._last_written: Manifest | None = None

    @property
    def is_whole_cluster(self) -> bool:
        """Whether no other cell has data, so that backups have the format of one cell."""
        return list(self.node.list_cells()) == [self.node.layout.cell]

    def list_replicas(self) -> list[Replica]:
        """Return the partitions that a backup has. With several cells, it lacks those that are not added yet."""
        replicas = self.node.replicas.values()
        return [replica for replica in replicas if self.is_whole_cluster or replica.id <= self.node.growth.recorded]

    def list_archived_positions(self) -> dict[int, int]:
        """Return the last record of each partition that this node knows to be in the store."""
        return {replica.id: replica.snapshotting.archived_position for replica in self.list_replicas()}

    def count(self, time: int) -> None:
        """Count what is running now, for the next manifest."""
        self.counts = [*self.counts[1 - MAX_COUNTS :], count_running(self.node.list_states(), time)]

    async def find_unwritten_change(self) -> int | None:
        """Return when settings or events last changed, unless this node has written that. Raises `RequestFailed`."""
        chain = self._last_written.archive if self._last_written else None
        return await self.view.find_change(chain)

    def find_own_newest(self) -> Manifest | None:
        """Return the manifest that this node has written last, unless another node has archived more since."""
        if self._last_written and self._last_written.ends == self.list_archived_positions():
            return self._last_written
        return None

    async def find_newest(self, *, reads_content: bool) -> Manifest | None:
        """Return the newest manifest in the store, unless its chain is damaged."""
        with self.scratch_folder() as folder:
            await self._transfer(FindNewest(reads_content), folder)
            if (folder / DAMAGED_BACKUPS).exists():
                logger.error("archive_not_continued reason=chain_damaged")
                numbers = map(int, (folder / DAMAGED_BACKUPS).read_text().split())
                self.damaged_backups |= dict.fromkeys(numbers, read_wall_ms())
            if (folder / MANIFEST).exists():
                return Manifest.read(folder)
            return None

    async def upload(self, manifest: Manifest, folder: Path, task: Append) -> Manifest:
        """Add a folder's files to a manifest's chain, and return the manifest with that segment."""
        manifest.write(folder)
        await self._transfer(task, folder)
        return Manifest.read(folder)

    async def publish(self, manifest: Manifest, folder: Path, number: int | None) -> Manifest:
        """Like `upload`, but also store the manifest as the backup with this number, as a restore point, or as both."""
        return await self.upload(manifest, folder, Append(number, bool(self.settings.archive_interval_seconds)))

    def record_archived(self, manifest: Manifest) -> None:
        """Note that this cell's records up to a manifest can be restored, so that its logs may be truncated."""
        self._last_written = manifest
        self.counts = [counts for counts in self.counts if counts.at > manifest.taken_at]
        self.view.record_archived(manifest.archive)
        for partition, replica in self.node.replicas.items():
            replica.snapshotting.record_archived(manifest.ends.get(partition, 0))

    def explain_export_error(self, error: Exception) -> Reason:
        """Return the reason to report for one of `EXPORT_ERRORS`."""
        if isinstance(error, CellInterrupted):
            return error.cause
        if self.node.capacity.disk.is_low:
            return Reason.DISK_FULL
        return Reason.NODE_FAILED

    @contextmanager
    def explaining_errors(self) -> Iterator[None]:
        """Convert `EXPORT_ERRORS` to `TransferFailed`."""
        try:
            yield
        except BaseException as error:
            # The next attempt asks the store first, and so fails before it has exported anything.
            self._last_written = None
            if isinstance(error, TransferFailed) and error.reason is Reason.REPLACED:
                self.on_replaced()
            if isinstance(error, EXPORT_ERRORS):
                raise TransferFailed(self.explain_export_error(error)) from error
            raise

    @contextmanager
    def scratch_folder(self) -> Iterator[Path]:
        """Lend an empty folder."""
        folder = self._versions.make_scratch_folder()
        try:
            yield folder
        finally:
            shutil.rmtree(folder, ignore_errors=True)

    async def _transfer(self, task: FindNewest | Append, folder: Path) -> None:
        settings = self.settings
        if settings.store is None:
            raise TransferFailed(Reason.NO_STORE)
        await Transfer(task, settings.store, str(folder), settings.layout.cell, settings.placement).run()
