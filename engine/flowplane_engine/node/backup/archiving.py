"""Writes restore points at regular times, so that the cluster can be restored to any time between them.

Their times are the system clock's. The engine's clock may stay ahead for a while, and a restore point from the future
would later hide the right ones.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import deque
from contextlib import suppress
from time import monotonic
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.node.backup.contents import Reason
from flowplane_engine.node.backup.outcome import run_transfer
from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.errors import LogUnavailable
from flowplane_engine.support.clock import read_wall_ms

if TYPE_CHECKING:
    from flowplane_engine.node.backup.cell_archive import CellArchive
    from flowplane_engine.node.backup.writer import BackupWriter

logger = logging.getLogger(__name__)

# In the store, only a restore point tells an idle cluster from a lost one. Each costs a subprocess.
IDLE_INTERVALS: Final = 15
# Commands from just before a restore point's time get this long to reach the log.
_SETTLE_SECONDS: Final = 0.5
# The control plane kills a node 30 s after it has asked it to stop.
STOP_SECONDS: Final = 20.0
_READY_POLL_SECONDS: Final = 0.1
_POLL_SECONDS: Final = 0.5
_CELLS_SECONDS: Final = 2.0
# A restore point begins this share of the interval early, plus twice the time of the slowest recent one.
_EARLY_SHARE: Final = 0.15
_RECENT_POINTS: Final = 5
# Damage is reported for this long, so that the control plane can read the report after an outage of its own.
_DAMAGE_REPORTED_MS: Final = 24 * 3_600_000


class Archiver:
    """Archives the logs of all partitions while this node leads the first one.

    In each further cell, the leader of its lowest partition only counts, and reports when a cell is missing.

    Attributes:
        has_everything: set while the node dozes with nothing left to archive, so that its log server can stay off.
    """

    def __init__(self, archive: CellArchive, writer: BackupWriter, interval_seconds: int) -> None:
        """Hold the logs until they are archived. With an interval of 0, do nothing."""
        self.has_everything = False
        self._cell = archive
        self._node = archive.node
        self._coordinator = writer.coordinator
        self._writer = writer
        self._interval_ms = interval_seconds * 1000
        self._failure: Reason | None = None
        self._archived_until = -math.inf
        self._counted_positions: list[int] = []
        self._running: asyncio.Task[None] | None = None
        self._counting: asyncio.Task[None] | None = None
        self._durations_ms = deque([0.0], maxlen=_RECENT_POINTS)
        self._growth = self._coordinator.growth if self._coordinator else None
        if self._coordinator:
            self._coordinator.find_own_ends = self._find_own_ends
        for replica in self._node.replicas.values():
            replica.snapshotting.waits_for_archive = bool(interval_seconds)

    def describe(self) -> dict[str, Any]:
        """Return the archive's part of the node's status."""
        unarchived = 0
        if self._interval_ms:
            for replica in self._cell.list_replicas():
                unarchived += max(replica.log.last_position - replica.snapshotting.archived_position, 0)
        failure = ""
        if self._is_responsible and self._failure:
            failure = self._failure
        return {
            "unarchived_records": unarchived,
            "archive_failure": failure,
            "damaged_backups": [
                (number, found_at)
                for number, found_at in self._cell.damaged_backups.items()
                if read_wall_ms() - found_at < _DAMAGE_REPORTED_MS
            ],
        }

    @property
    def is_writing(self) -> bool:
        """Whether a backup or a restore point is being written."""
        return self._cell.writing.locked()

    async def check_everything(self) -> bool:
        """Return whether nothing waits to be archived."""
        return not self._interval_ms or await self._find_own_ends() is not None

    async def find_archived_ends(self) -> list[int] | None:
        """Return each partition's last position if all that was acknowledged so far is archived, and else None."""
        if self._coordinator:
            return await self._coordinator.find_archived_ends()
        return await self._find_own_ends()

    async def _find_own_ends(self) -> list[int] | None:
        if not self._interval_ms or not self._node.is_ready:
            return None
        try:
            ends = await self._node.find_each_end()
            changed_at = await self._cell.find_unwritten_change()
        except LogUnavailable, RequestFailed:
            return None
        # An older change of the settings or events is in another node's restore point.
        if changed_at is not None and (self._is_responsible or read_wall_ms() - changed_at < 2 * self._interval_ms):
            return None
        archived = self._cell.list_archived_positions()
        if archived.items() <= ends.items():
            return list(archived.values())
        return None

    def start(self) -> None:
        """Archive from the moment that the node serves."""
        if self._interval_ms:
            self._running = asyncio.create_task(self._run())
            self._counting = asyncio.create_task(self._keep_counting())

    async def stop(self, *, is_for_sleep: bool = False) -> None:
        """Archive the rest, because the data may never be opened again.

        Every node does so: when a whole cluster stops, the slowest node no longer has a log to read.
        """
        if self._running is None:
            return
        tasks = [task for task in (self._running, self._counting) if task is not None]
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        if is_for_sleep and self.has_everything:
            # A client may be waiting already.
            return
        deadline = monotonic() + STOP_SECONDS
        if self._node.is_ready and not self._node.is_held and self._cell.list_replicas():
            now = read_wall_ms()
            self._cell.count(now)
            await run_transfer("archive", self._writer.write_point(now, is_urgent=True), STOP_SECONDS)
            if self._coordinator:
                await self._coordinator.parts.wait_until_closed(deadline - monotonic())

    @property
    def _is_responsible(self) -> bool:
        return self._node.first_replica.partition.is_leading and not self._node.is_held

    async def _run(self) -> None:
        while not self._node.has_current_state or self._node.find_leader(self._node.first_replica.id) is None:
            await asyncio.sleep(_READY_POLL_SECONDS)
        while True:
            # A new leader does not know how old the last restore point is, and a move's target has none.
            while not self._is_responsible:
                await self._node.idling.pause(_POLL_SECONDS)
            await self._wait_for_cells()
            time = read_wall_ms()
            if self._node.layout.cell == FIRST_CELL:
                await self._archive(time)
            await self._pause_after(time)

    async def _wait_for_cells(self) -> None:
        """Wait until every cell can take part. It counts as a failure once a restore point is overdue."""
        overdue_at = monotonic() + self._interval_ms / 1000
        while self._coordinator and not self._coordinator.has_all_cells():
            if monotonic() >= overdue_at and self._failure is not Reason.CELL_UNAVAILABLE:
                self._failure = Reason.CELL_UNAVAILABLE
                logger.error("archive_failed reason=%s", self._failure)
            await asyncio.sleep(_POLL_SECONDS)
        if self._node.layout.cell != FIRST_CELL:
            self._failure = None

    async def _pause_after(self, time: int) -> None:
        pause_ms = find_pause_ms(self._interval_ms, max(self._durations_ms))
        while self._is_responsible:
            left_ms = time + pause_ms - read_wall_ms()
            if not 0 < left_ms <= pause_ms:
                return
            await asyncio.sleep(min(left_ms / 1000, self._find_check_seconds()))
            if (self._growth and self._growth.is_due) or (self._coordinator and not self._coordinator.has_all_cells()):
                return

    def _find_check_seconds(self) -> float:
        if self._growth and self._growth.is_under_way:
            return _READY_POLL_SECONDS
        return _CELLS_SECONDS if self._coordinator else math.inf

    async def _keep_counting(self) -> None:
        """Count the running work at each multiple of the interval, even while an upload takes several intervals."""
        while True:
            time = await self._wait_for_interval()
            if self._is_responsible and self._node.has_current_state:
                self._count(time)

    async def _wait_for_interval(self) -> int:
        """Return the next multiple of the interval once it has come, or the time if the clock has jumped back."""
        due = (read_wall_ms() // self._interval_ms + 1) * self._interval_ms
        while 0 < (left := due - read_wall_ms()) <= self._interval_ms:
            await asyncio.sleep(left / 1000)
        return min(due, read_wall_ms())

    def _list_positions(self) -> list[int]:
        return [replica.log.last_position for replica in self._node.replicas.values()]

    def _count(self, time: int) -> None:
        positions = self._list_positions()
        if positions != self._counted_positions:
            self._counted_positions = positions
            self._cell.count(time)

    async def _archive(self, time: int) -> None:
        began = monotonic()
        partitions = self._node.growth.recorded
        self._count(time)
        positions = self._list_positions()
        is_recent = 0 <= time - self._archived_until < IDLE_INTERVALS * self._interval_ms
        is_due = self._failure or self.describe()["unarchived_records"] or not is_recent
        is_due = is_due or bool(self._growth and self._growth.is_needed)
        if not is_due and not self.has_everything:
            with suppress(RequestFailed):
                is_due = await self._cell.find_unwritten_change() is not None
        if self._coordinator:
            is_due = is_due or await self._coordinator.find_archived_ends() is None
        if is_due:
            await asyncio.sleep(_SETTLE_SECONDS)
        if is_due and not self._node.is_held:
            self._failure = await run_transfer("archive", self._writer.write_point(time))
            if self._failure is None:
                # A recovery leaves out the records after a point's time, so they need a later point.
                self._archived_until = time if positions == self._list_positions() else -math.inf
                self._durations_ms.append(1000 * (monotonic() - began))
            if self._growth:
                self._growth.note_attempt(partitions, monotonic() - began, is_written=self._failure is None)


def find_pause_ms(interval_ms: int, duration_ms: float) -> int:
    """Return the time between two restore points, so that one is stored before the last is an interval old."""
    # A slow store gets at most twice the requests. More would not help: each is as old as its upload took.
    return int(max((1 - _EARLY_SHARE) * interval_ms - 2 * duration_ms, interval_ms / 2))
