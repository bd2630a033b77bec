"""Chooses the view whose files a backup gets."""

from __future__ import annotations

import asyncio
import logging
import time
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.view_host.view_keeper import TICK_SECONDS, ViewKeeper
from flowplane_engine.protocol.history import Checkpoint

if TYPE_CHECKING:
    from contextlib import ExitStack
    from pathlib import Path

    from flowplane_engine.node.partitions.node import Node

logger = logging.getLogger(__name__)

# A view that does not start must not prevent backups.
_BACKUP_PATIENCE_SECONDS: Final = 60.0
_RESTORE_PATIENCE_SECONDS: Final = 600.0


class BackupSource:
    """Any node can write a backup, with its own view's files or another's."""

    def __init__(self, node: Node, keeper: ViewKeeper) -> None:
        self._node = node
        self._look_around = keeper.look_around
        self._checkpoints = keeper.checkpoints

    async def wait_until_whole(self) -> None:
        """See `backup.view_data.Views`."""
        started_at = time.monotonic()
        while self._node.view_report:
            election = self._look_around()
            if election.has_earlier_view:
                return
            views = election.views.values()
            if any(view.is_active and view.is_replicated for view in views):
                return
            is_restoring = any(view.generation and view.is_restoring for view in views)
            max_seconds = _RESTORE_PATIENCE_SECONDS if is_restoring else _BACKUP_PATIENCE_SECONDS
            if time.monotonic() - started_at > max_seconds:
                logger.error("backup_may_lack_view_data reason=view_not_started")
                return
            await asyncio.sleep(TICK_SECONDS)

    def find_generation(self) -> int:
        """See `backup.view_data.Views`."""
        election = self._look_around()
        has_source = self._node.view_report and election.choose_source(self._node.layout.node_id) is not None
        if has_source:
            return election.generation
        return 0

    def has_space_for_checkpoint(self) -> bool:
        """See `backup.view_data.Views`."""
        return self._checkpoints.fits_into(self._node.capacity.disk.free_bytes)

    async def take_checkpoint(self, folder: Path, stack: ExitStack) -> tuple[int, Checkpoint]:
        """See `backup.view_data.Views`."""
        source = self._look_around().choose_source(self._node.layout.node_id)
        generation = self.find_generation()
        if source is None or not generation:
            return 0, Checkpoint()
        checkpoint = await self._checkpoints.take(source, folder, stack)
        if checkpoint.damaged_files and self._look_around().has_other_current(source):
            raise Unavailable("The files are damaged. The next attempt gets another node's.")
        if checkpoint.damaged_files:
            logger.error("backup_lacks_view_data reason=file_damaged")
        return generation, checkpoint
