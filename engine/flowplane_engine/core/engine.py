"""The engine: commands read the state and emit events. No I/O, no clock, no randomness.

The node calls `set_time` before a command, writes the resulting events to the log, and only then responds.
A command that is rejected has changed nothing. After any other exception, the node calls `roll_back`. Only if that
fails does it drop the engine and read the log again.
"""

from __future__ import annotations

from io import BytesIO
from typing import TYPE_CHECKING, Self, assert_never

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.commands import attachments, deployment_records, messages_to_all, start_keys, task_work
from flowplane_engine.core.commands.added_partitions import add_partition, adopt_partition
from flowplane_engine.core.commands.change_log import erase_changes, log_deletion, log_deployment, logging_changes
from flowplane_engine.core.commands.cluster_variables import adopt_variables, change_variable
from flowplane_engine.core.commands.controls import adopt_controls, change_controls, purge_log
from flowplane_engine.core.commands.deletions import adopt_deletion, delete_resource
from flowplane_engine.core.commands.deployments import CheckedFiles, Deployed, DeploymentPlan, Deployments, Model
from flowplane_engine.core.commands.due_items import DueItems
from flowplane_engine.core.commands.engine_settings import change_settings
from flowplane_engine.core.commands.external_tasks import ExternalWork, work_on_external_task
from flowplane_engine.core.commands.failed_requests import DeferredRequests, fail_subscription
from flowplane_engine.core.commands.housekeeping import DueItemFailed, Task
from flowplane_engine.core.commands.id_assignments import assign, check_assignment
from flowplane_engine.core.commands.incidents import resolve_incident
from flowplane_engine.core.commands.instructions.instructor import Instructor
from flowplane_engine.core.commands.instructions.request import Instructions
from flowplane_engine.core.commands.job_leases import ANY_LEASE, check_lease, lease_jobs
from flowplane_engine.core.commands.job_type_lists import drop_lists, store_list
from flowplane_engine.core.commands.jobs import Jobs
from flowplane_engine.core.commands.modification import (
    Modification,
    Modifier,
    check_can_end,
    find_element,
)
from flowplane_engine.core.commands.recovery import renumber_requests, take_back_lost_settings
from flowplane_engine.core.commands.suspensions import Suspensions
from flowplane_engine.core.commands.time_zone import ZonePreview, change_zone
from flowplane_engine.core.commands.timer_moves import TimerMove, move_timers
from flowplane_engine.core.commands.variable_changes import note_change
from flowplane_engine.core.commands.writes import check_retry, set_variables
from flowplane_engine.core.execution.ad_hoc import AdHocSubprocesses
from flowplane_engine.core.execution.execution import Execution
from flowplane_engine.core.flow.command_limits import (
    start_slice,
)
from flowplane_engine.core.flow.evaluations import record_evaluation
from flowplane_engine.core.flow.job_limits import JobLimits
from flowplane_engine.core.flow.job_results import NO_RESULT, JobResult, PendingChange
from flowplane_engine.core.flow.savepoints import Savepoint, contain_run, take_savepoint
from flowplane_engine.core.flow.tokens import FinishedInstance, Tokens
from flowplane_engine.core.limits.cell_facts import CellFacts
from flowplane_engine.core.limits.host import Host, StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.migration.migrator import ExactPlan, Migrator
from flowplane_engine.core.records import requests
from flowplane_engine.core.records.changes import Author, ChangeKind
from flowplane_engine.core.records.events import (
    ClockSetBack,
    DeploymentRecorded,
    FreezeChanged,
    MessageExpired,
    RequestReceived,
    RequestsDelivered,
    SignalBroadcast,
    Step,
)
from flowplane_engine.core.records.freeze import Freeze
from flowplane_engine.core.records.requests import ClusterVariable, JobAmount
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import CONTROLS_FORMAT, LATEST_FORMAT, OUTAGES_FORMAT, require_format
from flowplane_engine.core.state.snapshot import list_tables, load_state
from flowplane_engine.core.state.state import State
from flowplane_engine.core.tables.instances import Job, Timer
from flowplane_engine.core.tables.snapshot_rows import Tables, write_tables
from flowplane_engine.core.tasks import user_tasks
from flowplane_engine.core.variables import values
from flowplane_engine.core.waits import kept_messages
from flowplane_engine.core.waits.backlog_expiries import raise_expiry_incident
from flowplane_engine.core.waits.catching import EventCatcher
from flowplane_engine.core.waits.conditions import Conditions
from flowplane_engine.core.waits.forecasts import Budgeted, copy_tree
from flowplane_engine.core.waits.held_arrivals import HeldArrivals
from flowplane_engine.core.waits.kept_arrivals import take_room_report
from flowplane_engine.core.waits.messages import Correlation, MessageBroker
from flowplane_engine.core.waits.releases import release_backlog, release_timer
from flowplane_engine.core.waits.suspending import stop_for_dropped_event
from flowplane_engine.core.waits.suspension_marks import add_marks
from flowplane_engine.core.waits.timers import find_waiting_timer
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.bpmn.generated_forms import type_submission
from flowplane_engine.languages.bpmn.graph import Process
from flowplane_engine.languages.dmn.camunda7_values import read_variables, select_typed
from flowplane_engine.languages.dmn.evaluation import evaluate, select_zone
from flowplane_engine.languages.feel import Context, EvaluationError
from flowplane_engine.languages.variable_json import NO_VARIABLES, join, merge
from flowplane_engine.languages.variable_types import detach_types

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping, MutableSequence, Sequence

    from flowplane_engine.core.flow.tracing import Tracer
    from flowplane_engine.core.imports.phases import Imports
    from flowplane_engine.core.migration.notices import Notice
    from flowplane_engine.core.records.attachment_rows import Attachment
    from flowplane_engine.core.records.events import Event
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.waits.forecasts import KeptInput
    from flowplane_engine.core.waits.reasons import WaitReason
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.dmn.evaluation import Evaluation
    from flowplane_engine.languages.dmn.model import Decision

__all__ = [
    "CommandRejected",
    "Deployed",
    "DueItemFailed",
    "Engine",
    "FinishedInstance",
    "ReceiptFailed",
    "RejectionCode",
]


# While a defect hides when the next item is due, the due items are processed this often.
_FALLBACK_POLL_MS = 1000


class ReceiptFailed(Exception):
    """Another partition's request failed unexpectedly."""

    def __init__(self, sender: int, number: int) -> None:
        super().__init__(f"request {number} of partition {sender}")
        self.sender = sender
        self.number = number


class Engine:
    """A partition's entry point for its node, for other partitions and for clients' commands."""

    def __init__(self, state: State | None = None) -> None:
        """Start with an empty state, or with one from a snapshot."""
        self.state = state or State()
        self._tokens = Tokens(self.state)
        self._catcher = EventCatcher(self._tokens)
        self._catcher.turns.make_player = Engine
        self._messages = MessageBroker(self._tokens, self._catcher)
        self._arrivals = HeldArrivals(self._tokens, self._catcher, self._messages)
        self._conditions = Conditions(self._tokens, self._catcher)
        self._ad_hoc = AdHocSubprocesses(self._tokens)
        self._execution = Execution(self._tokens, self._catcher, self._messages, self._conditions, self._ad_hoc)
        self._deployments = Deployments(self._tokens, self._catcher)
        self._job_limits = JobLimits(self._tokens)
        self._jobs = Jobs(self._tokens, self._catcher, self._ad_hoc, self._job_limits)
        self._modifier = Modifier(self._tokens)
        self._suspensions = Suspensions(self._tokens, self._catcher, self._messages)
        self._instructor = Instructor(self._tokens, self._catcher, self._execution)
        self._migrator = Migrator(self._tokens, self._catcher, self._execution)
        self._deferred = DeferredRequests(self._tokens, self._fulfil)
        self._due_items = DueItems(
            self._tokens, self._catcher, self._messages, self._conditions, self._execution, deferred=self._deferred
        )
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

    def take_over(self, memory_limits: MemoryLimits, host: Host | None = None, cells: CellFacts | None = None) -> None:
        """Begin to lead the partition. The node keeps `memory_limits` and `cells` up to date."""
        self._tokens.host = host or StaticHost()
        self._tokens.cells = cells or CellFacts()
        self._tokens.budgets.take_over(memory_limits, self._tokens.host)
        self._restart_ordering()

    def _restart_ordering(self) -> None:
        self._catcher.turns.restart()
        self._catcher.retention.restart()
        self._messages.backlogs.expiries.restart()
        self._due_items.housekeeping.paused_until.clear()

    def contain_failures(self, report: Callable[[Exception, str], None]) -> None:
        """From now on, work that fails unexpectedly is rolled back. `report` gets the error and the kind of work."""
        self._tokens.report_failure = report

    def limit_slices(self, is_over: Callable[[], bool]) -> None:
        """From now on, a call that works through many items also ends when the node has no time left for it.

        It ends only between two items. If the clock could postpone a step, it would decide an instance's path.
        """
        self._tokens.is_slice_over = is_over

    def take_savepoint(self) -> Savepoint:
        """Return the point between two commands to which `roll_back` returns."""
        return take_savepoint(self._tokens)

    def roll_back(self, error: Exception, savepoint: Savepoint, command: str) -> bool:
        """Take back a command that has failed, and report it. Return False if the log must be read again."""
        # These roll back item by item, so an error that leaves them is beyond that.
        if command == self.process_due.__name__ or isinstance(error, ReceiptFailed):
            return False
        return contain_run(self._tokens, error, savepoint, command)

    def set_tracer(self, tracer: Tracer | None) -> None:
        """Trace the instances that start from now on, or none."""
        self._tokens.tracer = tracer

    def take_events(self) -> list[Event]:
        """Return and clear the events emitted since the last call."""
        if self._catcher.turns.inboxes.kept:
            self._catcher.turns.inboxes.end_batch()
        events = self._tokens.events
        self._tokens.events = []
        self._tokens.undo_log.commit()
        return events

    def take_process_id(self) -> str:
        """Return the id of the process or lone decision that has run last, or "" if none has since the last call."""
        process_id = self._execution.last_process_id
        self._execution.last_process_id = ""
        return process_id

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
        # The last command may have been rejected after it had its turn.
        self._tokens.admitted_trees.clear()
        if now < self.state.now:
            self._tokens.emit(ClockSetBack(self.state.now - now))
            self._tokens.chains.forget_before(None)
            self.state.now = now
            self._restart_ordering()
        self.state.now = now

    def next_due(self) -> int | None:
        """Return when the next item is due, in ms since 1970. The result may be too early."""
        if self._catcher.turns.kept_late and not self._due_items.housekeeping.is_paused(Task.HOLDS):
            return self.state.now
        try:
            due = self._due_items.find_next()
        except Exception as error:
            if not contain_run(self._tokens, error, take_savepoint(self._tokens), "housekeeping"):
                raise
            due = (self.state.now // _FALLBACK_POLL_MS + 1) * _FALLBACK_POLL_MS
        if self.state.limited_jobs and (freed_at := self._job_limits.find_next()):
            return min(due or freed_at, freed_at)
        return due

    def process_due(self) -> None:
        """Process due timers, deadlines, backoffs, postponed steps and message expiries.

        One call does a limited amount of work, so call again while `next_due` is in the past.

        Raises:
            DueItemFailed: an item failed partway, and could not be rolled back.
        """
        self._job_limits.note_due_check()
        if self._catcher.turns.kept_late:
            # This precedes the timers, one of which may be the deadline for a message that is given back.
            self._due_items.housekeeping.run(Task.HOLDS, self._follow_late_events)
        self._due_items.process()

    def _follow_late_events(self) -> None:
        self._suspensions.follow_late_events()
        self._execution.run()

    def take_kept_inputs(self, inputs: Iterable[KeptInput]) -> None:
        """Let the copy of a tree take inputs (`core.waits.forecasts`)."""
        self._arrivals.take_kept(inputs)
        self._execution.run()

    def set_aside(self, failure: DueItemFailed | ReceiptFailed) -> None:
        """Keep an item that always fails from blocking others. It becomes an incident, or is tried again later."""
        if isinstance(failure, ReceiptFailed):
            self._failed_request = failure.sender, failure.number
            return
        self._due_items.set_aside(failure.key)

    # Other partitions -------------------------------------------------------------------------------------------------

    def receive(self, sender: int, numbered: Iterable[tuple[int, requests.PartitionRequest]]) -> None:
        """Do what another partition has asked, in its order, leaving out what is done already.

        One call does a limited amount of work; `state.received` tells how far it got.

        Raises:
            ReceiptFailed: a request failed partway, and could not be rolled back.
        """
        may_go_on = start_slice(self._tokens)
        for number, request in numbered:
            if not may_go_on():
                return
            if number > self.state.received[sender]:
                if (sender, number) == self._failed_request:
                    # The call ends here, so that a further failure cannot undo this.
                    self._tokens.emit(RequestReceived(sender, number))
                    self._deferred.attempt(self._deferred.set_aside, sender, request)
                    return
                try:
                    self._tokens.emit(RequestReceived(sender, number))
                    self._deferred.receive(sender, request)
                except Exception as error:
                    raise ReceiptFailed(sender, number) from error

    def recover(self, sender: int, number: int, repeated: Iterable[requests.PartitionRequest]) -> None:
        """Do these requests in place of the lost ones up to a number (`core.commands.recovery`)."""
        self._tokens.emit(RequestReceived(sender, number))
        for request in repeated:
            self._deferred.receive(sender, request)
        self._job_limits.settle(repeats=True)

    def send_again(self, receiver: int, missed: Iterable[requests.PartitionRequest]) -> None:
        """Send a partition some of what it has missed (`core.commands.missed_changes`), as much as fits a batch."""
        may_go_on = start_slice(self._tokens)
        for request in missed:
            if not may_go_on():
                return
            self._tokens.written_bytes += len(msgspec.msgpack.encode(request))
            self._tokens.send(receiver, request)

    def settle_job_limits(self) -> bool:
        """Ask for shares of job limits, or give them back. Call this after handing out jobs, until it returns False."""
        return self._job_limits.settle()

    def _fulfil(self, sender: int, request: requests.PartitionRequest) -> None:
        self._catcher.retention.note_request(request)
        match request:
            case requests.AddProcess():
                self._deployments.receive(request)
                self._catcher.format_raising.raise_if_due()
            case requests.AddDecisions() | requests.AddForm():
                self._tokens.written_bytes += len(request.content)
                self._deployments.add_resource(request)
            case requests.DeleteResource():
                adopt_deletion(self._tokens, request.key)
            case requests.Subscribe():
                self._messages.subscribe(request)
            case requests.Unsubscribe():
                self._messages.unsubscribe(request.key, request.name, request.correlation_key)
            case requests.MarkFull():
                take_room_report(self._tokens, request)
            case requests.EraseCopies():
                self._arrivals.drop_messages(set(request.message_keys))
                kept_messages.delete_copies(self._tokens, set(request.message_keys))
            case requests.MarkKey():
                add_marks(self._tokens, [(request.slot, request.time)])
            case requests.ReportDrop():
                stop_for_dropped_event(self._tokens, self._catcher.turns, request.key)
            case requests.ReportExpiry():
                raise_expiry_incident(self._tokens, request.key)
            case requests.FailSubscription():
                fail_subscription(self._tokens, request.key)
            case requests.DeliverMessage():
                self._messages.take_delivery(request)
            case requests.ReturnMessage():
                self._messages.take_back(request.delivery)
            case requests.DeliverToInstance():
                messages_to_all.deliver_to_instance(self._tokens, self._messages, request)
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
            case requests.AskProgress():
                require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
                self._messages.end_empty_backlogs()
                self._catcher.turns.progress.answer(sender, request, self._catcher.turns.lending.list_lent(sender))
            case requests.TellProgress():
                self._catcher.turns.take_answer(sender, request)
            case requests.TellBacklog() | requests.TellServed():
                self._catcher.turns.take_report(sender, request)
            case requests.AskOldest():
                require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
                self._catcher.retention.take_question(sender)
            case requests.TellOldest():
                self._catcher.retention.take_answer(sender, request)
            case requests.AskLoans():
                require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
                if request.deleted_keys:
                    self._arrivals.drop_messages(set(request.deleted_keys))
                    kept_messages.delete_copies(self._tokens, set(request.deleted_keys))
                self._catcher.turns.lending.answer(sender, request)
            case requests.TellLoans():
                self._catcher.turns.lending.take_answer(sender, request)
            case requests.Renumber():
                # The mark asks nothing of the receiver.
                pass
            case _:
                assert_never(request)
        self._execution.run()

    def add_partition(self) -> None:
        """Add the next partition to the cluster. Only the first partition does this."""
        add_partition(self._tokens)

    def spread_start_keys(self, settled: int) -> None:
        """Leave the added partitions their share of new idempotency keys."""
        start_keys.spread_keys(self._tokens, settled)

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

    # Processes ------------------------------------------------------------------------------------------------------

    def deploy(
        self,
        resources: Sequence[tuple[str, bytes]],
        max_format: int = LATEST_FORMAT,
        checked: CheckedFiles | None = None,
        preview_id: str = "",
        choice: DialectChoice = DialectChoice.IF_REFUSED,
        *,
        author: Author | None = None,
        tenant_id: str = "",
    ) -> list[Deployed]:
        """Deploy files atomically. What has not changed keeps its version. Only the first sets `tenant_id`."""
        is_first = deployment_records.is_empty(self.state)
        deployed = self._deployments.deploy(resources, max_format, checked or {}, preview_id, choice)
        if is_first and self.state.controls.tenant_id != tenant_id:
            deployment_records.adopt_tenant(self._tokens, tenant_id, max_format)
        log_deployment(self._tokens, author, deployed)
        self._catcher.format_raising.raise_if_due()
        self._execution.run()
        return deployed

    def deploy_named(
        self,
        models: Sequence[tuple[str, bytes]],
        details: deployment_records.DeploymentDetails,
        max_format: int = LATEST_FORMAT,
        checked: CheckedFiles | None = None,
        *,
        author: Author | None = None,
    ) -> tuple[DeploymentRecorded, list[Deployed]]:
        """Deploy as Camunda 7 does: with a name, a tenant id and any other files."""
        deployment_records.check_record(self._tokens, details, max_format)
        deployed = []
        if models:
            deployed = self.deploy(
                models, max_format, checked, choice=DialectChoice.CAMUNDA7, author=author, tenant_id=details.tenant_id
            )
        return deployment_records.record_deployment(self._tokens, details, deployed, max_format), deployed

    def delete_deployment(self, key: int, unused: Collection[int], *, author: Author | None = None) -> list[int]:
        """Delete a deployment, and return the keys of the versions that have gone with it."""
        versions = deployment_records.delete_deployment(self._tokens, self._catcher, key, unused, author)
        self._execution.run()
        return versions

    def find_process(self, process_id: str, process_key: int) -> Process:
        """Return a version by its key, or else the latest one. Raises `CommandRejected`."""
        return self._deployments.find_process(process_id, -1, process_key)

    @property
    def imports(self) -> Imports:
        """The commands of an import from Camunda 7, whose code few nodes need."""
        from flowplane_engine.core.imports.phases import Imports  # noqa: PLC0415

        return Imports(self._tokens, self._catcher, self._suspensions, self._execution.run)

    def run_import[T](self, command: Callable[[Imports], T]) -> T:
        """Run one of those commands."""
        return command(self.imports)

    def plan_deployment(self, read: list[tuple[str, Model]], max_format: int = LATEST_FORMAT) -> DeploymentPlan:
        """Refuse as `deploy` would, but change nothing."""
        return self._deployments.plan(read, max_format)

    def check_file(self, name: str, models: list[Model]) -> None:
        """Refuse a file that no deployment would accept."""
        self._deployments.check_file(name, models)

    def delete_resource(self, key: int, max_format: int = LATEST_FORMAT, *, author: Author | None = None) -> None:
        """Delete a version of a process, a DMN file or a form."""
        delete_resource(self._tokens, self._catcher, key, max_format)
        log_deletion(self._tokens, author, key)
        self._execution.run()

    def pause_process(
        self, process_id: str, max_format: int = LATEST_FORMAT, *, is_paused: bool = True, author: Author | None = None
    ) -> None:
        """Hold the jobs, timers and postponed steps of a process in all versions, or release them."""
        self._deployments.find_process(process_id, -1, 0)
        if is_paused:
            paused = self.state.paused | {process_id}
        else:
            paused = self.state.paused - {process_id}
        with logging_changes(self._tokens, author, ChangeKind.PROCESS_PAUSE):
            change_controls(self._tokens, replace(self.state.controls, paused=tuple(sorted(paused))), max_format)

    def set_limits(
        self, limits: Mapping[str, int], max_format: int = LATEST_FORMAT, *, author: Author | None = None
    ) -> None:
        """Change some of the `Limits` of `core.limits.memory_limits`. A value of 0 restores the default."""
        with logging_changes(self._tokens, author, ChangeKind.LIMITS):
            change_controls(self._tokens, replace(self.state.controls, **limits), max_format)

    def set_time_zone(
        self, zone: str, max_format: int = LATEST_FORMAT, *, preview_id: str = "", author: Author | None = None
    ) -> ZonePreview:
        """Change the time zone of Camunda 7's models."""
        with logging_changes(self._tokens, author, ChangeKind.TIME_ZONE):
            return change_zone(self._tokens, zone, max_format, preview_id)

    def change_settings(
        self, settings: Mapping[str, object], max_format: int = LATEST_FORMAT, *, author: Author | None = None
    ) -> None:
        """Change some of the settings of `core.commands.engine_settings`."""
        with logging_changes(self._tokens, author, ChangeKind.ENGINE_SETTINGS):
            change_settings(self._tokens, settings, max_format)

    def set_job_limit(
        self,
        job_type: str,
        limit: JobAmount,
        max_format: int = LATEST_FORMAT,
        *,
        author: Author | None = None,
        unchanged: tuple[str, ...] = (),
    ) -> None:
        """Limit a job type in the whole cluster, or remove its limit with `NO_JOBS`."""
        with logging_changes(self._tokens, author, ChangeKind.JOB_LIMIT):
            self._job_limits.set_limit(job_type, limit, max_format, unchanged)

    def change_cluster_variable(
        self,
        variable: ClusterVariable,
        expected_version: str = "",
        max_format: int = LATEST_FORMAT,
        *,
        author: Author | None = None,
    ) -> ClusterVariable:
        """Set or delete a cluster variable, and return it."""
        with logging_changes(self._tokens, author, ChangeKind.CLUSTER_VARIABLE):
            return change_variable(self._tokens, variable, expected_version, max_format)

    def store_job_type_list(
        self,
        client_id: str,
        job_types: list[str],
        next_revision: int,
        max_format: int = LATEST_FORMAT,
        *,
        author: Author | None = None,
    ) -> requests.JobTypeList:
        """Limit a credential to job types, and return its list."""
        with logging_changes(self._tokens, author, ChangeKind.JOB_TYPES):
            return store_list(self._tokens, client_id, job_types, next_revision, max_format)

    def drop_job_type_lists(self, min_revisions: Mapping[str, int], max_format: int = LATEST_FORMAT) -> None:
        """Delete the lists of credentials that are older than these revisions."""
        drop_lists(self._tokens, min_revisions, max_format)

    def erase_changes(self, ids: set[int], *, with_names: bool) -> None:
        """Erase the values of entries in the change log."""
        erase_changes(self._tokens, ids, with_names=with_names)

    def change_freeze(self, freeze: Freeze, max_format: int = LATEST_FORMAT) -> None:
        """Record that the partition is frozen for a move, or no longer is. The node runs no other command between."""
        require_format(self._tokens, CONTROLS_FORMAT, max_format)
        self._tokens.emit(FreezeChanged(freeze))

    def purge_log(self, padding: bytes, max_format: int = LATEST_FORMAT) -> None:
        """Pad the log or, without padding, have every replica take a snapshot."""
        purge_log(self._tokens, padding, max_format)

    def evaluate_decision(
        self, decision_id: str, decision_key: int, variables: bytes
    ) -> tuple[Decision, Evaluation, int]:
        """Evaluate a decision by its key, or else its latest version. The last result is the evaluation's key."""
        decision = self._deployments.find_decision(decision_id, decision_key)
        self._execution.last_process_id = decision.id
        variables, types = detach_types(variables)
        zone = select_zone(decision, self.state.controls.time_zone)
        context = Context({}, self.state.now, self.state.cluster_variables.platform, zone)
        for_camunda7 = decision.file.is_camunda7
        typed = select_typed(variables, types or {})
        try:
            context.variables = read_variables(variables, typed, zone, context, for_camunda7=for_camunda7)
        except EvaluationError as error:
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"The variables are invalid: {error}.") from None
        evaluation = evaluate(decision, context, typed)
        # They refer to the context, and a cycle would keep both in memory.
        context.variables = {}
        return decision, evaluation, record_evaluation(self._tokens, 0, decision, evaluation)

    # Process instances ----------------------------------------------------------------------------------------------

    def create_instance(
        self,
        process_id: str = "",
        variables: bytes = NO_VARIABLES,
        *,
        version: int = -1,
        process_key: int = 0,
        start_at: Sequence[str] = (),
        traceparent: str = "",
        business_id: str = "",
        tags: tuple[str, ...] = (),
        ends_after: tuple[str, ...] = (),
        fingerprint: bytes = b"",
    ) -> ElementInstance:
        """Start an instance, at its start event or at the elements named. `traceparent` is the caller's.

        With a `fingerprint`, first ask `State.start_keys` whether this is a repeat, which needs no command.
        """
        process = self._deployments.find_process(process_id, version, process_key)
        if process.root.start is None and not start_at:
            raise CommandRejected(
                RejectionCode.INVALID_STATE,
                f"The process {process.id!r} has no start event without a trigger: "
                "a message, timer, signal or condition starts it.",
            )
        self._tokens.budgets.check_start(process.id)
        paths = [self._modifier.find_path(process.root, element_id) for element_id in start_at]
        if fingerprint:
            start_keys.admit_key(self._tokens)
        if ends_after:
            for element_id in ends_after:
                find_element(process, element_id)
            require_format(
                self._tokens, CONTROLS_FORMAT, self._tokens.host.find_common_format(), "Runtime instructions"
            )
        if process.root.start and (settings := process.root.start.camunda7):
            variables = type_submission(settings.fields, variables, {}, self.state.controls.time_zone)
        traceparent = self._tokens.choose_traceparent(variables, traceparent)
        instance = self._tokens.start(
            process,
            variables,
            traceparent=traceparent,
            business_id=business_id,
            tags=tags,
            ends_after=ends_after,
            fingerprint=fingerprint,
        )
        # A new tree has no earlier input.
        self._tokens.admitted_trees.add(instance.key)
        if paths:
            self._tokens.steps.append((instance, Step.BEGIN))
        else:
            self._tokens.begin(instance)
        for path in paths:
            self._modifier.enter_path(instance, path)
        self._execution.run()
        return instance

    def start_at_event(self, event: Element, variables: bytes, business_id: str) -> ElementInstance:
        """Start an instance as if one of its start events had occurred. Only a scratch engine does this."""
        instance = self._catcher.start_instance(event, variables, business_id=business_id)
        self._execution.run()
        return instance

    def evaluate_conditions(self, variables: bytes, process_key: int = 0) -> list[ElementInstance]:
        """Start an instance for each conditional start event that holds, in one version or in all latest ones."""
        processes: Collection[Process]
        if process_key:
            processes = [self._deployments.find_process("", -1, process_key)]
        else:
            processes = self.state.latest.values()
        instances = self._conditions.start_instances(processes, variables)
        self._execution.run()
        return instances

    def activate_ad_hoc_elements(
        self, key: int, elements: Sequence[tuple[str, bytes]], *, cancels_remaining: bool = False
    ) -> None:
        """Activate elements of an ad hoc subprocess, given as (id, variables).

        `key` names the subprocess, or a process instance in which only one active subprocess has these elements.
        `cancels_remaining` first terminates all that is active in it.
        """
        if cancels_remaining and (instance := self.state.find_instance(key)):
            self._catcher.turns.check_repair(instance)
        self._ad_hoc.activate(key, elements, cancels_remaining=cancels_remaining)
        self._execution.run()

    def cancel_instance(self, key: int, skips_listeners: bool = False) -> None:
        """Cancel a process instance and everything in it."""
        instance = self._find_process_instance(key)
        check_can_end(instance)
        self._suspensions.discard(instance)
        self._tokens.terminate(instance, skips_listeners=skips_listeners)
        self._execution.run()

    def cancel_instances(self, keys: MutableSequence[int]) -> int:
        """Take some keys of top-level instances from a list, cancel the running ones, and return their number."""
        count = 0
        may_go_on = start_slice(self._tokens)
        while keys and may_go_on():
            if instance := self.state.find_instance(keys.pop()):
                self._suspensions.discard(instance)
                # A second cancellation skips the listeners: those without a worker must not keep a cluster full.
                self._tokens.terminate(instance, skips_listeners=instance.is_cancelled)
                self._execution.run()
                count += 1
        return count

    def assign_business_id(self, key: int, business_id: str) -> None:
        """Give a top-level instance its first business id. A repeat changes nothing."""
        instance = self._find_process_instance(key)
        if check_assignment(self._tokens, instance, business_id):
            # The steps of earlier inputs may read the id.
            self._catcher.turns.check_repair(instance)
            assign(self._tokens, instance, business_id)
            self._execution.run()

    def suspend_instance(self, key: int) -> bool:
        """Let the whole tree of a process instance stand still. Return False if it is suspended already."""
        has_changed = self._suspensions.suspend(self._find_process_instance(key).root)
        self._execution.run()
        return has_changed

    def resume_instance(self, key: int, *, shifts_timers: bool = False) -> bool:
        """Let the tree of a process instance continue. Return False if it is not suspended."""
        has_changed = self._suspensions.resume(self._find_process_instance(key).root, shifts_timers=shifts_timers)
        self._execution.run()
        return has_changed

    def count_overdue_timers(self, key: int, now: int, *, shifts_timers: bool = False) -> int:
        """Count the timers that a resumption would fire now, by resuming a copy. This changes nothing."""
        instance = self.state.find_instance(key)
        if instance is None or instance.root.suspension is None:
            return 0
        copy = Engine(copy_tree(self.state, instance.root))
        copy.take_over(MemoryLimits(), StaticHost(has_real_clock=True))
        copy.set_time(max(now, self.state.now))
        fired: set[int] = set()
        copy._catcher.fired_timers = fired
        copy.resume_instance(key, shifts_timers=shifts_timers)
        Budgeted(copy).run_until((copy.state.now, 0))
        # These only wait for a late job.
        held = {wait.key for wait in copy.state.waits.values() if isinstance(wait, Timer) and wait.is_held}
        return len(fired | held)

    def modify_instance(self, key: int, modification: Modification) -> None:
        """Activate some elements of a running instance and terminate others."""
        instance = self._find_process_instance(key)
        if modification.has_variables:
            self._catcher.turns.check_repair(instance)
        self._modifier.modify(instance, modification)
        self._execution.run()

    def start_by_instructions(
        self,
        process_id: str,
        process_key: int,
        instructions: Instructions,
        variables: bytes,
        *,
        business_id: str,
        traceparent: str,
    ) -> ElementInstance:
        """Follow Camunda 7's start instructions. A plain start of a Camunda 8 model keeps its rules."""
        process = self._deployments.find_process(process_id, -1, process_key)
        if not process.is_camunda7 and (start_at := instructions.list_plain_starts()):
            return self.create_instance(
                "",
                variables,
                process_key=process.key,
                start_at=start_at,
                business_id=business_id,
                traceparent=traceparent,
            )
        return self._instructor.start(process, instructions, variables, business_id, traceparent)

    def follow_instructions(self, key: int, instructions: Instructions) -> None:
        """Modify a running instance as Camunda 7 does."""
        self._instructor.modify(self._find_process_instance(key), instructions)

    def migrate_by_plan(self, key: int, plan: ExactPlan, variables: bytes) -> None:
        """Migrate a running instance as Camunda 7 does."""
        target = self._deployments.find_process("", -1, plan.target_key)
        self._migrator.follow_plan(self._find_process_instance(key), target, plan, variables)
        self._execution.run()

    def migrate_instance(
        self, key: int, target_process_key: int, element_ids: Mapping[str, str], renewed: Collection[str] = ()
    ) -> None:
        """Migrate to another version. The elements in `renewed` get its timers, messages, signals and job types."""
        instance = self._find_process_instance(key)
        target = self._deployments.find_process("", -1, target_process_key)
        self._migrator.migrate(instance, target, element_ids, renewed)
        self._execution.run()

    def check_migration(
        self, instance: ElementInstance, target: Process, element_ids: Mapping[str, str], renewed: Collection[str] = ()
    ) -> list[Notice]:
        """Refuse as `migrate_instance` would, but change nothing. The target need not be deployed."""
        return self._migrator.check(instance, target, element_ids, renewed)

    def set_variables(
        self, scope_key: int, variables: bytes, *, is_local: bool = False, can_wait: bool = True
    ) -> PendingChange | None:
        """Write variables to this scope, or each to the nearest scope that has one of its name.

        A write that is computed from the present values cannot wait for its turn, and is refused instead.
        """
        turns = self._catcher.turns
        change = set_variables(self._tokens, turns, scope_key, variables, is_local=is_local, can_wait=can_wait)
        self._execution.run()
        return change

    def note_change(self, key: int, change_id: str, *, is_complete: bool) -> None:
        """Remember that a process instance has got a change of variables, which must not be repeated."""
        note_change(self._tokens, key, change_id, is_complete=is_complete)

    def fire_timer(self, key: int, is_job: bool = False) -> None:
        """Fire a timer before it is due (`EventCatcher.fire_early`). Only a job can be a start event's timer."""
        timer = find_waiting_timer(self.state, key, may_start=is_job)
        self._catcher.turns.check_early_timer(timer)
        self._catcher.fire_early(timer, is_job=is_job)
        self._execution.run()

    def move_timers(self, move: TimerMove) -> None:
        """Give some timers of one process instance or tree another due time."""
        move_timers(self._tokens, self._catcher.turns, move)
        self._execution.run()

    def release_timer(self, key: int) -> None:
        """Let a held timer fire, although another partition may have an earlier message or signal."""
        release_timer(self._tokens, self._catcher.turns, key)

    def release_backlog(self, key: int) -> None:
        """Let a subscription's wait end, although a partition that does not answer has earlier messages for it."""
        release_backlog(self._tokens, self._catcher.turns, key)

    def explain_wait(self, key: int) -> WaitReason | None:
        """Return why the tree of a process instance does not take its earliest input. This changes nothing."""
        return self._catcher.turns.explain(self._find_process_instance(key).root)

    def _find_process_instance(self, key: int) -> ElementInstance:
        instance = self.state.find_instance(key)
        if instance is None or not instance.is_process_instance:
            raise CommandRejected(
                RejectionCode.NOT_FOUND, f"No running process instance has the key {key}: it may have ended."
            )
        return instance

    # Jobs and incidents ---------------------------------------------------------------------------------------------

    def activate_jobs(
        self,
        job_type: str,
        limit: int,
        timeout_ms: int,
        worker: str = "",
        keys: Sequence[int] = (),
        lease_seed: str = "",
    ) -> list[Job]:
        """Activate up to `limit` jobs for a worker until the timeout: the first ones, or those among `keys`."""
        jobs = self._jobs.activate(job_type, limit, timeout_ms, worker, keys)
        if lease_seed:
            lease_jobs(self._tokens, jobs, lease_seed)
        return jobs

    def job_headers(self, job: Job) -> bytes:
        """Return the headers for a job's worker as JSON."""
        tracer = self._tokens.tracer
        if tracer is None:
            return job.headers
        return tracer.add_header(job)

    def job_variables(self, job: Job, names: Collection[str] = ()) -> bytes:
        """Return a job's variables as JSON: all of them, or those named."""
        if names:
            visible = join(values.select_visible(self.state.open_scopes, job.owner, names))
        else:
            visible = values.visible_json(job.owner)
        if job.listener_event and (listening := job.owner.listening) and listening.variables != NO_VARIABLES:
            # A task listener must see the variables that it is asked to accept or deny.
            proposed, _ = detach_types(listening.variables)
            return merge(visible, values.select(proposed, names))
        return visible

    def complete_job(
        self,
        key: int,
        variables: bytes = NO_VARIABLES,
        result: JobResult = NO_RESULT,
        action: str = "",
        lease: str = ANY_LEASE,
        business_id: str = "",
    ) -> PendingChange | None:
        """Complete a job with its result and continue the process. `action` is for the listeners of a user task.

        The job's instance gets the `business_id`. If either is refused, neither happens.
        """
        check_lease(self.state, key, lease)
        job = self.state.find_wait(key) if business_id else None
        is_new_id = job is not None and check_assignment(self._tokens, job.owner.process_instance, business_id)
        change = self._jobs.complete(key, variables, result, action)
        if job is not None and is_new_id:
            assign(self._tokens, job.owner.root, business_id)
        self._execution.run()
        return change

    def fail_job(
        self,
        key: int,
        retries: int,
        retry_back_off_ms: int = 0,
        message: str = "",
        variables: bytes = NO_VARIABLES,
        *,
        is_manual: bool = False,
        lease: str = ANY_LEASE,
    ) -> None:
        """Schedule a retry of a job, or raise an incident. A person may also fail one that no worker has."""
        check_lease(self.state, key, lease)
        self._jobs.fail(key, retries, retry_back_off_ms, message, variables, is_manual=is_manual)
        self._execution.run()

    def throw_error(
        self, key: int, code: str, message: str = "", variables: bytes = NO_VARIABLES, lease: str = ANY_LEASE
    ) -> None:
        """Raise a BPMN error out of a job."""
        check_lease(self.state, key, lease)
        self._jobs.throw_error(key, code, message, variables)
        self._execution.run()

    def work_on_external_task(self, key: int, work: ExternalWork) -> None:
        """Complete, fail or change a job by Camunda 7's rules."""
        work_on_external_task(self._tokens, self._jobs, key, work)
        self._execution.run()

    def release_job(self, key: int) -> None:
        """Release an activated job that was not delivered to its worker."""
        self._jobs.release(key)

    def end_backoffs(self, keys: Sequence[int]) -> None:
        """Let failed jobs run again now. They keep their retries."""
        self._jobs.end_backoffs(keys)

    def update_job_retries(self, key: int, retries: int, lease: str = ANY_LEASE) -> None:
        """Set a job's remaining retries."""
        check_lease(self.state, key, lease)
        self._jobs.update_retries(key, retries)

    def update_job_timeout(self, key: int, timeout_ms: int, lease: str = ANY_LEASE) -> None:
        """Set a new deadline for an activated job, counted from now."""
        check_lease(self.state, key, lease)
        self._jobs.update_timeout(key, timeout_ms)

    def resolve_incident(self, key: int) -> None:
        """Resolve an incident and retry the failed step."""
        check_retry(self._tokens, self._catcher.turns, key)
        resolve_incident(self._tokens, key)
        self._execution.run()

    # User tasks -----------------------------------------------------------------------------------------------------

    def change_user_task(
        self,
        key: int,
        changes: Mapping[str, str],
        max_format: int = LATEST_FORMAT,
        *,
        only_if_unassigned: bool = False,
        action: str = "",
    ) -> PendingChange | None:
        """Set attributes of a user task (`languages.bpmn.assignments`); "" removes one."""
        task = user_tasks.find_user_task(self.state, key)
        change = user_tasks.change_user_task(
            self._tokens, task, changes, max_format, only_if_unassigned=only_if_unassigned, action=action
        )
        self._execution.run()
        return change

    def complete_user_task(self, key: int, variables: bytes = NO_VARIABLES, action: str = "") -> PendingChange | None:
        """Complete a user task with its result and continue the process."""
        return self.complete_job(user_tasks.find_user_task(self.state, key).key, variables, action=action)

    def work_on_task(self, key: int, work: task_work.TaskWork, max_format: int = LATEST_FORMAT) -> PendingChange | None:
        """Claim, change or complete a user task of either kind, if its caller may."""
        change = task_work.work_on_task(self._tokens, self._jobs, key, work, max_format)
        self._execution.run()
        return change

    # Attachments ----------------------------------------------------------------------------------------------------

    def begin_attachment(self, new: Attachment) -> Attachment:
        """Begin an upload, and return it with its keys."""
        return attachments.begin_upload(self._tokens, new)

    def continue_attachment(self, key: int, piece_key: int, content: bytes) -> None:
        """Add an upload's next piece."""
        attachments.continue_upload(self._tokens, key, piece_key, content)

    def delete_attachments(self, names: MutableSequence[int | str]) -> int:
        """Take some keys or ids from a list, delete their attachments, and return how many were deleted."""
        return attachments.delete_some(self._tokens, names)

    # Messages and signals -------------------------------------------------------------------------------------------

    def publish_message(
        self,
        name: str,
        correlation_key: str = "",
        variables: bytes = NO_VARIABLES,
        ttl_ms: int = 0,
        message_id: str = "",
        traceparent: str = "",
        business_id: str = "",
    ) -> int:
        """Publish a message and return its key. It is buffered for `ttl_ms` for later subscribers.

        The message must belong to this partition (`core.partitioning`).
        """
        key = self._messages.publish(
            name, correlation_key, variables, ttl_ms, message_id, traceparent, business_id=business_id
        )
        self._execution.run()
        return key

    def correlate_message(
        self,
        name: str,
        correlation_key: str,
        variables: bytes = NO_VARIABLES,
        traceparent: str = "",
        business_id: str = "",
    ) -> Correlation:
        """Give a message to the instances that wait for it here. `deliver_message` reaches other partitions."""
        correlation = self._messages.correlate_now(name, correlation_key, variables, traceparent, business_id)
        self._execution.run()
        return correlation

    def start_by_message(
        self, process_id: str, name: str, variables: bytes, business_id: str, traceparent: str
    ) -> ElementInstance:
        """Start one process at its start event for a message. No correlation key is locked."""
        instance = self._messages.start_process(process_id, name, variables, business_id, traceparent)
        self._execution.run()
        return instance

    def deliver_message(self, subscription_key: int, variables: bytes, message_key: int) -> list[int]:
        """Give a message to a subscription. Return a list with its process instance's key, if it took the message."""
        instance_keys = self._messages.deliver(subscription_key, variables, message_key)
        self._execution.run()
        return instance_keys

    def delete_kept_messages(self, root_key: int, message_keys: set[int]) -> None:
        """Delete a suspended tree's copies of some messages."""
        kept_messages.delete_from_tree(self._tokens, root_key, message_keys)
        self._execution.run()

    def erase_kept_messages(self, message_keys: list[int]) -> None:
        """Delete all copies of some messages in suspended or stopped trees, also on the other partitions."""
        self._arrivals.drop_messages(set(message_keys))
        kept_messages.erase_copies(self._tokens, message_keys)
        self._execution.run()

    def send_to_all(
        self, message: requests.DirectMessage, receivers: Mapping[int, list[int]], process_ids: Sequence[str]
    ) -> list[ElementInstance]:
        """Give a message to subscriptions on any partitions, start processes with it, and return their instances."""
        started = messages_to_all.send_to_all(self._tokens, self._messages, message, receivers, process_ids)
        self._execution.run()
        return started

    def delete_messages(self, keys: MutableSequence[int]) -> int:
        """Take some keys from a list, delete their buffered messages, and return how many were deleted."""
        count = 0
        may_go_on = start_slice(self._tokens)
        taken = set()
        while keys and may_go_on():
            key = keys.pop()
            taken.add(key)
            if self.state.find_message(key):
                self._tokens.emit(MessageExpired(key, is_deleted=True))
                count += 1
        self._deferred.drop(taken)
        self._catcher.turns.lending.recall(taken)
        if self.state.holds:
            self._arrivals.drop_messages(taken)
            self._execution.run()
        return count

    def broadcast_signal(self, name: str, variables: bytes = NO_VARIABLES) -> int:
        """Deliver a signal to all subscribers and return a key for the client."""
        self._catcher.broadcast(name, variables)
        key = self.state.next_key()
        self._tokens.emit(SignalBroadcast(key, name))
        self._execution.run()
        return key
