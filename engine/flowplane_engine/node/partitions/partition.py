"""One partition on this node: runs commands, and responds once their events are on disk.

A command runs immediately, in memory, and its events join the open batch. One loop writes that batch to the log while
the next one fills. Only one append is in flight, because each is conditional on the last known position. Callers and
workers receive a result when its batch is on disk.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Hashable
from contextlib import AbstractAsyncContextManager, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Protocol

from flowplane_engine.core.engine import Engine, FinishedInstance
from flowplane_engine.core.flow.savepoints import count_events
from flowplane_engine.core.flow.tracing import Tracer
from flowplane_engine.core.limits.cell_facts import FULL_OUTBOXES, CellFacts
from flowplane_engine.core.limits.host import Host, StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.paging.page_rows import PagesFailed
from flowplane_engine.core.records.events import Event
from flowplane_engine.core.records.freeze import FROZEN_REASON, NO_FREEZE, Freeze
from flowplane_engine.core.rejections import CommandRejected, CommandTooEarly, RejectionCode
from flowplane_engine.core.state.state import State
from flowplane_engine.node.errors import (
    CommandFailed,
    KeyPassedOn,
    NotLeader,
    Overloaded,
    ShortOfRoom,
    StateUnreadable,
    Unavailable,
)
from flowplane_engine.node.partitions.capacity import Shortage
from flowplane_engine.node.partitions.costs import Costs
from flowplane_engine.node.partitions.failed_commands import FailedItem, MemoryInvalid, detach_item
from flowplane_engine.node.partitions.group_commit import GroupCommit
from flowplane_engine.node.partitions.instance_ends import InstanceEnds
from flowplane_engine.node.partitions.jobs import JobActivation, JobDispatcher
from flowplane_engine.node.partitions.own_requests import LastNumbers, OwnRequests
from flowplane_engine.node.partitions.reading import read_state
from flowplane_engine.node.partitions.time_sharing import TURN_SECONDS, TimeSharing
from flowplane_engine.support.durations import Stopwatch
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.support.replies import Reply

logger = logging.getLogger(__name__)

# Beyond one of these the open batch takes no further commands.
MAX_OPEN_EVENTS = 100_000
MAX_OPEN_CALLERS = 10_000
MAX_OPEN_BYTES = 64 * 1024 * 1024
# A machine's clock may be set forwards while this node waits for the next timer.
MAX_TIMER_SECONDS = 10.0
SHORTAGE_PAUSE_MS = 1000
# The calls that wait for their turn may take an eighth of the memory.
_WAITING_SHARE = 8
# Together these are six seconds, which outlasts the wait for an unreachable partition (`core.waits.progress`).
_REPEAT_AFTER_SECONDS = (0.01, 0.02, 0.07, 0.15, 0.25, 0.5, 1, 1, 1, 1, 1)
MAX_SLICE_SECONDS = 0.1


class Clock(Protocol):
    """The engine's time source."""

    def read_ms(self) -> int:
        """Return the milliseconds since 1970."""


class CapacitySource(Protocol):
    """The node's disk and memory."""

    memory_limit_bytes: int
    is_tight: bool

    @property
    def shortage(self) -> Shortage | None:
        """The current shortage, if any."""

    @property
    def max_growth(self) -> int:
        """How many bytes one step may add while memory is full."""

    def note_growth(self, size: int) -> None:
        """Count bytes added to the state."""

    def note_rejection(self, shortage: Shortage) -> None:
        """Remember that a client's command was rejected during this shortage."""


@dataclass(slots=True)
class Batch:
    """Events that are written together, and the callers that wait for them.

    `needs_record` is false if there is nothing to write.
    """

    events: list[Event] = field(default_factory=list)
    callers: list[asyncio.Future[None]] = field(default_factory=list)
    activations: list[JobActivation] = field(default_factory=list)
    finished: list[FinishedInstance] = field(default_factory=list)
    time: int = 0
    needs_record: bool = False


@dataclass(slots=True)
class Counts:
    """Counters since the node started, for metrics."""

    commands: int = 0
    rejections: int = 0
    refusals: int = 0
    failures: int = 0
    set_aside: int = 0
    batches: int = 0
    events: int = 0


class Partition:
    """A partition, which this node leads while `lead` runs.

    Attributes:
        wait_for_delivery: the relay's part of `hold`. None if there is no other partition.
        host: the node that runs this partition.
        cells: what the node knows of the other cells.
        handler_values: what handlers keep for this partition (`node.gateway.per_partition`).
        time_sharing: all partitions of a node have the same one.
        tracer: None while the cluster exports no traces.
        is_frozen: the partition runs no command, although this node may lead.
    """

    def __init__(self, clock: Clock, capacity: CapacitySource, *, is_replicated: bool = False) -> None:
        """If `is_replicated`, another node may take over, which this node learns only when it appends."""
        self.wait_for_delivery: Callable[[LastNumbers], Awaitable[object]] | None = None
        self.tracer: Tracer | None = None
        self.is_frozen = False
        self._is_halted = False
        self._freeze = NO_FREEZE
        self._is_replicated = is_replicated
        self.engine = Engine()
        self.jobs = JobDispatcher(self)
        self.ends = InstanceEnds()
        self.counts = Counts()
        self.costs = Costs()
        self.memory_limits = MemoryLimits(capacity.memory_limit_bytes)
        self.host: Host = StaticHost()
        self.cells = CellFacts()
        self.handler_values: dict[object, Any] = {}
        self.time_sharing = TimeSharing(
            min(capacity.memory_limit_bytes // _WAITING_SHARE or MAX_OPEN_BYTES, MAX_OPEN_BYTES)
        )
        self._stopwatch = Stopwatch(self.time_sharing.idle_reading)
        self._slice_seconds = TURN_SECONDS
        self._clock = clock
        self._capacity = capacity
        self._is_leading = False
        self._unavailable_reason = "The node is starting. Try again soon."
        self._failure: MemoryInvalid | None = None
        self._wake = asyncio.Event()
        self._group = GroupCommit()
        self._callers: list[asyncio.Future[None]] = []
        self._open_bytes = 0
        self._is_writing = False
        self._is_stopping = False
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due = 0

    # For the gateway --------------------------------------------------------------------------------------------------

    @property
    def is_leading(self) -> bool:
        """Return whether commands are accepted."""
        return self._is_leading and self._failure is None

    @property
    def accepts_commands(self) -> bool:
        """Like `is_leading`, but false once `stop` was called: further commands would delay the next leader."""
        return self.is_leading and not self._is_stopping

    @property
    def has_unwritten(self) -> bool:
        """Whether a batch is being written, or callers wait for the next one."""
        return self._is_writing or bool(self._callers)

    async def take_turn(self, kind: Hashable, request: Any = None) -> None:
        """Return when the node has time for a call of this kind. `request` is the call's message, if it has one.

        Raises:
            Overloaded: too much work is waiting.
            NotLeader: another node has taken over meanwhile.
        """
        if not self.time_sharing.try_admit(kind):
            try:
                await self.time_sharing.wait(kind, 0 if request is None else len(request.SerializeToString()))
            except Overloaded:
                self.counts.refusals += 1
                raise
            if self._is_replicated and not self.accepts_commands:
                raise NotLeader

    def run[T](self, work: Callable[[], T | Reply[T]]) -> Reply[T]:
        """Let a function read the state and `begin` commands now, and hold its outcome until all that is on disk.

        The function is called again if its command has come too early. If it returns a reply, that is not held.

        Raises:
            CommandRejected: only the reply raises this. The command cannot be done, and nothing has changed.
            Overloaded: a limit is reached, and nothing was done.
            Unavailable: this node does not lead; or it stopped doing so before it knew that the events are on disk.
            CommandFailed: the engine failed unexpectedly.
        """
        try:
            return self._run_once(work)
        except CommandTooEarly as rejection:
            return Reply(self._repeat(work, rejection))

    def _run_once[T](self, work: Callable[[], T | Reply[T]]) -> Reply[T]:
        self.check_leading()
        own = OwnRequests(self.engine)
        try:
            result = work()
        except CommandTooEarly:
            raise
        except (CommandRejected, KeyPassedOn) as refusal:
            # The reason may be an event that is not on disk yet, such as the same command from another caller.
            return Reply(self._watch_disk(), error=refusal)
        except PagesFailed:
            # The next batch meets the failure too, and has the state loaded again.
            self._wake.set()
            raise
        if isinstance(result, Reply):
            return result
        return self.hold(result, own.find_last_numbers())

    def hold[T](self, result: T, sent: LastNumbers) -> Reply[T]:
        """Hold a result until the disk has all, and then a short time until some requests have taken effect.

        The client's next command may depend on those requests, such as a message on a subscription.
        """
        written = self._watch_disk()
        if not sent or self.wait_for_delivery is None:
            return Reply(written, result)
        return Reply(_wait_in_turn(written, partial(self.wait_for_delivery, sent)), result)

    def submit[T](self, command: Callable[..., T], *args: Any, **kwargs: Any) -> Reply[T]:
        """Run one command of `engine` now, as `run` does. The arguments are those of `begin`."""
        return self.run(partial(self.begin, command, *args, **kwargs))

    async def _repeat[T](self, work: Callable[[], T | Reply[T]], rejection: CommandTooEarly) -> T:
        """Try a command again, because few workers would. Their jobs would then be done twice."""
        engine = self.engine
        for seconds in _REPEAT_AFTER_SECONDS:
            # The rejected command may have sent a question to another partition.
            await self.wait_for_disk()
            await asyncio.sleep(seconds)
            if self.engine is not engine:
                break
            with suppress(CommandTooEarly):
                return await self._run_once(work)
        self.counts.refusals += 1
        await self.wait_for_disk()
        raise rejection

    def begin[T](self, command: Callable[..., T], *args: Any, is_finishing: bool = False, **kwargs: Any) -> T:
        """Run a command, unless a limit refuses it. The caller must not tell its result before that is on disk.

        While disk or memory are short, only a command that `is_finishing` runs. Such a command stores nothing, or helps
        running instances to end, or is refused by the engine itself unless an instance waits for it.
        """
        size = 0
        for value in (*args, *kwargs.values()) if kwargs else args:
            if type(value) is bytes:
                size += len(value)
        self._admit(command, size, is_finishing=is_finishing)
        result = self.execute(command, *args, **kwargs)
        self._open_bytes += size
        self._group.note_command()
        self._capacity.note_growth(size)
        self.request_commit()
        return result

    def reading(self) -> AbstractAsyncContextManager[State]:
        """Give a block the state, and end it only once all that it has read is on disk. Raises `Unavailable`."""
        return read_state(self)

    def read_ms(self) -> int:
        """Return the engine's time."""
        return self._clock.read_ms()

    def check_leading(self) -> None:
        """Raise `Unavailable` when commands are not accepted."""
        if self._failure is not None:
            raise Unavailable("The node is replaying its log after an unexpected failure. Try again soon.")
        if not self._is_leading:
            raise Unavailable(self._unavailable_reason)

    def check_capacity(self, *, is_growing: bool = False) -> None:
        """Raise `Overloaded` when there is too little disk space or memory for a command."""
        shortage = self._capacity.shortage
        if shortage is not None and (is_growing or shortage is Shortage.DISK_FULL):
            self.counts.refusals += 1
            self._capacity.note_rejection(shortage)
            raise ShortOfRoom(shortage.message)
        if is_growing and self.cells.full_outboxes:
            self.counts.refusals += 1
            raise Overloaded(FULL_OUTBOXES)

    def execute[T](self, command: Callable[..., T], *args: Any, **kwargs: Any) -> T:
        """Run a command now and leave its events in the open batch. Use `run` if a client receives the result.

        A command that fails is rolled back. Where that is impossible, the state is read from the log again.

        Raises:
            CommandRejected, Unavailable, CommandFailed: as `run`.
        """
        self.check_leading()
        if self.is_frozen:
            raise Unavailable(FROZEN_REASON)
        engine = self.engine
        engine.set_time(self._clock.read_ms())
        engine.set_tracer(self.tracer)
        shortage = self._capacity.shortage
        if shortage is not None or self.memory_limits.refusal:
            self.memory_limits.refusal = "" if shortage is None else shortage.message
            self.memory_limits.max_growth = self._capacity.max_growth if shortage is Shortage.MEMORY_FULL else None
        self.memory_limits.is_tight = self._capacity.is_tight
        savepoint = engine.take_savepoint()
        written_bytes = engine.written_bytes
        self.counts.commands += 1
        self._stopwatch.start()
        try:
            return command(*args, **kwargs)
        except CommandTooEarly:
            # It counts as refused only once it is not repeated any more.
            raise
        except CommandRejected as rejection:
            if rejection.code is RejectionCode.NO_ROOM:
                self.counts.refusals += 1
                if shortage is not None:
                    self._capacity.note_rejection(shortage)
            else:
                self.counts.rejections += 1
            raise
        except Exception as error:  # noqa: BLE001 - whatever it is, half of the command may be in memory
            if engine.roll_back(error, savepoint, command.__name__):
                raise CommandFailed from None
            self.report_failure(error, command.__name__)
            # Such an error is not the fault of the item, which must therefore not be set aside.
            is_unreadable = isinstance(error.__cause__ or error, OSError)
            item = None if is_unreadable else detach_item(error)
            self._failure = MemoryInvalid(count_events(savepoint), item)
            self._wake.set()
            raise StateUnreadable if is_unreadable else CommandFailed from None
        finally:
            if growth := engine.written_bytes - written_bytes:
                self._capacity.note_growth(growth)
            if process_id := engine.take_process_id():
                self.costs.add_command(self._stopwatch.read_cpu_seconds(), process_id)

    def report_failure(self, error: Exception, command: str) -> None:
        """Count and log an unforeseen exception, without its message."""
        self.counts.failures += 1
        self.counts.set_aside += command in ("due_item", "request")
        logger.error("command_failed command=%s reason=%s", command, describe_failure(error))

    async def wait_for_disk(self) -> None:
        """Return once everything that is in memory now is on disk, and no other node has written since."""
        if (written := self._watch_disk()) is not None:
            await written

    def _watch_disk(self) -> asyncio.Future[None] | None:
        self.check_leading()
        if not self.engine.events and not self._is_writing and not self._is_replicated:
            return None
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._callers.append(future)
        self._wake.set()
        return future

    def request_commit(self) -> None:
        """Schedule a write of the open batch, after the previous batch is on disk."""
        self._wake.set()

    # For the node -----------------------------------------------------------------------------------------------------

    async def lead(
        self, engine: Engine, write: Callable[[Batch], Awaitable[None]], failed_item: FailedItem | None = None
    ) -> None:
        """Accept commands for an engine that is in sync with the log, until `stop`. `failed_item` is set aside first.

        `write` gets every batch, also one without events. When it is called, the engine equals the log with this batch,
        unless `is_leading` shows that a command has failed partway.

        Raises:
            MemoryInvalid: the engine is to be read from the log again.
            Exception: what `write` raises; then it is not known whether the last batch is on disk.
        """
        self.engine = engine
        engine.take_over(self.memory_limits, self.host, self.cells)
        engine.contain_failures(self.report_failure)
        engine.limit_slices(self._is_slice_over)
        # The node may have replaced `time_sharing`.
        self._stopwatch = Stopwatch(self.time_sharing.idle_reading)
        self._failure = None
        self._is_stopping = False
        self._is_leading = True
        batch = Batch()
        try:
            self._log_freeze()
            if failed_item is not None and not self.is_frozen:
                self.counts.set_aside += 1
                with suppress(CommandFailed):
                    self.execute(engine.set_aside, failed_item)
            self._process_due()
            self._wake.set()
            while True:
                await self._wake.wait()
                self._wake.clear()
                batch = self._close_batch()
                self._is_writing = bool(batch.events)
                write_began_at = time.monotonic()
                await write(batch)
                # Each batch has one slice of due items, so short slices would leave the node waiting for a slow disk.
                self._slice_seconds = min(max(time.monotonic() - write_began_at, TURN_SECONDS), MAX_SLICE_SECONDS)
                self._is_writing = False
                self._respond(batch)
                batch = Batch()
                self._raise_failure()
                if not self._is_stopping:
                    self._set_timer()
                    if self._is_replicated:
                        await self._group.wait()
                elif engine.events or self._callers:
                    self._wake.set()
                else:
                    return
        finally:
            self._stop_leading(batch)

    def stop(self, reason: str = "The node is stopping. Try again after it restarts.") -> None:
        """Make `lead` return once all pending events are written. Commands are accepted until then."""
        self._is_stopping = True
        self._unavailable_reason = reason
        self._wake.set()

    def follow_freeze(self, freeze: Freeze) -> None:
        """Log a freeze or its lifting now, or else before the first command that this node runs as the leader."""
        self._freeze = freeze
        self._log_freeze()

    def follow_clock(self) -> None:
        """Process what is due, and set the timer again, because the clock has been moved."""
        self._process_due()

    def halt(self) -> None:
        """Run no further command in this process."""
        self.is_frozen = True
        self._is_halted = True

    def end_waits(self, error: Exception) -> None:
        """Fail the calls that wait for jobs or for the end of an instance."""
        self.jobs.own.end_polls()
        self.jobs.own.fail_all(error)
        self.ends.fail_all(error)

    # Internals --------------------------------------------------------------------------------------------------------

    def _raise_failure(self) -> None:
        """In `lead` itself, mypy would take the failure for None, and the compiled code would insist on that."""
        if self._failure is not None:
            raise self._failure

    def _log_freeze(self) -> None:
        """Log a changed freeze. A freeze applies at once, but its lifting applies only once it is in the open batch."""
        engine = self.engine
        freeze = self._freeze.merge(engine.state.freeze)
        if freeze != engine.state.freeze and self.is_leading:
            with suppress(Overloaded, CommandRejected):
                self.check_capacity()
                engine.set_time(self._clock.read_ms())
                engine.change_freeze(freeze, self.host.find_common_format())
                self._wake.set()
        self.is_frozen = self._is_halted or bool(freeze.sealed_for or engine.state.freeze.sealed_for)

    def _admit(self, command: Callable[..., Any], size: int, *, is_finishing: bool) -> None:
        """Refuse a command if the open batch is full, or if disk space or memory is short."""
        self.check_leading()
        if getattr(command, "__self__", self.engine) is not self.engine:
            raise RuntimeError(
                "The command belongs to an engine that was replaced. Read `partition.engine` for each call."
            )
        is_full = (
            len(self._callers) >= MAX_OPEN_CALLERS
            or len(self.engine.events) >= MAX_OPEN_EVENTS
            or self._open_bytes + size > MAX_OPEN_BYTES
        )
        if is_full:
            self.counts.refusals += 1
            raise Overloaded
        self.check_capacity(is_growing=not is_finishing)

    def _close_batch(self) -> Batch:
        """Hand out jobs, and begin a new open batch."""
        if self._failure is None and not self.is_frozen and self._capacity.shortage is not Shortage.DISK_FULL:
            # The failure is recorded, and what was complete before it is still written.
            with suppress(CommandFailed):
                self.jobs.hand_out()
        events = self.engine.take_events()
        finished = self.engine.take_finished()
        if self._failure is not None:
            # Some of these instances did not really finish, so their waiting callers get an error instead.
            events = events[: self._failure.complete_events]
            finished = []
        # An answer without events, such as "not found", is only true if this node still leads.
        needs_record = bool(events) or (self._is_replicated and bool(self._callers))
        batch = Batch(
            events, self._callers, self.jobs.take_activations(), finished, self.engine.state.now, needs_record
        )
        self._callers = []
        self._open_bytes = 0
        self._group.note_closed()
        return batch

    def _respond(self, batch: Batch) -> None:
        """Deliver results to callers and workers once the batch is on disk."""
        self.counts.batches += bool(batch.events)
        self.counts.events += len(batch.events)
        for caller in batch.callers:
            if not caller.done():
                caller.set_result(None)
        self.jobs.deliver(batch.activations)
        self.ends.deliver(batch.finished)

    def _is_slice_over(self) -> bool:
        return time.monotonic() - self._stopwatch.started_at > self._slice_seconds

    def _process_due_in_turn(self) -> None:
        self._timer = None
        self.time_sharing.run_soon(("due items", self.engine.state.partition), self._process_due)

    def _process_due(self) -> None:
        """Process the items that are due now."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self.is_frozen:
            return
        shortage = self._capacity.shortage
        if self.accepts_commands and len(self.engine.events) < MAX_OPEN_EVENTS and shortage is not Shortage.DISK_FULL:
            # If an item could not be rolled back, it is set aside once the log is read again.
            with suppress(CommandFailed):
                self.execute(self.engine.process_due)
        self._wake.set()

    def _set_timer(self) -> None:
        """Set the timer for the next due item, or to check whether a shortage is over."""
        due = self.engine.next_due()
        if (shortage := self._capacity.shortage) is not None:
            # Round to a fixed time, or steady traffic would postpone the timer forever.
            soon = (self._clock.read_ms() // SHORTAGE_PAUSE_MS + 1) * SHORTAGE_PAUSE_MS
            is_paused = shortage in {Shortage.DISK_FULL, Shortage.MEMORY_FULL}
            if is_paused or due is None:
                due = soon
            else:
                due = min(due, soon)
        # After a clock jump the same item is due sooner than the timer was set for.
        if self._timer is not None and due == self._timer_due > self.engine.state.now:
            return
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if due is not None:
            delay = min(max(due - self._clock.read_ms(), 0) / 1000, MAX_TIMER_SECONDS)
            self._timer_due = due
            self._timer = asyncio.get_running_loop().call_later(delay, self._process_due_in_turn)

    def _stop_leading(self, batch: Batch) -> None:
        """Fail all waiting callers and workers, because this node no longer leads."""
        self._is_leading = False
        self._is_writing = False
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        error = Unavailable("The node stopped leading before the result was on disk. The call may have taken effect.")
        callers = [*batch.callers, *self._callers]
        self._callers = []
        for caller in callers:
            if not caller.done():
                caller.set_exception(error)
        self.ends.fail_all(error)
        self.jobs.disconnect(error, batch.activations)


async def _wait_in_turn(
    written: asyncio.Future[None] | None, wait_for_delivery: Callable[[], Awaitable[object]]
) -> None:
    if written is not None:
        await written
    await wait_for_delivery()
