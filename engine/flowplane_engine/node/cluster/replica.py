"""A partition on a node of a cluster: it follows the log, and leads when the node is told to take over."""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.paging.page_rows import PagesFailed
from flowplane_engine.node.cluster.heartbeats import TICK_SECONDS, ReplicaReport
from flowplane_engine.node.cluster.log_watch import LogWatch
from flowplane_engine.node.cluster.lost_records import KeptState
from flowplane_engine.node.partitions.failed_commands import MemoryInvalid
from flowplane_engine.node.partitions.replica import Replica, loading
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.errors import AnotherWriter, LogUnavailable, RecordsLost
from flowplane_engine.storage.log.replicated import ReplicatedLog
from flowplane_engine.support.file_errors import find_lack

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from flowplane_engine.node.cluster.connection import ClusterConnection
    from flowplane_engine.node.partitions.capacity import Capacity
    from flowplane_engine.storage.folder import DataFolder
    from flowplane_engine.storage.replay import Replay
    from flowplane_engine.support.clock import EngineClock
    from flowplane_engine.support.exit_codes import Problem

logger = logging.getLogger(__name__)

_RETRY_SECONDS: Final = 0.25
_REPLAY_SECONDS: Final = 0.05
_RELOAD_SECONDS: Final = 2.0
# Beyond this, announced records are dropped and read from the log later.
_MAX_ANNOUNCED_BYTES: Final = 16 * 1024 * 1024


class _Behind(Exception):
    """The log no longer has the records that follow this replica's state."""


class ClusterReplica(Replica):
    """Follows or leads one partition.

    Attributes:
        term: the position of the record with which this node took over; 0 unless it leads.
        is_current: since it was last loaded, the state has reached the log's end.
        is_loaded: the state is a snapshot's or later, so `log.last_position` is where a new log would begin.
        may_lead: false while the node's `data_check` has not passed.
        lack: the resource or permission without which the state cannot be loaded.
        report_change: tells the other nodes at once that this node has taken over or given up.
        fetch_snapshot: copies a peer's snapshot, and returns whether that has worked.
    """

    log: ReplicatedLog
    report_change: Callable[[], None]
    fetch_snapshot: Callable[[Replica], Awaitable[bool]]

    def __init__(
        self, partition: int, connection: ClusterConnection, folder: DataFolder, clock: EngineClock, capacity: Capacity
    ) -> None:
        log = ReplicatedLog(connection, partition, folder.last_records[partition], folder.layout.replicas)
        super().__init__(log, folder, clock, capacity)
        self.watch = LogWatch(log)
        self.kept = KeptState(folder.kept_states_of(partition), self.snapshots, log)
        self.term = 0
        self.may_lead = True
        self.is_current = False
        self.is_loaded = False
        self.lack: Problem | None = None
        self._connection = connection
        self._announced: deque[bytes] = deque()
        self._announced_bytes = 0
        self._wake = asyncio.Event()
        self._highest_position = 0
        self._should_lead = False
        self._is_stopping = False
        self._snapshot_positions = (0, 0)

    def describe(self) -> ReplicaReport:
        """Return this replica's part of a heartbeat."""
        can_lead = self.may_lead and self.is_current and not self.watch.doubts
        archived = self.snapshotting.archived_position
        return ReplicaReport(
            self.log.known_position, can_lead, self.term, *self._snapshot_positions, self.kept.position, archived
        )

    def count_snapshots(self) -> None:
        """Read the snapshots' positions for the heartbeats."""
        self._snapshot_positions = self.snapshotting.position, self.snapshotting.unneeded_position

    def cover(self, position: int) -> None:
        """Take snapshots until this node does not need the log up to a position."""
        is_useful = position and self.log.last_position >= max(position, self.snapshotting.position + 1)
        if is_useful and self.snapshots.covered_position < position:
            self.state.wants_snapshot = True
            self.request_snapshot_check()

    def direct(self, highest_position: int, *, should_lead: bool) -> None:
        """Tell this replica how far other nodes have got, and whether it should take over."""
        self._highest_position = highest_position
        self._should_lead = should_lead
        if not self.may_lead:
            self.step_down()
        if self._is_lagging and not self.log.is_appending:
            # Another node may have led in between without this node hearing of it. An idle leader would never notice
            # that, and would miss its timers.
            self.step_down()
        if should_lead or not self.is_current or self.watch.doubts or self._is_lagging:
            self._wake.set()

    def step_down(self) -> None:
        """Write the open batch, and follow from then on."""
        if self.term:
            self.partition.stop()

    def stop(self) -> None:
        """Step down, and let `run` return."""
        self._is_stopping = True
        self.step_down()
        self._wake.set()

    def request_snapshot_check(self) -> None:
        """See `Replica`."""
        super().request_snapshot_check()
        self._wake.set()

    # Lifecycle --------------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Follow and lead until `stop`.

        Raises:
            LogDamaged, UnknownRecord: a record cannot be applied.
        """
        while not self._is_stopping:
            try:
                try:
                    await self._follow_and_lead()
                finally:
                    self.is_current = False
                    await self.snapshotting.cancel()
            except MemoryInvalid:
                pass
            except OSError as error:
                lack = find_lack(error)
                if lack is None and not isinstance(error, PagesFailed):
                    raise
                if lack is not None and lack is not self.lack:
                    logger.error("node_blocked problem=%s reason=%s", lack.code, error)
                self.lack = lack
                await asyncio.sleep(_RELOAD_SECONDS)
            except _Behind:
                while not self._is_stopping and not await self.fetch_snapshot(self):
                    await asyncio.sleep(_RETRY_SECONDS)
            except (AnotherWriter, LogUnavailable) as error:
                logger.warning("leadership_lost partition=%d reason=%s", self.id, error)
                await self._check_log_before_reload()
            except RecordsLost as error:
                await self._keep_state(str(error))

    async def _follow_and_lead(self) -> None:
        replay = await self._load()
        while await self._follow(replay):
            logger.info("leading partition=%d term=%d", self.id, self.log.last_position)
            self.term = self.log.last_position
            self.report_change()
            try:
                await self.lead()
            finally:
                self.term = 0
                self.report_change()
            logger.info("stepped_down partition=%d position=%d", self.id, self.log.last_position)
            replay.skip_to(self.log.last_position)
        # The snapshot blocks this node, so first let it tell the others that it has given up.
        await asyncio.sleep(TICK_SECONDS)
        if replay.is_between_batches:
            await self.snapshotting.take_last(replay.engine)

    async def _load(self) -> Replay:
        self.is_loaded = False
        self.forget()
        with loading():
            replay = self.paging.start_replay()
            self.log.continue_after(replay.position)
            self.adopt(replay)
            self.is_loaded = True
            self.count_snapshots()
            await self._catch_up(replay)
        self.lack = None
        return replay

    # Following --------------------------------------------------------------------------------------------------------

    @property
    def _is_lagging(self) -> bool:
        return self.log.last_position < max(self._highest_position, self.log.end or 0)

    async def _follow(self, replay: Replay) -> bool:
        """Apply records as they are committed. Return true once this node has taken over, or false if it stops."""
        self._should_lead = False
        self._announced.clear()
        self._announced_bytes = 0
        async with self._connection.subscription(self.log.committed_subject, self._receive):
            while not self._is_stopping:
                self._wake.clear()
                announced = self._announced
                self._announced = deque()
                self._announced_bytes = 0
                await self._apply(replay, announced)
                if self._is_lagging:
                    await self._catch_up(replay)
                if self.watch.has_lost_records:
                    raise RecordsLost(f"the log ends at record {self.log.end or 0}")
                has_reached_end = self.log.end is not None and self.log.last_position >= self.log.end
                if has_reached_end and self.log.last_position >= self.log.known_position and not self.watch.doubts:
                    self.is_current = True
                if self._should_lead and self.is_current and not self._is_lagging and await self._claim(replay):
                    break
                await self._wake.wait()
        return not self._is_stopping

    def _receive(self, message: bytes, _: str) -> None:
        if self._announced_bytes < _MAX_ANNOUNCED_BYTES:
            self._announced.append(message)
            self._announced_bytes += len(message)
        self._wake.set()

    async def _catch_up(self, replay: Replay) -> None:
        """Read records until the server that is asked has no more. The next heartbeat shows whether that was all."""
        with suppress(LogUnavailable):
            while not self._is_stopping and await self._apply(replay, await self.log.read_next()) and self._is_lagging:
                pass
        if self.log.last_position + 1 < self.log.first_position:
            raise _Behind

    async def _apply(self, replay: Replay, messages: Iterable[bytes]) -> bool:
        """Apply those messages that continue the log, and return whether there were any.

        A record's size says little of its work, and this node may lead other partitions, so it pauses by the clock.
        """
        remaining = deque(messages)
        has_applied = self._apply_some(replay, remaining)
        while remaining:
            await asyncio.sleep(0)
            has_applied |= self._apply_some(replay, remaining)
        return has_applied

    def _apply_some(self, replay: Replay, messages: deque[bytes]) -> bool:
        deadline = time.monotonic() + _REPLAY_SECONDS
        before = self.log.last_position
        with replay.catching_up():
            while messages and time.monotonic() < deadline:
                if (record := self.log.accept(messages.popleft())) is not None:
                    replay.apply(record)
                    self._note_writer(replay.last_writer)
                    self.snapshotting.record_written(len(record))
        self._folder.raise_format(self.state.format)
        if replay.is_between_batches:
            self._take_snapshot_if_due(replay.position)
        if self.log.last_position == before:
            return False
        self._announce(*self._count_requests())
        return True

    async def _claim(self, replay: Replay) -> bool:
        """Append an empty batch. From then on, the log refuses the previous leader's appends."""
        self._should_lead = False
        try:
            await self.log.append_once(*self._writer.split(self.state.now, []))
        except AnotherWriter, RequestFailed:
            # If it was written after all, this node reads it like any other record.
            return False
        self._note_writer(self._writer.id)
        replay.skip_to(self.log.last_position)
        self._announce(*self._count_requests())
        return True

    # A log that has lost records --------------------------------------------------------------------------------------

    async def _check_log_before_reload(self) -> None:
        """Keep a deposed leader's memory until the log is known to have all of its acknowledged records."""
        while not self._is_stopping:
            with suppress(LogUnavailable):
                if await self.log.has_last_record():
                    return
                if (self.log.end or 0) >= self.log.known_position:
                    await self._keep_state("this node's last append was replaced")
                    return
            if self.watch.has_lost_records:
                await self._keep_state("this node's last append is missing")
                return
            await asyncio.sleep(_RETRY_SECONDS)

    async def _keep_state(self, reason: str) -> None:
        logger.error("log_lost_records partition=%d had=%d reason=%s", self.id, self.log.known_position, reason)
        self.kept.keep(self.partition.engine)
        self.report_change()
        await self.kept.wait_until_resolved(lambda: self._is_stopping)
        self.watch.doubts = 0
