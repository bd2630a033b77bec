"""The state of a partition. Only events change it, and `apply_all` decides nothing: it stores what an event says.

Everything that is active is an element instance in one tree, whose roots are process instances. What an instance waits
for is attached to it: jobs, timers, subscriptions, incidents. The other tables are indexes, made from these.
They lack what is paged out: see `core.paging.pages`.
"""

from __future__ import annotations

from collections import deque
from sys import intern
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from flowplane_engine.core.paging.pages import Pages
from flowplane_engine.core.partitioning import (
    ALL_OTHERS,
    FIRST_PARTITION,
    PARTITION_SHIFT,
    partition_of_key,
    partition_of_message,
)
from flowplane_engine.core.records import events as e
from flowplane_engine.core.records.changes import Change
from flowplane_engine.core.records.freeze import NO_FREEZE
from flowplane_engine.core.records.import_rows import ImportLedger
from flowplane_engine.core.records.requests import (
    NO_JOBS,
    Controls,
    DeleteResource,
    JobAmount,
    PartitionRequest,
    SetClusterVariables,
)
from flowplane_engine.core.state.attachment_table import AttachmentTable
from flowplane_engine.core.state.due_times import DueTimes
from flowplane_engine.core.state.formats import FLOW_CONTROL_FORMAT, OUTAGES_FORMAT
from flowplane_engine.core.state.import_appliers import find_import_appliers
from flowplane_engine.core.state.order_appliers import OrderAppliers, shift_order
from flowplane_engine.core.state.start_key_table import StartKeyTable
from flowplane_engine.core.state.untimed_changes import UntimedChanges
from flowplane_engine.core.tables.catalogue import VersionCatalogue
from flowplane_engine.core.tables.change_log import add_change
from flowplane_engine.core.tables.cluster_variables import ClusterVariables
from flowplane_engine.core.tables.holds import Hold, KeptSignals, Suspension
from flowplane_engine.core.tables.instances import (
    ELEMENT_BYTES,
    ConditionSubscription,
    ElementInstance,
    Incident,
    Job,
    MessageSubscription,
    PostponedStep,
    SignalSubscription,
    Timer,
    Wait,
    element_of,
)
from flowplane_engine.core.tables.job_queue import JobQueue, rank_priority, read_priority
from flowplane_engine.core.tables.job_shares import JobShare, JobShares
from flowplane_engine.core.tables.loans import Loans
from flowplane_engine.core.tables.loop_progress import LoopProgress
from flowplane_engine.core.tables.message_buffer import Message, MessageBuffer, reaches
from flowplane_engine.core.tables.outbox import Outbox
from flowplane_engine.core.tables.process_versions import ProcessVersions
from flowplane_engine.core.tables.resources import Resources
from flowplane_engine.core.tables.snapshot_rows import ProcessRow
from flowplane_engine.core.tables.start_keys import FirstStart
from flowplane_engine.core.tables.topics import FEW_ENTRIES, Subscriptions, Topic, discard
from flowplane_engine.core.variables.copies import read_copies
from flowplane_engine.core.variables.open_variables import OpenScopes
from flowplane_engine.core.variables.scopes import ancestors_of
from flowplane_engine.core.variables.types import change_types
from flowplane_engine.languages.bpmn.graph import Behavior, ResourceKind
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.languages.variable_json import NO_VARIABLES, append_item, join, split_list

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from flowplane_engine.core.records.requests import Subscribe
    from flowplane_engine.languages.bpmn.graph import Condition, Element, Process

HOUR_MS = 3_600_000
# A little over a year. Billing reads the counts much sooner.
HOURS_KEPT = 10_000
_EMPTY_ELEMENT_BYTES = ELEMENT_BYTES + len(NO_VARIABLES)
# The field with which an event names what it changes.
_TARGETS = {
    kind: next((name for name in ("parent_key", "owner_key", "key") if name in kind.__struct_fields__), "")
    for kind in e.EVENTS
}


def find_target(event: e.Event) -> int:
    """Return the key of the element instance, wait or message that an event changes, or 0."""
    return getattr(event, _TARGETS[type(event)], 0)


class State:
    """All tables of one partition."""

    def __init__(self, partition: int = 1, partitions: int = 1) -> None:
        """Begin with the number of partitions that the cluster was created with."""
        self.pages: Pages = Pages(self)
        self.last_key: int = partition << PARTITION_SHIFT
        # The lowest data format that can hold this state, apart from the layout.
        self.format: int = 1
        self.controls: Controls = Controls()
        self.instances: dict[int, ElementInstance] = {}
        self.waits: dict[int, Wait] = {}
        self.messages = MessageBuffer()
        self.last_rank = 0
        self.ready_jobs: dict[str, JobQueue] = {}
        self.cluster_variables = ClusterVariables()
        # Only the first partition has a change log. Each entry makes a new list.
        self.changes: list[Change] = []
        self.job_shares = JobShares()
        # For each job type with a limit: the keys of the activated jobs in memory.
        self.limited_jobs: dict[str, set[int]] = {}
        self.user_tasks: dict[int, Job] = {}
        self.message_subscriptions: Subscriptions[MessageSubscription] = Subscriptions(is_by_key=True)
        self.signal_subscriptions: dict[str, dict[int, SignalSubscription]] = {}
        # Conditions are listed under each scope whose variables they see, so that a write need not search for them.
        self.condition_subscriptions: dict[int, dict[Condition, dict[int, ConditionSubscription]]] = {}
        self.due: DueTimes = DueTimes(self.waits, self.messages, self.pages)
        # The ids of the paused processes, and the keys of the instance trees that an incident stops.
        self.paused: frozenset[str] = frozenset()
        self.stopped: set[int] = set()
        # The suspended trees in memory, by their keys.
        self.suspended: dict[int, Suspension] = {}

        self.partition: int = partition
        self.partitions = self.message_partitions = partitions
        # In ms since 1970. Set by the node before a command, and from the records when these are read again.
        self.now: int = 1
        self.freeze = NO_FREEZE
        # The node resets this when it begins a snapshot.
        self.wants_snapshot = False
        self.catalogue: VersionCatalogue = VersionCatalogue()
        self.deployments: dict[int, e.DeploymentRecorded] = {}
        self.resources = Resources(self.catalogue)
        self.processes: ProcessVersions = ProcessVersions(self.catalogue)
        self.attachments = AttachmentTable(self)
        self.latest: dict[str, Process] = {}
        self.open_scopes: OpenScopes = OpenScopes()
        # The number of process instances started in each hour since 1970, for billing.
        self.started_by_hour: dict[int, int] = {}
        self.start_keys = StartKeyTable(self.pages)
        # For each other partition: the requests for it, and the number of its last request that took effect here.
        self.outboxes: dict[int, Outbox] = {other: Outbox() for other in range(1, partitions + 1) if other != partition}
        self.received = dict.fromkeys(self.outboxes, 0)
        # Instances on other partitions that wait for messages of this one, by name and correlation key.
        self.remote_subscriptions: Subscriptions[Subscribe] = Subscriptions()
        self.signals: deque[e.SignalPostponed] = deque()
        # The backlogs by the keys of their subscriptions. The first backlog has waited for the longest time.
        self.backlogs: dict[int, e.BacklogPostponed] = {}
        # Those that other partitions have reported for subscriptions of this one.
        self.remote_backlogs: dict[int, e.RemoteBacklogNoted] = {}
        # What waits for its turn, by the key of its timer or subscription. That may be paged out.
        self.holds: dict[int, Hold] = {}
        self.kept_signals = KeptSignals()
        self.suspension_marks: dict[int, int] = {}
        # The loans by partition, and the topics of lent or held messages for which another partition waits.
        self.loans: dict[int, Loans] = {}
        self.shared_topics: set[int] = set()
        self.deferred_requests: list[e.RequestDeferred] = []
        # These have failed while the data format could not store them. Only the leader's memory has them.
        self.skipped_requests: list[e.RequestDeferred] = []
        # When a tree was last stopped or continued, or a pause has begun or ended whose times `Controls.pauses` lacks.
        self.untimed_changes: UntimedChanges = UntimedChanges()
        # The erased trees that older data has brought back (`core.commands.erased_trees`).
        self.erased_roots: set[int] = set()
        self.import_ledger = ImportLedger()

        # Message name -> process id -> the start event that it triggers, of the latest version.
        self.message_starts: dict[str, dict[str, Element]] = {}
        # Process id -> message name -> the last key before such messages began to start it. Older ones never do.
        self.starts_after: dict[str, dict[str, int]] = {}
        # (process id, correlation key) -> the instance that a message has started with it.
        self.locked_keys: dict[tuple[str, str], int] = {}
        # (process id, business id) -> the top-level instance that locks this id (`core.flow.business_ids`).
        self.locked_ids: dict[tuple[str, str], int] = {}
        self.appliers = self._find_appliers()

    def apply_all(self, events: Iterable[e.Event]) -> None:
        """Apply events from the log."""
        appliers = self.appliers
        is_paged = self.pages.totals.pages
        instances = self.instances
        waits = self.waits
        for event in events:
            if is_paged:
                key = getattr(event, _TARGETS[type(event)], 0)
                if key not in instances and key not in waits:
                    self.pages.load(key)
            appliers[type(event)](event)

    def next_key(self) -> int:
        """Return the key for the next event that needs one."""
        return self.last_key + 1

    def count_elements(self) -> int:
        """Count the active element instances."""
        return len(self.instances) + self.pages.count("elements").get((), 0)

    def find_instance(self, key: int) -> ElementInstance | None:
        """Return an active element instance, which is loaded if need be. A definition's key gives None."""
        self.pages.load(key)
        if key in self.processes:
            return None
        return self.instances.get(key)

    def find_wait(self, key: int) -> Wait | None:
        """Return a wait, which is loaded if need be."""
        if key not in self.waits:
            self.pages.load(key)
        return self.waits.get(key)

    def find_message(self, key: int) -> Message | None:
        """Return a message that is kept, which is loaded if need be."""
        self.pages.load(key)
        return self.messages.get(key)

    def list_buffered(
        self,
        process_id: str,
        topic: Topic,
        *,
        after: int = 0,
        count: int = FEW_ENTRIES,
        at: int = 0,
        business_id: str | None = None,
    ) -> Iterator[Message]:
        """Return the messages after a key that a process has not got, and that are unexpired `at` a time, or now.

        Beyond the first `count` messages or 8 MB, those on disk may be missing. For `business_id`, see `reaches`.
        """
        if self.pages.totals.pages:
            # A search from an earlier time shares no cursor. It is needless once the expired messages are in memory.
            first = self.pages.find_due(with_timers=False)
            has_expired = at < self.now and first is not None and first[0] <= self.now
            self.pages.load_messages(process_id, topic, after, count, at if has_expired else 0, business_id=business_id)
        messages = self.messages.list_new_for(process_id, topic)
        if self.messages.by_business_id:
            messages = filter(lambda message: reaches(message, business_id), messages)
        return filter(lambda message: message.key > after and message.expires_at > (at or self.now), messages)

    def find_holder(self, process_id: str, correlation_key: str) -> int | None:
        """Return the key of the running instance that a message with this correlation key has started."""
        if not correlation_key:
            return None
        if key := self.locked_keys.get((process_id, correlation_key)):
            return key
        return next((key for _, key, _ in self.pages.list_entries("locks", process_id, correlation_key)), None)

    def find_id_holder(self, process_id: str, business_id: str) -> int | None:
        """Return the key of the running instance of a process that locks a business id."""
        if key := self.locked_ids.get((process_id, business_id)):
            return key
        return next((key for _, key, _ in self.pages.list_entries("id locks", process_id, business_id)), None)

    def find_remote_home(self, correlation_key: str) -> int:
        """Return the partition that messages with this correlation key belong to, or 0 if it is this one."""
        if not self.outboxes:
            return 0
        home = partition_of_message(correlation_key, self.message_partitions)
        if home == self.partition:
            return 0
        return home

    def _find_appliers(self) -> dict[type[e.Event], Callable[[Any], None]]:
        return {
            e.ProcessDeployed: self._deploy_process,
            e.InstanceStarted: self._start_instance,
            e.ElementEntered: self._enter_element,
            e.TokenArrived: self._add_token,
            e.ElementLeft: self._leave_element,
            e.VariablesSet: self._set_variables,
            e.VariablesCopied: self._copy_variables,
            e.VariableAppended: self._append_to_variable,
            e.ChangeNoted: self._note_change,
            e.FormerIdSet: self._set_former_id,
            e.BusinessIdAssigned: self._assign_business_id,
            e.LoopStarted: self._start_loop,
            e.LoopItemCompleted: self._complete_item,
            e.LoopEnded: self._end_loop,
            e.ListeningChanged: self._change_listening,
            e.ListenersAdvanced: self._advance_listeners,
            e.CompensationStarted: self._start_compensation,
            e.HandlerUsed: self._use_handler,
            e.JobCreated: self._create_job,
            e.JobActivated: self._activate_job,
            e.JobLeased: self._lease_job,
            e.JobReleased: self._release_job,
            e.JobFailed: self._fail_job,
            e.JobRetriesUpdated: self._update_retries,
            e.JobDeadlineUpdated: self._update_deadline,
            e.JobHeadersChanged: self._change_headers,
            e.ShareReceived: self._receive_share,
            e.ShareReported: self.job_shares.note_report,
            e.ShareUsed: self.job_shares.note_use,
            e.ShareRecorded: self.job_shares.record,
            e.ClusterVariablesSet: self._set_cluster_variables,
            e.TimerStarted: self._start_timer,
            e.TimerRepeated: self._repeat_timer,
            e.MessageSubscribed: self._subscribe_to_message,
            e.SignalSubscribed: self._subscribe_to_signal,
            e.ConditionSubscribed: self._subscribe_to_condition,
            e.ConditionScheduled: self._schedule_condition,
            e.IncidentRaised: self._raise_incident,
            e.StepPostponed: self._postpone_step,
            e.WaitEnded: self._end_wait,
            e.JobDenied: self._end_wait,
            e.JobCancelled: self._end_wait,
            **self.attachments.appliers,
            **self.start_keys.appliers,
            **OrderAppliers(self).appliers,
            **find_import_appliers(self),
            e.MessagePublished: self._publish_message,
            e.MessageCorrelated: lambda event: self.messages.mark_received(event.key, event.process_id),
            e.MessageExpired: lambda event: self.messages.remove(event.key),
            e.ClockSetBack: self._set_clock_back,
            e.ElementMigrated: self._migrate_element,
            e.SignalBroadcast: self._broadcast_signal,
            e.RequestSent: self._send_request,
            e.RequestReceived: self._receive_request,
            e.RequestDeferred: self._defer_request,
            e.DeferralEnded: self._end_deferral,
            e.RequestsDelivered: self._drop_requests,
            e.RemoteSubscribed: self._add_remote_subscription,
            e.RemoteUnsubscribed: self._remove_remote_subscription,
            e.MessageReturned: lambda event: self.messages.mark_returned(event.key, event.process_id),
            e.FormatRaised: self._raise_format,
            e.ResourceDeployed: self._deploy_resource,
            e.ResourceDeleted: self._delete_resource,
            e.DeploymentRecorded: self._record_deployment,
            e.DeploymentDeleted: self._delete_deployment,
            e.ControlsChanged: self._change_controls,
            e.FreezeChanged: self._change_freeze,
            e.LogPurged: self._purge_log,
            e.SignalPostponed: self.signals.append,
            e.SignalContinued: self._continue_signal,
            e.BacklogPostponed: self._postpone_backlog,
            e.BacklogEnded: self._end_backlog,
            e.PartitionAdded: self._add_partition,
        }

    # Processes and element instances --------------------------------------------------------------------------------

    def add_process(self, event: e.ProcessDeployed) -> None:
        """Store a version without compiling it. `make_latest` must follow, for it or a later one."""
        if partition_of_key(event.key) == self.partition:
            self.last_key = event.key
        self.processes.add(ProcessRow(*[getattr(event, name) for name in ProcessRow.__struct_fields__]))

    def _deploy_process(self, event: e.ProcessDeployed) -> None:
        self.add_process(event)
        latest = self.latest.get(event.process_id)
        # A version that this partition has missed may follow a later one.
        if latest is None or latest.key < event.key or self.format < OUTAGES_FORMAT:
            self.make_latest(self.processes[event.key])

    def _raise_format(self, event: e.FormatRaised) -> None:
        self.format = event.format

    def _change_freeze(self, event: e.FreezeChanged) -> None:
        self.freeze = event.freeze

    def _purge_log(self, event: e.LogPurged) -> None:
        self.wants_snapshot |= not event.padding
        self.erased_roots = {key for key in self.erased_roots if key in self.instances or self.pages.has(key)}

    def _deploy_resource(self, event: e.ResourceDeployed) -> None:
        if partition_of_key(event.resource.key) == self.partition:
            self.last_key = event.resource.key
        self.resources.add(event.resource)

    def _record_deployment(self, event: e.DeploymentRecorded) -> None:
        self.last_key = max(self.last_key, event.key)
        self.deployments[event.key] = event

    def _delete_deployment(self, event: e.DeploymentDeleted) -> None:
        del self.deployments[event.key]

    def _delete_resource(self, event: e.ResourceDeleted) -> None:
        key = event.key
        if key in self.catalogue.deployed:
            self.catalogue.delete(key)
        if key in self.resources.by_key:
            self.resources.remove(key)
            return
        process_id = self.processes.read_id(key)
        if (latest := self.latest.get(process_id)) is not None and latest.key == key:
            self._stop_starting(self.latest.pop(process_id))
            if previous := self.catalogue.find_latest(ResourceKind.PROCESS, process_id):
                self.make_latest(self.processes[previous])
            else:
                self.starts_after.pop(process_id, None)
        self.instances.pop(key, None)
        if not event.is_in_use:
            self.processes.remove(key)

    def _stop_starting(self, process: Process) -> None:
        for name in process.start_messages:
            del self.message_starts[name][process.id]
        if not self.instances[process.key].waits:
            del self.instances[process.key]

    def make_latest(self, process: Process) -> None:
        """Let a version take the place of the latest one."""
        if (previous := self.latest.get(process.id)) is not None:
            self._stop_starting(previous)
        earlier = self.starts_after.pop(process.id, {})
        if process.start_messages:
            self.starts_after[process.id] = {name: earlier.get(name, self.last_key) for name in process.start_messages}
        self.latest[process.id] = process
        # Represents the definition, and owns the timers and signals that start instances.
        definition = self.instances[process.key] = ElementInstance(process.key, process.root, None)
        for name, index in process.start_messages.items():
            self.message_starts.setdefault(name, {})[process.id] = element_of(definition, index)

    def _start_instance(self, event: e.InstanceStarted) -> None:
        process = self.processes[event.process_key]
        parent = None
        if event.parent_key:
            parent = self.instances[event.parent_key]
        instance = self._add_instance(event.key, process.root, parent)
        if event.traceparent:
            instance.traceparent = event.traceparent
        if event.business_id or event.tags or event.ends_after or event.lacks_business_id:
            instance.business_id = event.business_id
            instance.lacks_business_id = event.lacks_business_id
            if event.locks_business_id:
                instance.locks_business_id = True
                self.locked_ids[process.id, event.business_id] = event.key
            instance.tags = event.tags
            instance.ends_after = event.ends_after
            instance.root.tree_size += instance.size - _EMPTY_ELEMENT_BYTES
        if event.fingerprint:
            self.start_keys.add(event.fingerprint, FirstStart(event.key, event.process_key), event.started_at)
        if event.correlation_key:
            instance.correlation_key = event.correlation_key
            self.locked_keys[process.id, event.correlation_key] = event.key
        if parent is None:
            self._count_start(event.started_at // HOUR_MS)

    def _count_start(self, hour: int) -> None:
        counts = self.started_by_hour
        if hour not in counts:
            self.start_keys.expire(hour * HOUR_MS)
            if len(counts) >= HOURS_KEPT:
                del counts[min(counts)]
        counts[hour] = counts.get(hour, 0) + 1

    def correct_starts(self, time: int, count: int) -> None:
        """Add to the number of instances that have started in the hour of a time."""
        hour = time // HOUR_MS
        self.started_by_hour[hour] = self.started_by_hour.get(hour, 0) + count
        if not self.started_by_hour[hour]:
            del self.started_by_hour[hour]

    def _set_clock_back(self, event: e.ClockSetBack) -> None:
        self.due.bring_forward(event.milliseconds)
        shift_order(self, event.milliseconds)
        self.untimed_changes.set_clock_back(event.milliseconds)
        pauses = tuple(pause.shift(event.milliseconds) for pause in self.controls.pauses)
        self.controls = replace(self.controls, pauses=pauses)
        for key, backlog in self.backlogs.items():
            self.backlogs[key] = replace(backlog, since=max(backlog.since - event.milliseconds, 0))
        self.job_shares.set_clock_back(event.milliseconds)
        self.start_keys.set_clock_back(event.milliseconds)

    def _enter_element(self, event: e.ElementEntered) -> None:
        parent = self.instances[event.parent_key]
        element = parent.element.process.elements[event.element]
        assert element is not None
        self._add_instance(event.key, element, parent).position = event.position

    def _add_instance(self, key: int, element: Element, parent: ElementInstance | None) -> ElementInstance:
        self.last_key = key
        instance = self.instances[key] = ElementInstance(key, element, parent)
        (instance.top or instance).tree_size += _EMPTY_ELEMENT_BYTES
        if parent is not None:
            parent.add_child(instance)
        return instance

    def _add_token(self, event: e.TokenArrived) -> None:
        instance = self.instances[event.key]
        instance.arrived_flows = (*instance.arrived_flows, event.flow)

    def _leave_element(self, event: e.ElementLeft) -> None:
        instance = self.instances.pop(event.key)
        for wait in instance.waits:
            del self.waits[wait.key]
            self.remove_from_index(wait)
        instance.waits = ()
        if not isinstance(instance.stored_variables, bytes):
            self.open_scopes.close(instance)
        root = instance.top or instance
        root.tree_size -= instance.size
        if instance.rare_fields:
            if instance.top is None:
                self._unindex_root(instance)
            if event.how is not e.Exit.KEPT:
                root.tree_size -= instance.drop_kept()
        parent = instance.parent
        if parent is not None:
            parent.remove_child(instance)
            if event.how is e.Exit.KEPT:
                instance.forget_progress()
                root.tree_size += instance.size
                if parent.element.behavior is Behavior.AD_HOC_FLOW:
                    # Any flow of the subprocess can compensate it, also after its own flow has ended.
                    assert parent.parent is not None
                    parent = instance.parent = parent.parent
                parent.keep(instance)

    def _set_variables(self, event: e.VariablesSet) -> None:
        instance = self.instances[event.key]
        before = len(instance.stored_variables)
        self.open_scopes.write(instance, event.variables)
        instance.root.tree_size += len(instance.stored_variables) - before
        if event.types:
            change_types(instance, event.types)

    def _copy_variables(self, event: e.VariablesCopied) -> None:
        variables = join(read_copies(self.open_scopes, self.instances, event))
        self.open_scopes.copied_bytes += len(variables)
        self._set_variables(e.VariablesSet(event.key, variables, types=event.types))

    def _append_to_variable(self, event: e.VariableAppended) -> None:
        items = self.open_scopes.read_fields(self.instances[event.key])[event.name]
        self._set_variables(e.VariablesSet(event.key, join({event.name: append_item(bytes(items), event.item)})))

    def _note_change(self, event: e.ChangeNoted) -> None:
        self.instances[event.key].noted_changes = event.changes

    def _set_former_id(self, event: e.FormerIdSet) -> None:
        self.instances[event.key].former = (event.former_id, event.job_key)

    def _assign_business_id(self, event: e.BusinessIdAssigned) -> None:
        instance = self.instances[event.key]
        before = instance.size
        instance.business_id = event.business_id
        instance.lacks_business_id = not event.business_id
        instance.root.tree_size += instance.size - before

    def _start_loop(self, event: e.LoopStarted) -> None:
        instance = self.instances[event.key]
        before = instance.size
        instance.loop = LoopProgress(split_list(event.items))
        instance.root.tree_size += instance.size - before

    def _complete_item(self, event: e.LoopItemCompleted) -> None:
        instance = self.instances[event.key]
        assert instance.loop is not None
        before = instance.size
        instance.loop.set_result(event.index, event.result)
        instance.loop.terminated_count += event.is_terminated
        instance.root.tree_size += instance.size - before

    def _end_loop(self, event: e.LoopEnded) -> None:
        loop = self.instances[event.key].loop
        assert loop is not None
        loop.has_ended = True

    def _change_listening(self, event: e.ListeningChanged) -> None:
        instance = self.instances[event.key]
        before = instance.size
        instance.listening = event.listening
        instance.root.tree_size += instance.size - before

    def _advance_listeners(self, event: e.ListenersAdvanced) -> None:
        before = self.instances[event.key].listening
        assert before is not None
        after = replace(before, done=event.done, changes=before.changes | event.corrections)
        self._change_listening(e.ListeningChanged(event.key, after))

    def _start_compensation(self, event: e.CompensationStarted) -> None:
        instance = self.instances[event.scope_key].take_kept(event.key)
        parent = self.instances[event.parent_key]
        instance.parent = parent
        instance.is_compensating = True
        self.instances[event.key] = instance
        parent.link_child(instance)

    def _use_handler(self, event: e.HandlerUsed) -> None:
        self.instances[event.scope_key].kept[event.key].entered_children = 1

    def _migrate_element(self, event: e.ElementMigrated) -> None:
        element = self.processes[event.process_key].elements[event.element]
        assert element is not None
        instance = self.instances[event.key]
        if instance.correlation_key:
            del self.locked_keys[instance.element.process.id, instance.correlation_key]
            self.locked_keys[element.process.id, instance.correlation_key] = instance.key
        if instance.locks_business_id:
            del self.locked_ids[instance.element.process.id, instance.business_id]
            self.locked_ids[element.process.id, instance.business_id] = instance.key
        instance.element = element
        instance.child_index = None
        instance.open_joins = None
        if self.paused:
            self.untimed_changes.note(instance.root.key, self.now, self.instances)
            self._update_holds([instance] if instance.top else instance.walk())

    # Waits ------------------------------------------------------------------------------------------------------------

    def add_wait(self, wait: Wait) -> None:
        """Attach the newest wait to its owner."""
        self.last_key = wait.key
        self.waits[wait.key] = wait
        owner = wait.owner
        owner.waits += (wait,)
        (owner.top or owner).tree_size += wait.size
        if type(wait) is Incident and wait.stops_tree:
            self.stopped.add(wait.wait_key)
            self._update_stop(wait)

    def _end_wait(self, event: e.WaitEnded | e.JobCancelled | e.JobDenied) -> None:
        wait = self.waits.pop(event.key)
        waits = wait.owner.waits
        if len(waits) == 1:
            wait.owner.waits = ()
        else:
            wait.owner.waits = tuple(other for other in waits if other is not wait)
            if type(wait) is Incident and isinstance(blocked := self.waits.get(wait.wait_key), MessageSubscription):
                self._unblock(blocked)
        self.remove_from_index(wait)

    def _unblock(self, subscription: MessageSubscription) -> None:
        """The tree must not continue from the time before the subscription's incident."""
        if subscription.is_once:
            subscription.opened_at = 0
        else:
            # Without its time, it would lose the expired messages of its backlog.
            self.untimed_changes.note(subscription.owner.root.key, self.now, self.instances)

    def remove_from_index(self, wait: Wait) -> None:
        """Forget a wait that has left `waits`."""
        wait.owner.root.tree_size -= wait.size
        # Most waits are jobs, and matching a class is slow.
        if type(wait) is Job:
            if not wait.is_active:
                self._hide_job(wait)
            elif self.limited_jobs:
                self._uncount_job(wait)
            self.user_tasks.pop(wait.key, None)
            return
        match wait:
            case Incident(stops_tree=True):
                self.stopped.discard(wait.wait_key)
                self.erased_roots.discard(wait.wait_key)
                self._update_stop(wait)
            case MessageSubscription():
                self.message_subscriptions.remove((wait.name, wait.correlation_key), wait.key)
            case SignalSubscription():
                discard(self.signal_subscriptions, wait.name, wait.key)
            case ConditionSubscription():
                for scope in ancestors_of(wait.owner):
                    by_condition = self.condition_subscriptions[scope.key]
                    discard(by_condition, wait.condition, wait.key)
                    if not by_condition:
                        del self.condition_subscriptions[scope.key]

    def _create_job(self, event: e.JobCreated) -> None:
        owner = self.instances[event.owner_key]
        job = Job(
            event.key, owner, event.type, event.retries, event.headers, event.kind, event.listener_event, event.priority
        )
        self.add_wait(job)
        self._offer_job(job)
        if job.type == NATIVE_USER_TASK_TYPE:
            self.user_tasks[job.key] = job

    def _activate_job(self, event: e.JobActivated) -> None:
        job = self._job(event.key)
        self._hide_job(job)
        job.is_active = True
        if job.type in self.limited_jobs:
            self.limited_jobs[job.type].add(job.key)
        job.worker = intern(event.worker)
        job.lease = ""
        self.due.schedule(job, event.deadline)

    def _lease_job(self, event: e.JobLeased) -> None:
        self._job(event.key).lease = event.token

    def _release_job(self, event: e.JobReleased) -> None:
        job = self._job(event.key)
        self._uncount_job(job)
        job.is_active = False
        job.is_blocked = False
        job.due = 0
        if event.is_unlocked:
            job.worker = ""
        self._offer_job(job)

    def _fail_job(self, event: e.JobFailed) -> None:
        job = self._job(event.key)
        self._hide_job(job)
        self._uncount_job(job)
        job.is_active = False
        job.is_blocked = event.retries < 1
        job.retries = event.retries
        before = job.size
        if event.details is None:
            job.failure = ("", "")
        else:
            job.failure = (event.message, event.details)
        job.owner.root.tree_size += job.size - before
        self.due.schedule(job, event.retry_at)
        if not event.retry_at and not job.is_blocked:
            self._offer_job(job)

    def _update_retries(self, event: e.JobRetriesUpdated) -> None:
        job = self._job(event.key)
        job.retries = event.retries
        job.failure = job.failure or ("", "")

    def _update_deadline(self, event: e.JobDeadlineUpdated) -> None:
        self.due.schedule(self._job(event.key), event.deadline)

    def _change_headers(self, event: e.JobHeadersChanged) -> None:
        job = self._job(event.key)
        job.owner.root.tree_size += len(event.headers) - len(job.own_headers)
        job.own_headers = event.headers

    def _job(self, key: int) -> Job:
        job = self.waits[key]
        assert isinstance(job, Job)
        return job

    def _offer_job(self, job: Job) -> None:
        if job.priority:
            job.rank = rank_priority(job.priority)
            self._offer_again(job)
            return
        # A snapshot has no ranks, and its jobs get their keys instead.
        if job.key > self.last_rank:
            self.last_rank = job.key
        else:
            self.last_rank += 1
        job.rank = self.last_rank
        if not ((self.paused or self.stopped or self.suspended) and self.is_held(job.owner)):
            queue = self._find_queue(job.type)
            if queue.heap is None:
                queue[job.key] = job
            else:
                queue.insert(job)

    def _offer_again(self, job: Job) -> None:
        if not self.is_held(job.owner):
            self._find_queue(job.type).insert(job)

    def _find_queue(self, job_type: str) -> JobQueue:
        if (queue := self.ready_jobs.get(job_type)) is None:
            queue = self.ready_jobs[job_type] = JobQueue()
        return queue

    def _hide_job(self, job: Job) -> None:
        queue = self.ready_jobs.get(job.type)
        if queue and queue.pop(job.key, None) and not queue and not queue.paged:
            del self.ready_jobs[job.type]

    def set_paged_jobs(self, job_type: str, count: int) -> None:
        """Note how many ready jobs of a type are on disk."""
        queue = self._find_queue(job_type)
        queue.paged = count
        queue.paged_rank = None
        if not count and not queue:
            del self.ready_jobs[job_type]

    def _start_timer(self, event: e.TimerStarted) -> None:
        owner = self.instances[event.owner_key]
        timer = Timer(event.key, owner, element_of(owner, event.element), event.interval, event.repetitions)
        self.add_wait(timer)
        self.due.schedule(timer, event.due)

    def _repeat_timer(self, event: e.TimerRepeated) -> None:
        timer = self.waits[event.key]
        assert isinstance(timer, Timer)
        timer.repetitions = event.repetitions
        timer.interval = event.interval or timer.interval
        self.due.schedule(timer, event.due)

    def _subscribe_to_message(self, event: e.MessageSubscribed) -> None:
        owner = self.instances[event.owner_key]
        element = element_of(owner, event.element)
        subscription = MessageSubscription(event.key, owner, element, event.name, event.correlation_key)
        subscription.opened_at = event.opened_at
        subscription.business_id = event.business_id
        self.add_wait(subscription)
        self.message_subscriptions.add(subscription)

    def _subscribe_to_signal(self, event: e.SignalSubscribed) -> None:
        owner = self.instances[event.owner_key]
        subscription = SignalSubscription(event.key, owner, element_of(owner, event.element), event.name)
        subscription.opened_at = event.opened_at
        subscription.listens_since = event.listens_since
        self.add_wait(subscription)
        self.signal_subscriptions.setdefault(event.name, {})[event.key] = subscription

    def _subscribe_to_condition(self, event: e.ConditionSubscribed) -> None:
        owner = self.instances[event.owner_key]
        subscription = ConditionSubscription(event.key, owner, element_of(owner, event.element))
        self.add_wait(subscription)
        self._index_condition(subscription)

    def _index_condition(self, wait: ConditionSubscription) -> None:
        for scope in ancestors_of(wait.owner):
            self.condition_subscriptions.setdefault(scope.key, {}).setdefault(wait.condition, {})[wait.key] = wait

    def _schedule_condition(self, event: e.ConditionScheduled) -> None:
        self.due.schedule(self.waits[event.key], event.due)

    def _broadcast_signal(self, event: e.SignalBroadcast) -> None:
        self.last_key = event.key
        if event.change is not None:
            self.changes = add_change(self.changes, event.change)

    def _raise_incident(self, event: e.IncidentRaised) -> None:
        owner = self.instances[event.owner_key]
        self.add_wait(Incident(event.key, owner, event.reason, event.message, event.step, event.wait_key))

    def _postpone_step(self, event: e.StepPostponed) -> None:
        step = PostponedStep(event.key, self.instances[event.owner_key], event.step)
        self.add_wait(step)
        self.due.schedule(step, event.due)

    def restore_wait(self, wait: Wait, rank: int | None = None) -> None:
        """Add a wait from a snapshot or a page."""
        last_key = self.last_key
        self.add_wait(wait)
        self.last_key = last_key
        self.due.schedule(wait, wait.due)
        match wait:
            case Job():
                wait.rank = rank or wait.key
                if wait.priority:
                    wait.rank = rank_priority(wait.priority)
                if wait.is_active and wait.type in self.limited_jobs:
                    self.limited_jobs[wait.type].add(wait.key)
                if wait.is_ready:
                    self._offer_again(wait)
                if wait.type == NATIVE_USER_TASK_TYPE:
                    self.user_tasks[wait.key] = wait
            case MessageSubscription():
                self.message_subscriptions.insert(wait)
            case SignalSubscription():
                self.signal_subscriptions.setdefault(wait.name, {})[wait.key] = wait
            case ConditionSubscription():
                self._index_condition(wait)

    # Priorities, job limits and cluster variables ---------------------------------------------------------------------

    def list_settings(self) -> Iterator[PartitionRequest]:
        """Yield what people have set for the whole cluster, for a partition that lacks it."""
        yield self.controls
        if self.format >= FLOW_CONTROL_FORMAT:
            yield SetClusterVariables(self.cluster_variables.rows, is_complete=True)
            yield from self.job_shares.list_empty_grants()

    def find_top_priority(self, job_type: str) -> int:
        """Return the highest priority among a type's ready jobs, or 0 without any."""
        queue = self.ready_jobs.get(job_type)
        if queue is None or (queue.heap is None and not queue.paged):
            return 0
        priorities = [job.priority for job in queue.list_first(1)]
        if queue.paged:
            if queue.paged_rank is None:
                queue.paged_rank = self.pages.find_first_rank(job_type)
            priorities.append(read_priority(queue.paged_rank))
        return max(priorities)

    def measure_share(self, job_type: str, now: int) -> JobAmount:
        """Return how much of a job type's limit this partition uses. A kind without a limit counts as 0."""
        share = self.job_shares.own[job_type]
        concurrent = 0
        per_period = 0
        if share.grant.limit.concurrent:
            concurrent = self._count_active(job_type)
        if share.grant.limit.per_period:
            per_period = share.count_starts(now)
        return JobAmount(concurrent, per_period)

    def count_available(self, job_type: str, now: int) -> int:
        """Count the ready jobs that can be activated now, within their type's limit."""
        queue = self.ready_jobs.get(job_type)
        if queue is None:
            return 0
        count = queue.total
        if share := self.job_shares.own.get(job_type):
            if share.grant.limit.is_paused:
                return 0
            if share.grant.limit.concurrent:
                count = min(count, share.grant.allowed.concurrent - self._count_active(job_type))
            if share.grant.limit.per_period:
                count = min(count, share.count_free_starts(now))
        return max(count, 0)

    def _count_active(self, job_type: str) -> int:
        return len(self.limited_jobs[job_type]) + self.pages.count("active jobs").get((job_type,), 0)

    def _uncount_job(self, job: Job) -> None:
        if job.type in self.limited_jobs:
            self.limited_jobs[job.type].discard(job.key)

    def _receive_share(self, event: e.ShareReceived) -> None:
        job_type = event.grant.job_type
        shares = self.job_shares
        if event.grant.limit == NO_JOBS:
            shares.own.pop(job_type, None)
            shares.ledger.pop(job_type, None)
            self.limited_jobs.pop(job_type, None)
        elif job_type in shares.own:
            shares.own[job_type].grant = event.grant
        else:
            shares.own[job_type] = JobShare(event.grant)
            jobs = [wait for wait in self.waits.values() if type(wait) is Job and wait.type == job_type]
            self.limited_jobs[job_type] = {job.key for job in jobs if job.is_active}

    def restore_shares(self, shares: JobShares) -> None:
        """Take the job limits of a snapshot, before its jobs."""
        self.job_shares.own = shares.own
        self.job_shares.ledger = shares.ledger
        self.limited_jobs = {job_type: set() for job_type in shares.own}

    def _set_cluster_variables(self, event: e.ClusterVariablesSet) -> None:
        self.cluster_variables = self.cluster_variables.apply(event.change)

    # Paused processes, and stopped and suspended trees ----------------------------------------------------------------

    def is_held(self, instance: ElementInstance) -> bool:
        """Return whether an instance's jobs, timers and postponed steps must wait.

        A job's result or an event still moves a held instance to its next wait. Otherwise a later result or event would
        overwrite the variables of the first. Only a suspended tree takes neither.
        """
        root = instance.top or instance
        paused = self.paused
        if root.key in self.stopped or root.key in self.suspended:
            return True
        return root.element.id in paused or instance.element.process.id in paused

    def waits_for_person(self, root: ElementInstance) -> bool:
        """Return whether a tree is suspended or stopped."""
        return root.key in self.stopped or root.key in self.suspended

    def set_suspension(self, root: ElementInstance, suspension: Suspension | None) -> None:
        """Suspend a tree or, with None, let it continue."""
        before = root.size
        root.suspension = suspension
        root.tree_size += root.size - before
        self.suspended.pop(root.key, None)
        self.index_root(root)
        self._update_holds(root.walk())

    def _change_controls(self, event: e.ControlsChanged) -> None:
        ids = self.paused.symmetric_difference(event.controls.paused)
        self.controls = event.controls
        self.paused = frozenset(event.controls.paused)
        self.pages.count_jobs()
        affected = [
            instance
            for instance in self.instances.values()
            if instance.element.process.id in ids or instance.root.element.id in ids
        ]
        if ids and not event.controls.pauses:
            self.untimed_changes.note(0, event.changed_at, self.instances)
        self._update_holds(affected)

    def _update_stop(self, incident: Incident) -> None:
        self.untimed_changes.note(incident.wait_key, self.now, self.instances)
        self._update_holds(incident.owner.walk())

    def _update_holds(self, instances: Iterable[ElementInstance]) -> None:
        for instance in instances:
            is_held = self.is_held(instance)
            for wait in instance.waits:
                if isinstance(wait, Job) and wait.is_ready:
                    if is_held:
                        self._hide_job(wait)
                    else:
                        self._offer_again(wait)
                elif not is_held:
                    self.due.schedule(wait, wait.due)

    # Messages -------------------------------------------------------------------------------------------------------

    def _publish_message(self, event: e.MessagePublished) -> None:
        self.last_key = event.key
        message = Message(
            event.key, event.name, event.correlation_key, event.variables, event.expires_at, event.message_id
        )
        message.traceparent = event.traceparent
        message.ttl_ms = event.ttl_ms
        message.business_id = event.business_id
        self.messages.add(message)
        self.due.add(event.expires_at, event.key)

    def _postpone_backlog(self, event: e.BacklogPostponed) -> None:
        self.backlogs.pop(event.key, None)
        self.backlogs[event.key] = event

    def _end_backlog(self, event: e.BacklogEnded) -> None:
        del self.backlogs[event.key]

    def _continue_signal(self, event: e.SignalContinued) -> None:
        first = self.signals.popleft()
        if event.after < event.until:
            self.signals.appendleft(replace(first, after=event.after, until=event.until))

    # Other partitions -------------------------------------------------------------------------------------------------

    def list_definitions(self) -> Iterator[PartitionRequest]:
        """Yield what every other partition needs from the first one."""
        yield from self.list_settings()
        yield from self.resources.by_key.values()
        yield from self.processes.list_packed()
        yield from map(DeleteResource, self.catalogue.deleted)

    def _add_partition(self, event: e.PartitionAdded) -> None:
        self.partitions = event.partition
        for other in range(1, event.partition + 1):
            if other != self.partition and other not in self.outboxes:
                self.outboxes[other] = Outbox()
                self.received[other] = 0
        if self.partition == event.partition:
            self.last_key = max(self.last_key, event.last_key)
        elif self.partition == FIRST_PARTITION:
            for request in self.list_definitions():
                self.outboxes[event.partition].add(request)

    def _send_request(self, event: e.RequestSent) -> None:
        if event.receiver == ALL_OTHERS:
            for outbox in self.outboxes.values():
                outbox.add(event.request)
        else:
            self.outboxes[event.receiver].add(event.request)

    def _receive_request(self, event: e.RequestReceived) -> None:
        self.received[event.sender] = event.number

    def _defer_request(self, event: e.RequestDeferred) -> None:
        self.deferred_requests.append(event)

    def _end_deferral(self, event: e.DeferralEnded) -> None:
        del self.deferred_requests[event.index]

    def _drop_requests(self, event: e.RequestsDelivered) -> None:
        self.outboxes[event.receiver].drop_through(event.number)

    def _add_remote_subscription(self, event: e.RemoteSubscribed) -> None:
        self.pages.load_remote((event.subscription.name, event.subscription.correlation_key))
        self.remote_subscriptions.add(event.subscription)

    def _remove_remote_subscription(self, event: e.RemoteUnsubscribed) -> None:
        self.pages.load_remote((event.name, event.correlation_key))
        self.remote_subscriptions.remove((event.name, event.correlation_key), event.key)

    # Loading ----------------------------------------------------------------------------------------------------------

    def index_root(self, instance: ElementInstance) -> None:
        """Index a loaded instance before its waits, if it holds a lock or is suspended."""
        if not instance.rare_fields:
            return
        if instance.correlation_key:
            self.locked_keys[instance.element.process.id, instance.correlation_key] = instance.key
        if instance.locks_business_id:
            self.locked_ids[instance.element.process.id, instance.business_id] = instance.key
        if instance.suspension is not None:
            self.suspended[instance.key] = instance.suspension

    def _unindex_root(self, instance: ElementInstance) -> None:
        self.suspended.pop(instance.key, None)
        if instance.correlation_key:
            self.locked_keys.pop((instance.element.process.id, instance.correlation_key), None)
        if instance.locks_business_id:
            self.locked_ids.pop((instance.element.process.id, instance.business_id), None)

    def restore_message(self, message: Message) -> None:
        """Add a message from a snapshot or a page."""
        self.messages.insert(message)
        self.due.add(message.expires_at, message.key)

    def drop_tree(self, instances: Iterable[ElementInstance]) -> None:
        """Take the instances of a tree out of memory."""
        for instance in instances:
            del self.instances[instance.key]
            for wait in instance.waits:
                del self.waits[wait.key]
                self.remove_from_index(wait)
            if not isinstance(instance.stored_variables, bytes):
                self.open_scopes.close(instance)
            if instance.rare_fields:
                self._unindex_root(instance)
            instance.unlink()
