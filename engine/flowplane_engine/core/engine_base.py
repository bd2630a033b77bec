"""Assembles an engine, and handles due items and other partitions' requests. `core.engine` adds the commands."""

from __future__ import annotations

from io import BytesIO
from typing import TYPE_CHECKING, Self, assert_never

from flowplane_engine.core.commands.added_partitions import add_partition, adopt_partition
from flowplane_engine.core.commands.cluster_variables import adopt_variables
from flowplane_engine.core.commands.controls import adopt_controls
from flowplane_engine.core.commands.deletions import adopt_deletion
from flowplane_engine.core.commands.deployments import Deployments
from flowplane_engine.core.commands.due_items import DueItemFailed, DueItems
from flowplane_engine.core.commands.jobs import Jobs
from flowplane_engine.core.commands.modification import Modifier
from flowplane_engine.core.commands.recovery import renumber_requests, take_back_lost_settings
from flowplane_engine.core.execution.ad_hoc import AdHocSubprocesses
from flowplane_engine.core.execution.execution import Execution
from flowplane_engine.core.flow.command_limits import (
    start_slice,
)
from flowplane_engine.core.flow.job_limits import JobLimits
from flowplane_engine.core.flow.tokens import FinishedInstance, Tokens
from flowplane_engine.core.migration.migrator import Migrator
from flowplane_engine.core.records import requests
from flowplane_engine.core.records.events import (
    ClockSetBack,
    RequestReceived,
    RequestsDelivered,
)
from flowplane_engine.core.state.snapshot import list_tables, load_state
from flowplane_engine.core.state.state import State
from flowplane_engine.core.tables.snapshot_rows import Tables, write_tables
from flowplane_engine.core.waits.catching import EventCatcher
from flowplane_engine.core.waits.conditions import Conditions
from flowplane_engine.core.waits.messages import MessageBroker

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from flowplane_engine.core.flow.tracing import Tracer
    from flowplane_engine.core.limits.memory_limits import MemoryLimits
    from flowplane_engine.core.records.events import Event


class ReceiptFailed(Exception):
    """Another partition's request failed unexpectedly."""

    def __init__(self, sender: int, number: int) -> None:
        super().__init__(f"request {number} of partition {sender}")
        self.sender = sender
        self.number = number


class EngineBase:
    """What a node and the other partitions need of an engine."""

    def __init__(self, state: State | None = None) -> None:
        """Start with an empty state, or with one from a snapshot."""
        self.state = state or State()
        self._tokens = Tokens(self.state)
        self._catcher = EventCatcher(self._tokens)
        self._messages = MessageBroker(self._tokens, self._catcher)
        self._conditions = Conditions(self._tokens, self._catcher)
        self._ad_hoc = AdHocSubprocesses(self._tokens)
        self._execution = Execution(self._tokens, self._catcher, self._messages, self._conditions, self._ad_hoc)
        self._deployments = Deployments(self._tokens, self._catcher)
        self._job_limits = JobLimits(self._tokens)
        self._jobs = Jobs(self._tokens, self._catcher, self._ad_hoc, self._job_limits)
        self._modifier = Modifier(self._tokens)
        self._migrator = Migrator(self._tokens, self._catcher, self._execution)
        self._due_items = DueItems(self._tokens, self._catcher, self._messages, self._conditions, self._execution)
        self._failed_request: tuple[int, int] | None = None

    # Node interface ---------------------------------------------------------------------------------------------------

    @property
    def events(self) -> Sequence[Event]:
        """The emitted events that have not been taken yet."""
        return self._tokens.events

    @property
    def sent_requests(self) -> int:
        """How many requests to other partitions this engine has emitted."""
        return self._tokens.sent_requests

    @property
    def written_bytes(self) -> int:
        """How many bytes of variables this engine has emitted."""
        return self._tokens.written_bytes

    def take_over(self, memory_limits: MemoryLimits) -> None:
        """Begin to lead the partition. The node keeps `memory_limits` up to date."""
        self._tokens.budgets.take_over(memory_limits)

    def set_tracer(self, tracer: Tracer | None) -> None:
        """Trace the instances that start from now on, or none."""
        self._tokens.tracer = tracer

    def take_events(self) -> list[Event]:
        """Return and clear the events emitted since the last call."""
        events = self._tokens.events
        self._tokens.events = []
        return events

    def take_finished(self) -> list[FinishedInstance]:
        """Return the process instances that have ended since the last call."""
        finished = self._tokens.finished
        self._tokens.finished = []
        return finished

    def apply_all(self, events: Iterable[Event]) -> None:
        """Apply events from the log."""
        self.state.apply_all(events)

    def list_tables(self) -> Tables:
        """Return the state, to be written in pieces."""
        return list_tables(self.state)

    def snapshot(self) -> bytes:
        """Return the whole state at once, which takes as much memory again."""
        file = BytesIO()
        write_tables(self.list_tables(), file)
        return file.getvalue()

    @classmethod
    def restore(cls, data: bytes | memoryview) -> Self:
        """Return an engine with the state of a snapshot."""
        return cls(load_state(data))

    # Due items --------------------------------------------------------------------------------------------------------

    def set_time(self, now: int) -> None:
        """Set the current time, in ms since 1970."""
        if now < self.state.now:
            self._tokens.emit(ClockSetBack(self.state.now - now))
            self._tokens.chains.forget_before(None)
        self.state.now = now

    def next_due(self) -> int | None:
        """Return when the next item is due, in ms since 1970. The result may be too early."""
        due = self._due_items.find_next()
        if self.state.limited_jobs and (freed_at := self._job_limits.find_next()):
            return min(due or freed_at, freed_at)
        return due

    def process_due(self) -> None:
        """Process due timers, deadlines, backoffs, postponed steps and message expiries.

        One call does a limited amount of work, so call again while `next_due` is in the past.

        Raises:
            DueItemFailed: an item failed partway.
        """
        self._job_limits.note_due_check()
        self._due_items.process()

    def set_aside(self, failure: DueItemFailed | ReceiptFailed) -> None:
        """Keep an item that always fails from blocking others: a due item becomes an incident, a request is skipped."""
        if isinstance(failure, ReceiptFailed):
            self._failed_request = failure.sender, failure.number
            return
        self._due_items.set_aside(failure.key)

    # Other partitions -------------------------------------------------------------------------------------------------

    def receive(self, sender: int, numbered: Iterable[tuple[int, requests.PartitionRequest]]) -> None:
        """Do what another partition has asked, in its order, leaving out what is done already.

        One call does a limited amount of work; `state.received` tells how far it got.

        Raises:
            ReceiptFailed: a request failed partway.
        """
        may_go_on = start_slice(self._tokens)
        for number, request in numbered:
            if not may_go_on():
                return
            if number > self.state.received[sender]:
                if (sender, number) == self._failed_request:
                    # The call ends here, so that a further failure cannot undo this.
                    self._tokens.emit(RequestReceived(sender, number))
                    return
                try:
                    self._tokens.emit(RequestReceived(sender, number))
                    self._fulfil(request)
                    self._execution.run()
                except Exception as error:
                    raise ReceiptFailed(sender, number) from error

    def recover(self, sender: int, number: int, repeated: Iterable[requests.PartitionRequest]) -> None:
        """Do these requests in place of the lost ones up to a number (`core.commands.recovery`)."""
        self._tokens.emit(RequestReceived(sender, number))
        for request in repeated:
            self._fulfil(request)
        self._job_limits.settle(repeats=True)

    def settle_job_limits(self) -> bool:
        """Ask for shares of job limits, or give them back. Call this after handing out jobs, until it returns False."""
        return self._job_limits.settle()

    def _fulfil(self, request: requests.PartitionRequest) -> None:
        match request:
            case requests.AddProcess():
                self._deployments.receive(request)
            case requests.AddDecisions() | requests.AddForm():
                self._tokens.written_bytes += len(request.content)
                self._deployments.add_resource(request)
            case requests.DeleteResource():
                adopt_deletion(self._tokens, request.key)
            case requests.Subscribe():
                self._messages.subscribe(request)
            case requests.Unsubscribe():
                self._messages.unsubscribe(request.key, request.name, request.correlation_key)
            case requests.DeliverMessage():
                self._messages.take_delivery(request)
            case requests.ReturnMessage():
                self._messages.take_back(request.delivery)
            case requests.DeliverSignal():
                self._catcher.take_signal(request)
            case requests.Controls():
                adopt_controls(self._tokens, request)
            case requests.AddPartition():
                adopt_partition(self._tokens, request)
            case requests.GrantShare():
                self._job_limits.adopt(request)
            case requests.ReportShare():
                self._job_limits.take_report(request)
            case requests.SetClusterVariables():
                adopt_variables(self._tokens, request)
            case requests.Renumber():
                # The mark asks nothing of the receiver.
                pass
            case _:
                assert_never(request)

    def add_partition(self) -> None:
        """Add the next partition to the cluster. Only the first partition does this."""
        add_partition(self._tokens)

    def confirm_delivery(self, receiver: int, number: int, receiver_format: int = 1) -> None:
        """Forget the requests that the receiver has on disk, up to this number."""
        outbox = self.state.outboxes[receiver]
        was_salvaged = number > outbox.sent
        if number > outbox.delivered:
            self._tokens.emit(RequestsDelivered(receiver, number))
        if was_salvaged:
            take_back_lost_settings(self._tokens, receiver, receiver_format)

    def renumber_requests(self, receiver: int, received: int, receiver_format: int) -> None:
        """Continue a salvaged outbox after the last number that its receiver in another cell has on disk."""
        renumber_requests(self._tokens, receiver, received)
        take_back_lost_settings(self._tokens, receiver, receiver_format)
