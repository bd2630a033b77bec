"""Reads the logs from the log server into the file, as far as the node says that they go."""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import suppress
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.events import Event, VariablesCopied
from flowplane_engine.core.tables.cluster_variables import ClusterVariables
from flowplane_engine.protocol.losses import LossCause
from flowplane_engine.storage.log import frames
from flowplane_engine.storage.log.client import LogClient, RequestFailed, make_tls_context
from flowplane_engine.storage.log.ends import EndWatch
from flowplane_engine.storage.log.server import USER
from flowplane_engine.storage.log.stream import READ_RECORDS, stream_name
from flowplane_engine.storage.records import RecordReader
from flowplane_engine.storage.snapshots import SnapshotDamaged, list_snapshots, read_snapshot
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.support.times import SECOND
from flowplane_engine.view.history.losses import LossCounter
from flowplane_engine.view.history.lost_records import undo_lost_records
from flowplane_engine.view.history.projection import OtherLog, Projection
from flowplane_engine.view.history.tables.database import HistoryDamaged, clear_tables

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Awaitable, Callable, Iterator

    from flowplane_engine.protocol.messages import LogRange, Progress
    from flowplane_engine.storage.log.client import LogAccess
    from flowplane_engine.view.history.tasks_and_decisions import TasksAndDecisions

logger = logging.getLogger(__name__)

# The log server appends nothing while it reads.
_READ_BYTES: Final = 128 * 1024
# A larger transaction costs less for each row, but the view answers nothing while it stores.
_STORED_BYTES: Final = 512 * 1024
_STORING_SECONDS: Final = 0.15
_MIN_STORED_BYTES: Final = 8 * 1024
# From this load on, the view lets the log grow for a while, unless a client waits.
_BUSY_EVENTS_PER_SECOND: Final = 400
_BUSY_ROUND_SECONDS: Final = 0.5
# With less spare space, the view pauses, and leaves the rest to the engine. It resumes at twice as much.
MIN_SPARE_BYTES: Final = 16 * 1024 * 1024
# A standby without history copies another view in seconds, while reading a long log under load takes minutes.
_MAX_REPLAYED_RECORDS: Final = 1000
_CURRENT_MS: Final = 10 * SECOND
_ADVANCING_SECONDS: Final = 8.0
# A transaction also ends after this much of values that the log only names.
_MAX_COPIED_BYTES: Final = 8 * 1024 * 1024
# What an event raises if it does not fit the tables.
_MISFITS: Final = (LookupError, TypeError, AssertionError)


class ViewState(StrEnum):
    """Whether the view shows the present."""

    CURRENT = "current"
    BEHIND = "behind"
    REBUILDING = "rebuilding"
    NO_SPACE = "no_space"


class Follower:
    """Keeps the file up to date.

    Attributes:
        progress: the node's latest report.
        as_of: the file has everything up to this time of the engine; 0 until it has caught up for the first time.
        steady_as_of: the same on this machine's monotonic clock.
        rebuilt_at: when a person last asked this process for a rebuild.
        needs_copy: it lacks records that the logs no longer have.
        others: each follows a further log as far as a report says, and returns whether it has got there.
        before_rebuild: each has a last look at the rows that a person's rebuild deletes.
    """

    def __init__(self, database: sqlite3.Connection, progress: Progress, *, was_damaged: bool = False) -> None:
        """With `was_damaged`, an empty file has replaced a damaged one."""
        self.progress = progress
        self.cluster_variables = ClusterVariables()
        self.as_of = 0
        self.steady_as_of = 0.0
        self.rebuilt_at = 0
        self.needs_copy = self._is_rebuild_wanted = False
        self.others: list[Callable[[Progress], Awaitable[bool]]] = []
        self.before_rebuild: list[Callable[[], None]] = []
        self._is_other_log = False
        self._stored_at = 0.0
        self._connecting = asyncio.Lock()
        self._reported_at = time.monotonic()
        self._database = database
        self._has_news = asyncio.Event()
        self._has_read = asyncio.Event()
        self._is_awaited = asyncio.Event()
        self._read_events = self._reports = self._reached_reports = 0
        self._client: LogClient | None = None
        self._access: LogAccess | None = None
        self._ends = EndWatch()
        self._transaction_bytes = _READ_BYTES
        self._should_clear = False
        self._is_paused = False
        # Why empty tables lack the log's beginning. None if that is no loss, as after a rebuild that a person wanted.
        self._cause_if_empty = LossCause.DAMAGE if was_damaged else None
        # For each partition with a record that does not fit the tables: the position of the first snapshot that helps.
        self._skips_to: dict[int, int] = {}
        self._load()

    @property
    def state(self) -> ViewState:
        """Whether the view shows the present."""
        if self._is_paused:
            return ViewState.NO_SPACE
        if not self.as_of or self._should_clear or min(self.positions.values()) < 0:
            return ViewState.REBUILDING
        if self.progress.now - self.as_of < _CURRENT_MS:
            return ViewState.CURRENT
        return ViewState.BEHIND

    @property
    def is_complete(self) -> bool:
        """Whether the file has all instances, as they were at `as_of`."""
        return self.state in (ViewState.CURRENT, ViewState.BEHIND)

    @property
    def is_advancing(self) -> bool:
        """Whether it has stored records lately, so that waiting for it will end."""
        return self.is_complete and time.monotonic() - self._stored_at < _ADVANCING_SECONDS

    @property
    def positions(self) -> dict[int, int]:
        """The last record of each partition that is stored."""
        return {partition: projection.position for partition, projection in self._projections.items()}

    @property
    def connection(self) -> object:
        """A value that changes whenever the log server may have restarted, even at the same address."""
        return self.progress.access, self._client, self._client is not None and self._client.is_connected

    @property
    def needs_snapshot(self) -> bool:
        """Whether it waits for a snapshot that the node has not taken yet."""
        return any(
            max(list_snapshots(Path(self.progress.logs[partition].snapshots)), default=0) < position
            for partition, position in self._skips_to.items()
        )

    def follow(self, progress: Progress) -> None:
        """Read up to the positions in this report."""
        self.progress = progress
        if progress.cluster_variables is not None and progress.cluster_variables != self.cluster_variables.rows:
            self.cluster_variables = ClusterVariables(progress.cluster_variables)
        self._reported_at = time.monotonic()
        self._reports += 1
        if self._client is not None:
            self._client.adapt_pings(is_idle=progress.is_idle)
        self._has_news.set()

    def estimate_now(self) -> int:
        """Return the engine's time. An idle node reports it only every few seconds."""
        return self.progress.now + int((time.monotonic() - self._reported_at) * SECOND)

    async def wait_for(self, now: int) -> None:
        """Return when the file has everything up to this time."""
        await self._wait_until(lambda: self.as_of >= now)

    async def catch_up(self) -> None:
        """Return when the file has all records of the latest report. Its time cannot tell that within a millisecond."""
        reports = self._reports
        await self._wait_until(lambda: self._reached_reports >= reports and self.is_complete)

    async def _wait_until(self, is_reached: Callable[[], bool]) -> None:
        while not is_reached():
            self._is_awaited.set()
            self._has_read.clear()
            await self._has_read.wait()

    def may_skip(self) -> bool:
        """Return whether to go on without records that are gone. Another view's files are better."""
        self.needs_copy = not self.progress.is_active or (
            self.progress.has_current_standby and not self._is_rebuild_wanted
        )
        return not self.needs_copy

    def rebuild(self) -> None:
        """Forget the history, and read what the log and its snapshots still have."""
        self.rebuilt_at = self.progress.now
        self._is_rebuild_wanted = True
        self._cause_if_empty = None
        self._begin_again()

    def list_skipped_by_rebuild(self) -> list[int]:
        """Return each partition's last record that a rebuild cannot read, because it begins at a snapshot."""
        skipped = []
        for _, log in sorted(self.progress.logs.items()):
            if log.first <= 1:
                skipped.append(0)
                continue
            usable = (it for it in list_snapshots(Path(log.snapshots)) if it >= log.first - 1)
            skipped.append(min(usable, default=log.last))
        return skipped

    def _begin_again(self) -> None:
        self._should_clear = True
        self.as_of = 0
        self._has_news.set()

    async def run(self) -> None:
        """Follow the logs until this is cancelled."""
        began_at = time.monotonic()
        while True:
            await self._has_news.wait()
            self._has_news.clear()
            self._is_awaited.clear()
            before = began_at
            began_at = time.monotonic()
            self._read_events = 0
            progress = self.progress
            if self._should_clear:
                self._clear()
            if self._check_space() and progress.is_current:
                await self._try_to_reach(progress)
            else:
                self._verified.clear()
            if self._read_events > _BUSY_EVENTS_PER_SECOND * max(began_at - before, _BUSY_ROUND_SECONDS / 2):
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._is_awaited.wait(), began_at + _BUSY_ROUND_SECONDS - time.monotonic())

    async def _try_to_reach(self, progress: Progress) -> None:
        # A standby may have become active since it has asked.
        self.needs_copy &= not progress.is_active
        reports = self._reports
        reported_at = self._reported_at
        try:
            reached = [await self._read(partition, log) for partition, log in progress.logs.items()]
            reached += [await follow(progress) for follow in self.others]
        except RequestFailed:
            pass
        except OtherLog:
            logger.warning("view_rebuilt reason=other_log")
            self._is_other_log = True
            self._count_losses(LossCause.DAMAGE).add_records(0, sum(self.positions.values()))
            self._cause_if_empty = None
            self._begin_again()
        else:
            if all(reached) and not self._should_clear:
                self.as_of = progress.now
                self._is_rebuild_wanted = False
                self._reached_reports = reports
                self.steady_as_of = reported_at
                self._has_read.set()

    def _load(self) -> None:
        self._projections = {partition: self._open(partition) for partition in self.progress.logs}
        self._verified: set[int] = set()

    def _open(self, partition: int) -> Projection:
        return Projection(self._database, partition, min(self.progress.logs))

    def _clear(self) -> None:
        if not self._is_other_log:
            for look in self.before_rebuild:
                look()
        clear_tables(self._database, keeps_sums=not self._is_other_log)
        self._is_other_log = False
        self._should_clear = False
        self.as_of = 0
        self._skips_to.clear()
        self._load()

    def _check_space(self) -> bool:
        """Pause or resume, and return whether there is space. The tables stay: they may be the only copy."""
        has_space = self.progress.spare_bytes >= (2 if self._is_paused else 1) * MIN_SPARE_BYTES
        if not has_space and not self._is_paused:
            logger.warning("view_paused reason=no_space")
            if not self._is_rebuild_wanted:
                self._cause_if_empty = self._cause_if_empty or LossCause.LOG_TRUNCATED
        self._is_paused = not has_space
        return has_space

    def _count_losses(self, cause: LossCause) -> LossCounter:
        return LossCounter(self._database, cause, self.progress.now)

    # One partition ----------------------------------------------------------------------------------------------------

    async def _read(self, partition: int, log: LogRange) -> bool:
        """Store the records up to the log's end, and return whether that has worked."""
        try:
            return await self._read_in_order(partition, log)
        except _MISFITS as error:
            logger.error("view_skips_records partition=%d reason=%s", partition, describe_failure(error))
            if partition in self._skips_to and self._cause_if_empty is LossCause.DAMAGE:
                # A new file has not helped, and must not replace the one that was set aside.
                raise
            if partition in self._skips_to:
                # Not even a snapshot fits the tables, so the view exits and sets its file aside.
                raise HistoryDamaged from error
            # The record would fail again. A gap up to the next snapshot costs less than a rebuild.
            self._skips_to[partition] = log.last
            self._load()
            return False

    async def _read_in_order(self, partition: int, log: LogRange) -> bool:
        projection = self._projections[partition]
        if not await self._verify(partition, log):
            return False
        if not projection.position and log.last > _MAX_REPLAYED_RECORDS and not self.progress.is_active:
            self.needs_copy = True
            return False
        if projection.position < log.first - 1 or partition in self._skips_to:
            if not (self.may_skip() and await self._skip_records(partition, log)):
                return False
            projection = self._projections[partition]
        if not await self._store_records(projection, partition, log.last):
            return False
        # These are behind only after an upgrade.
        tasks = projection.tasks
        last = projection.position
        if tasks.position < log.first - 1 and not await self._restore_tasks(tasks, log, last):
            return False
        return await self._store_records(tasks, partition, last)

    async def _store_records(self, projection: Projection | TasksAndDecisions, partition: int, last: int) -> bool:
        reader = RecordReader()
        position = projection.position
        while position < last:
            batches = []
            copied_bytes = 0
            start = position
            stored = None
            messages = await self._fetch_many(partition, position, last)
            began_at = time.thread_time()
            for message in messages:
                if (found := frames.unwrap(message)) is None or found[0] != position + 1:
                    break
                position += 1
                if (batch := reader.read(found[1])) is not None:
                    batches.append(batch)
                    self._read_events += len(batch.events)
                    copied_bytes += _measure_copies(batch.events)
                    stored = position, frames.checksum_of(message)
                    if copied_bytes > _MAX_COPIED_BYTES:
                        break
            if stored is not None:
                projection.store_batches(batches, *stored)
                self._stored_at = time.monotonic()
                self._adapt_transactions(sum(map(len, messages)), time.thread_time() - began_at)
            # A replica lags, or the log was truncated since the report. The next one tells.
            if position == start or self._should_clear or self.progress.spare_bytes < MIN_SPARE_BYTES:
                return False
        return True

    def _adapt_transactions(self, size: int, seconds: float) -> None:
        """Choose the size of the next transaction by the cost of the last one, because a byte's cost varies widely."""
        if seconds > _STORING_SECONDS:
            self._transaction_bytes = max(int(size * _STORING_SECONDS / seconds), _MIN_STORED_BYTES)
        elif size >= self._transaction_bytes and 2 * seconds < _STORING_SECONDS:
            self._transaction_bytes = min(2 * self._transaction_bytes, _STORED_BYTES)

    async def _verify(self, partition: int, log: LogRange) -> bool:
        """Check once that the log has the last stored record. Return false if it cannot tell yet."""
        projection = self._projections[partition]
        if partition in self._verified:
            return True
        if projection.position > log.last:
            # A copy of another node's file may be ahead of this node.
            if await self.ends_before(stream_name(partition), projection.position):
                raise OtherLog
            return False
        if projection.checksum and projection.position >= log.first:
            messages = await self._fetch(partition, projection.position, 1)
            if not messages or (found := frames.unwrap(messages[0])) is None or found[0] != projection.position:
                return False
            if frames.checksum_of(messages[0]) != projection.checksum:
                raise OtherLog
        self._verified.add(partition)
        return True

    async def _skip_records(self, partition: int, log: LogRange) -> bool:
        """Continue from the oldest snapshot that the log follows, which leaves the most history."""
        first = max(log.first - 1, self._skips_to.get(partition, 0))
        is_other_log = False
        for position, state in _read_snapshots(log, first):
            try:
                return await self._skip_to(partition, state, position)
            except OtherLog:
                # The view may have been interrupted while it read a later snapshot.
                is_other_log = True
        if is_other_log:
            raise OtherLog
        return False

    async def _skip_to(self, partition: int, state: memoryview, position: int) -> bool:
        stored = self._projections[partition].position
        cause = LossCause.LOG_TRUNCATED if stored else self._cause_if_empty
        if partition in self._skips_to:
            cause = LossCause.DAMAGE
        # Below 0, an interrupted attempt has counted the records already.
        if cause and stored >= 0:
            self._count_losses(cause).add_records(stored, position)
        try:
            is_restored = await self._restore(self._projections[partition], state, position)
        except OtherLog:
            if not undo_lost_records(self._database, partition, state, self._count_losses(LossCause.DAMAGE)):
                raise
            self._projections[partition] = self._open(partition)
            is_restored = await self._restore(self._projections[partition], state, position)
        if is_restored:
            self._skips_to.pop(partition, None)
        return is_restored

    async def _restore_tasks(self, tasks: TasksAndDecisions, log: LogRange, last: int) -> bool:
        for position, state in _read_snapshots(log, log.first - 1, last):
            return await self._restore(tasks, state, position)
        return False

    async def _restore(self, projection: Projection | TasksAndDecisions, state: memoryview, position: int) -> bool:
        logger.info("view_continues_from_snapshot from=%d to=%d", projection.position, position)
        for _ in projection.restore(state, position):
            await asyncio.sleep(0)
            if self.progress.spare_bytes < MIN_SPARE_BYTES:
                return False
        return True

    async def _fetch_many(self, partition: int, after: int, last: int) -> list[bytes]:
        """Return the messages for one transaction."""
        messages: list[bytes] = []
        size = 0
        while size < self._transaction_bytes and (position := after + len(messages)) < last:
            if not (some := await self._fetch(partition, position + 1, min(last - position, READ_RECORDS))):
                break
            messages += some
            size += sum(map(len, some))
        return messages

    async def _fetch(self, partition: int, position: int, limit: int) -> list[bytes]:
        max_bytes = min(self._transaction_bytes, _READ_BYTES)
        return [message for _, message in await self.fetch(stream_name(partition), position, limit, max_bytes)]

    async def fetch(
        self, stream: str, position: int, limit: int, max_bytes: int = _READ_BYTES
    ) -> list[tuple[int, bytes]]:
        """Return a stream's next messages with their positions, as far as any one replica has them.

        Raises:
            RequestFailed: no log server answers.
        """
        try:
            return await (await self._connect()).read_numbered(stream, position, limit, max_bytes)
        except RequestFailed:
            self._access = None
            raise

    async def ends_before(self, stream: str, position: int) -> bool:
        """Return whether a stream has certainly never had a position, or has lost it. Raises `RequestFailed`."""
        return await self._ends.ends_before(await self._connect(), stream, position)

    async def _connect(self) -> LogClient:
        if (access := self.progress.access) is None:
            raise RequestFailed("no log server")
        async with self._connecting:
            if self._client is None or access != self._access or not self._client.is_connected:
                if self._client is not None:
                    await self._client.close()
                self._client = LogClient()
                self._access = access
                if access.identity_file:
                    tls = make_tls_context(access.identity_file)
                else:
                    tls = None
                await self._client.connect(access.address, USER, access.password, tls)
            return self._client


def _measure_copies(events: list[Event]) -> int:
    return sum(event.size for event in events if type(event) is VariablesCopied)


def _read_snapshots(log: LogRange, first: int, last: int = 2**63) -> Iterator[tuple[int, memoryview]]:
    """Yield the position and state of each readable snapshot in this range, the oldest first."""
    for position, path in sorted(list_snapshots(Path(log.snapshots)).items()):
        if first <= position <= last:
            try:
                state = read_snapshot(path, position).state
            except OSError, ValueError, SnapshotDamaged:
                continue
            yield position, state
