"""A node leads its partition, and replays the log whenever its in-memory state may differ from it."""

from __future__ import annotations

import asyncio
import errno
import gc
import logging
import secrets
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.engine import Engine
from flowplane_engine.log import frames
from flowplane_engine.log.errors import AnotherWriter, LogDamaged, LogUnavailable
from flowplane_engine.node.capacity import Capacity, Shortage, return_free_memory
from flowplane_engine.node.clock import EngineClock
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.partition import MemoryInvalid, Partition
from flowplane_engine.node.problems import CannotRun, Problem
from flowplane_engine.node.records import RecordWriter, UnknownRecord
from flowplane_engine.node.replay import Replay
from flowplane_engine.node.snapshots import SnapshotFolder
from flowplane_engine.node.snapshotting import Snapshotting

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.log.stream import Log
    from flowplane_engine.node.folder import DataFolder
    from flowplane_engine.node.partition import Batch

logger = logging.getLogger(__name__)

_RETRY_SECONDS: Final = 1.0


class Node:
    """Runs the partition of this node.

    Attributes:
        problem: why no commands are accepted, or None.
    """

    def __init__(self, folder: DataFolder, log: Log, capacity: Capacity) -> None:
        """Keep the partition in a folder that this node has opened."""
        self.clock = EngineClock()
        self.partition = Partition(self.clock, capacity)
        self.capacity = capacity
        self.problem: Problem | None = None
        self._folder = folder
        self._log = log
        self._snapshots = SnapshotFolder(folder.snapshots)
        self._snapshotting = Snapshotting(self._snapshots, log, capacity.disk)
        self._writer = RecordWriter(secrets.randbits(63))
        self._is_stopping = False

    # For the control plane --------------------------------------------------------------------------------------------

    @property
    def state(self) -> str:
        """The node's state, as one word."""
        if self._is_stopping:
            return "stopping"
        if self.partition.is_leading:
            return "blocked" if self.capacity.shortage is Shortage.DISK_FULL else "serving"
        return "starting" if self.problem is None else "blocked"

    @property
    def position(self) -> int:
        """The last record of the log."""
        return self._log.last_position

    @property
    def snapshot_position(self) -> int:
        """The position of the newest snapshot."""
        return self._snapshotting.position

    @property
    def log_bytes(self) -> int:
        """The size of the log on disk."""
        return self._log.bytes

    async def take_snapshot(self) -> int:
        """Take a snapshot now, and return its position.

        Raises:
            Unavailable: commands are not accepted.
            SnapshotFailed: it was not written.
        """
        if self.state != "serving":
            raise Unavailable("The node is not accepting commands.")
        requested = self._snapshotting.request()
        # A snapshot starts with a batch, and only after the snapshot in progress has finished.
        while not requested.done():
            self.partition.request_commit()
            await asyncio.wait([requested], timeout=_RETRY_SECONDS)
        return requested.result()

    async def export(self, snapshot_file: Path, log_file: Path) -> tuple[int, int]:
        """Write a new snapshot and the records after it into two files, and return the positions at which they end.

        Raises:
            Unavailable, SnapshotFailed, LogUnavailable, LogDamaged: they are not complete.
        """
        # A new one comes from memory, so no damage of older files gets into a backup.
        position = snapshot_position = await self.take_snapshot()
        self._snapshots.link(snapshot_position, snapshot_file)
        with log_file.open("wb") as file:
            async for record in self._log.read(snapshot_position):
                position += 1
                file.write(frames.wrap(position, record))
        return snapshot_position, position

    # Lifecycle --------------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Lead the partition until `stop`.

        Raises:
            CannotRun: the data cannot be read.
        """
        try:
            failed_item = 0
            while not self._is_stopping:
                failed_item = await self._lead_once(failed_item)
        except LogDamaged as error:
            raise CannotRun(
                Problem.DATA_DAMAGED,
                f"The data in {self._folder.path} is damaged: {error}. Nothing was deleted. "
                "Restore a copy of the folder, or use --salvage to keep what can still be read.",
            ) from error
        except UnknownRecord as error:
            raise CannotRun(
                Problem.NEWER_FORMAT,
                f"The log in {self._folder.path} has records of a later release, or damaged ones: {error}.",
            ) from error
        finally:
            await self._log.close()

    async def _lead_once(self, failed_item: int) -> int:
        """Replay the log and lead until memory may differ from it. Return the failed item's key, or 0."""
        try:
            engine = await self._load()
            self.problem = None
            if self._is_stopping:
                return 0
            self._folder.mark_proven()
            await self.partition.lead(engine, self._write, failed_item)
            await self._snapshotting.take_last(engine)
        except MemoryInvalid as error:
            return error.failed_item
        except AnotherWriter:
            logger.error("log_has_another_writer")
        except (LogUnavailable, OSError) as error:
            is_full = isinstance(error, OSError) and error.errno == errno.ENOSPC
            before, self.problem = self.problem, Problem.DISK_FULL if is_full else Problem.LOG_SERVER_FAILED
            if self.problem is not before:
                logger.error("node_blocked problem=%s reason=%s", self.problem.code, error)
            await asyncio.sleep(_RETRY_SECONDS)
        finally:
            await self._snapshotting.cancel()
        return 0

    def stop(self) -> None:
        """Write the open batch and let `run` return."""
        self._is_stopping = True
        self.partition.stop()

    async def _load(self) -> Engine:
        """Return an engine rebuilt from the log."""
        # Drop the previous engine first, or the two would take twice the memory.
        self.partition.engine = Engine()
        gc.unfreeze()
        gc.collect()
        # Replay creates no garbage, and collecting would take longer than the replay itself.
        gc.disable()
        try:
            return await self._read()
        finally:
            gc.freeze()
            gc.enable()
            return_free_memory()

    async def _read(self) -> Engine:
        await self._log.open()
        replay = Replay(self._snapshots.load_newest())
        await replay.read(self._log)
        self._log.confirm_intact()
        self._snapshots.set_damaged_aside()
        self._snapshotting.restart_count(replay.read_bytes)
        self.clock.continue_from(replay.engine.state.now)
        logger.info("log_read from=%d to=%d", self.snapshot_position, replay.position)
        return replay.engine

    async def _write(self, batch: Batch) -> None:
        records = self._writer.split(batch.time, batch.events) if batch.events else []
        position, shortage = self._log.last_position + len(records), self.capacity.shortage
        if self.partition.is_leading and shortage is not Shortage.DISK_FULL:
            self._snapshotting.take_if_due(self.partition.engine, position, is_disk_low=shortage is Shortage.DISK_LOW)
        try:
            for record in records:
                await self._log.append(record)
                self._snapshotting.record_written(len(record))
        except LogDamaged:
            # Memory is the only place that still has everything. It is ahead of the log, and so is this position.
            if self.partition.is_leading:
                self._snapshots.save(position + 1, self.partition.engine.snapshot())
            raise
        self._folder.last_position = position
