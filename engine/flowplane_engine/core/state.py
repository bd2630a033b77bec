"""The state of a partition. Only events change it, and `apply` decides nothing: it stores what an event says.

Everything that is active is an element instance in one tree, whose roots are process instances. What an instance waits
for is attached to it: jobs, timers, subscriptions, incidents. The other tables are indexes, made from these.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Any

from flowplane_engine.bpmn.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.bpmn.graph import Behavior
from flowplane_engine.bpmn.reader import restore_process
from flowplane_engine.core import events as e
from flowplane_engine.core import variables as documents
from flowplane_engine.core.documents import NO_VARIABLES, OpenDocuments
from flowplane_engine.core.due_times import DueTimes
from flowplane_engine.core.instances import (
    ELEMENT_BYTES,
    ConditionSubscription,
    ElementInstance,
    Incident,
    Job,
    LoopProgress,
    MessageSubscription,
    PostponedStep,
    SignalSubscription,
    Timer,
    Wait,
)
from flowplane_engine.core.message_buffer import Message, MessageBuffer
from flowplane_engine.core.outbox import Outbox
from flowplane_engine.core.partitioning import ALL_OTHERS, PARTITION_SHIFT, partition_of_key, partition_of_message
from flowplane_engine.core.requests import Controls
from flowplane_engine.core.resources import Resources
from flowplane_engine.core.topics import Subscriptions, discard

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from flowplane_engine.bpmn.graph import Condition, Element, Process
    from flowplane_engine.core.requests import Subscribe

HOUR_MS = 3_600_000
# A little over a year. Billing reads the counts much sooner.
HOURS_KEPT = 10_000
_EMPTY_ELEMENT_BYTES = ELEMENT_BYTES + len(NO_VARIABLES)


class State:
    """All tables of one partition."""

    def __init__(self, partition: int = 1, partitions: int = 1) -> None:
        self.partition = partition
        self.partitions = partitions
        self.last_key = partition << PARTITION_SHIFT
        # In ms since 1970. Set by the node before a command, and from the records when these are read again.
        self.now = 1
        # The lowest data format that can hold this state, apart from the layout.
        self.format = 1
        self.controls = Controls()
        self.resources = Resources()
        self.processes: dict[int, Process] = {}
        self.latest: dict[str, Process] = {}
        self.instances: dict[int, ElementInstance] = {}
        self.waits: dict[int, Wait] = {}
        self.messages = MessageBuffer()
        self.documents = OpenDocuments()
        # The number of process instances started in each hour since 1970, for billing.
        self.started_by_hour: dict[int, int] = {}
        # For each other partition: the requests for it, and the number of its last request that took effect here.
        self.outboxes = {other: Outbox() for other in range(1, partitions + 1) if other != partition}
        self.received = dict.fromkeys(self.outboxes, 0)
        # Instances on other partitions that wait for messages of this one, by name and correlation key.
        self.remote_subscriptions: Subscriptions[Subscribe] = Subscriptions()

        # Jobs that can be activated, by type. A plain dictionary gets slow when its first entries are always taken.
        self.ready_jobs: dict[str, OrderedDict[int, Job]] = {}
        self.user_tasks: dict[int, Job] = {}
        self.versions: dict[tuple[str, int], Process] = {}
        self.message_subscriptions: Subscriptions[MessageSubscription] = Subscriptions()
        self.signal_subscriptions: dict[str, dict[int, SignalSubscription]] = {}
        # By each scope whose variables they see, so that a write need not search the instances in its scope.
        self.condition_subscriptions: dict[int, dict[Condition, dict[int, ConditionSubscription]]] = {}
        # Message name -> process id -> the start event that it triggers, of the latest version.
        self.message_starts: dict[str, dict[str, Element]] = {}
        # (process id, correlation key) -> the instance that a message has started with it.
        self.locked_keys: dict[tuple[str, str], int] = {}
        self.due = DueTimes(self.waits, self.messages)
        # The ids of the paused processes, and the keys of the instance trees that an incident stops.
        self.paused: frozenset[str] = frozenset()
        self.stopped: set[int] = set()
        self.appliers = self._find_appliers()

    def apply(self, event: e.Event) -> None:
        """Apply an event to the state."""
        self.appliers[type(event)](event)

    def next_key(self) -> int:
        """Return the key for the next event that needs one."""
        return self.last_key + 1

    def find_remote_home(self, correlation_key: str) -> int:
        """Return the partition that messages with this correlation key belong to, or 0 if it is this one."""
        if not self.outboxes:
            return 0
        home = partition_of_message(correlation_key, self.partitions)
        return 0 if home == self.partition else home

    def _find_appliers(self) -> dict[type[e.Event], Callable[[Any], None]]:
        return {
            e.ProcessDeployed: self._deploy_process,
            e.InstanceStarted: self._start_instance,
            e.ElementEntered: self._enter_element,
            e.TokenArrived: self._add_token,
            e.ElementLeft: self._leave_element,
            e.VariablesSet: self._set_variables,
            e.LoopStarted: self._start_loop,
            e.LoopItemCompleted: self._complete_item,
            e.LoopEnded: self._end_loop,
            e.CompensationStarted: self._start_compensation,
            e.JobCreated: self._create_job,
            e.JobActivated: self._activate_job,
            e.JobReleased: self._release_job,
            e.JobFailed: self._fail_job,
            e.JobRetriesUpdated: self._update_retries,
            e.JobDeadlineUpdated: self._update_deadline,
            e.JobHeadersChanged: self._change_headers,
            e.TimerStarted: self._start_timer,
            e.TimerRepeated: self._repeat_timer,
            e.MessageSubscribed: self._subscribe_to_message,
            e.SignalSubscribed: self._subscribe_to_signal,
            e.ConditionSubscribed: self._subscribe_to_condition,
            e.ConditionScheduled: self._schedule_condition,
            e.IncidentRaised: self._raise_incident,
            e.StepPostponed: self._postpone_step,
            e.WaitEnded: self._end_wait,
            e.MessagePublished: self._publish_message,
            e.MessageCorrelated: lambda event: self.messages.mark_received(event.key, event.process_id),
            e.MessageExpired: lambda event: self.messages.remove(event.key),
            e.ClockSetBack: lambda event: self.due.bring_forward(event.milliseconds),
            e.ElementMigrated: self._migrate_element,
            e.SignalBroadcast: self._broadcast_signal,
            e.RequestSent: self._send_request,
            e.RequestReceived: self._receive_request,
            e.RequestsDelivered: self._drop_requests,
            e.RemoteSubscribed: lambda event: self.remote_subscriptions.add(event.subscription),
            e.RemoteUnsubscribed: self._remove_remote_subscription,
            e.MessageReturned: lambda event: self.messages.mark_returned(event.key, event.process_id),
            e.FormatRaised: self._raise_format,
            e.ResourceDeployed: self._deploy_resource,
            e.ControlsChanged: self._change_controls,
        }

    # Processes and element instances --------------------------------------------------------------------------------

    def _deploy_process(self, event: e.ProcessDeployed) -> None:
        if partition_of_key(event.key) == self.partition:
            self.last_key = event.key
        process = restore_process(event.xml, event.process_id, event.element_ids, event.key, event.version)
        self.add_process(process, event.resource_name, event.start_messages)

    def _raise_format(self, event: e.FormatRaised) -> None:
        self.format = event.format

    def _deploy_resource(self, event: e.ResourceDeployed) -> None:
        if partition_of_key(event.resource.key) == self.partition:
            self.last_key = event.resource.key
        self.resources.add(event.resource)

    def add_process(self, process: Process, resource_name: str, start_messages: dict[str, int]) -> None:
        """Add a process version, which is the latest one."""
        process.resource_name, process.start_messages = resource_name, start_messages
        if (previous := self.latest.get(process.id)) is not None:
            for name in previous.start_messages:
                del self.message_starts[name][process.id]
        self.processes[process.key] = self.latest[process.id] = self.versions[process.id, process.version] = process
        # Represents the definition, and owns the timers and signals that start instances.
        definition = self.instances[process.key] = ElementInstance(process.key, process.root, None)
        for name, index in start_messages.items():
            self.message_starts.setdefault(name, {})[process.id] = _element_of(definition, index)

    def _start_instance(self, event: e.InstanceStarted) -> None:
        process = self.processes[event.process_key]
        parent = self.instances[event.parent_key] if event.parent_key else None
        instance = self._add_instance(event.key, process.root, parent)
        if event.traceparent:
            instance.traceparent = event.traceparent
        if event.correlation_key:
            instance.correlation_key = event.correlation_key
            self.locked_keys[process.id, event.correlation_key] = event.key
        if parent is None:
            self._count_start(event.started_at // HOUR_MS)

    def _count_start(self, hour: int) -> None:
        counts = self.started_by_hour
        if hour not in counts and len(counts) >= HOURS_KEPT:
            del counts[min(counts)]
        counts[hour] = counts.get(hour, 0) + 1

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
            self._remove_from_index(wait)
        instance.waits = ()
        if not isinstance(instance.document, bytes):
            self.documents.close(instance)
        root = instance.top or instance
        root.tree_size -= instance.size
        if instance.rare_fields:
            if instance.correlation_key:
                self.locked_keys.pop((instance.element.process.id, instance.correlation_key), None)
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
        before = len(instance.document)
        self.documents.write(instance, event.variables)
        instance.root.tree_size += len(instance.document) - before

    def _start_loop(self, event: e.LoopStarted) -> None:
        instance = self.instances[event.key]
        before, instance.loop = instance.size, LoopProgress(documents.split_list(event.items))
        instance.root.tree_size += instance.size - before

    def _complete_item(self, event: e.LoopItemCompleted) -> None:
        instance = self.instances[event.key]
        assert instance.loop is not None
        before = instance.size
        instance.loop.set_result(event.index, event.result)
        instance.root.tree_size += instance.size - before

    def _end_loop(self, event: e.LoopEnded) -> None:
        loop = self.instances[event.key].loop
        assert loop is not None
        loop.has_ended = True

    def _start_compensation(self, event: e.CompensationStarted) -> None:
        instance = self.instances[event.scope_key].take_kept(event.key)
        parent = self.instances[event.parent_key]
        instance.parent, instance.is_compensating = parent, True
        self.instances[event.key] = instance
        parent.link_child(instance)

    def _migrate_element(self, event: e.ElementMigrated) -> None:
        element = self.processes[event.process_key].elements[event.element]
        assert element is not None
        instance = self.instances[event.key]
        if instance.correlation_key:
            del self.locked_keys[instance.element.process.id, instance.correlation_key]
            self.locked_keys[element.process.id, instance.correlation_key] = instance.key
        instance.element, instance.child_index = element, None
        instance.open_joins = None
        if self.paused:
            self._update_holds([instance] if instance.top else instance.walk())

    # What instances wait for ----------------------------------------------------------------------------------------

    def add_wait(self, wait: Wait) -> None:
        """Attach the newest wait to its owner."""
        self.last_key = wait.key
        self.waits[wait.key] = wait
        wait.owner.waits += (wait,)
        wait.owner.root.tree_size += wait.size
        if isinstance(wait, Incident) and wait.stops_tree:
            self.stopped.add(wait.wait_key)
            self._update_holds(wait.owner.walk())

    def _end_wait(self, event: e.WaitEnded) -> None:
        wait = self.waits.pop(event.key)
        wait.owner.waits = tuple(other for other in wait.owner.waits if other is not wait)
        self._remove_from_index(wait)

    def _remove_from_index(self, wait: Wait) -> None:
        wait.owner.root.tree_size -= wait.size
        match wait:
            case Job():
                self._hide_job(wait)
                self.user_tasks.pop(wait.key, None)
            case Incident(stops_tree=True):
                self.stopped.discard(wait.wait_key)
                self._update_holds(wait.owner.walk())
            case MessageSubscription():
                self.message_subscriptions.remove((wait.name, wait.correlation_key), wait.key)
            case SignalSubscription():
                discard(self.signal_subscriptions, wait.name, wait.key)
            case ConditionSubscription():
                for scope in documents.scopes_of(wait.owner):
                    by_condition = self.condition_subscriptions[scope.key]
                    discard(by_condition, wait.condition, wait.key)
                    if not by_condition:
                        del self.condition_subscriptions[scope.key]

    def _create_job(self, event: e.JobCreated) -> None:
        job = Job(event.key, self.instances[event.owner_key], event.type, event.retries, event.headers)
        self.add_wait(job)
        self._offer_job(job)
        if job.type == NATIVE_USER_TASK_TYPE:
            self.user_tasks[job.key] = job

    def _activate_job(self, event: e.JobActivated) -> None:
        job = self._job(event.key)
        self._hide_job(job)
        job.is_active = True
        self.due.schedule(job, event.deadline)

    def _release_job(self, event: e.JobReleased) -> None:
        job = self._job(event.key)
        job.is_active, job.is_blocked, job.due = False, False, 0
        self._offer_job(job)

    def _fail_job(self, event: e.JobFailed) -> None:
        job = self._job(event.key)
        self._hide_job(job)
        job.is_active, job.is_blocked, job.retries = False, event.retries < 1, event.retries
        self.due.schedule(job, event.retry_at)
        if not event.retry_at and not job.is_blocked:
            self._offer_job(job)

    def _update_retries(self, event: e.JobRetriesUpdated) -> None:
        self._job(event.key).retries = event.retries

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
        if not self.is_held(job.owner):
            self.ready_jobs.setdefault(job.type, OrderedDict())[job.key] = job

    def _hide_job(self, job: Job) -> None:
        discard(self.ready_jobs, job.type, job.key)

    def _start_timer(self, event: e.TimerStarted) -> None:
        owner = self.instances[event.owner_key]
        timer = Timer(event.key, owner, _element_of(owner, event.element), event.interval, event.repetitions)
        self.add_wait(timer)
        self.due.schedule(timer, event.due)

    def _repeat_timer(self, event: e.TimerRepeated) -> None:
        timer = self.waits[event.key]
        assert isinstance(timer, Timer)
        timer.repetitions = event.repetitions
        self.due.schedule(timer, event.due)

    def _subscribe_to_message(self, event: e.MessageSubscribed) -> None:
        owner = self.instances[event.owner_key]
        element = _element_of(owner, event.element)
        subscription = MessageSubscription(event.key, owner, element, event.name, event.correlation_key)
        self.add_wait(subscription)
        self.message_subscriptions.add(subscription)

    def _subscribe_to_signal(self, event: e.SignalSubscribed) -> None:
        owner = self.instances[event.owner_key]
        subscription = SignalSubscription(event.key, owner, _element_of(owner, event.element), event.name)
        self.add_wait(subscription)
        self.signal_subscriptions.setdefault(event.name, {})[event.key] = subscription

    def _subscribe_to_condition(self, event: e.ConditionSubscribed) -> None:
        owner = self.instances[event.owner_key]
        subscription = ConditionSubscription(event.key, owner, _element_of(owner, event.element))
        self.add_wait(subscription)
        self._index_condition(subscription)

    def _index_condition(self, wait: ConditionSubscription) -> None:
        for scope in documents.scopes_of(wait.owner):
            self.condition_subscriptions.setdefault(scope.key, {}).setdefault(wait.condition, {})[wait.key] = wait

    def _schedule_condition(self, event: e.ConditionScheduled) -> None:
        self.due.schedule(self.waits[event.key], event.due)

    def _broadcast_signal(self, event: e.SignalBroadcast) -> None:
        self.last_key = event.key

    def _raise_incident(self, event: e.IncidentRaised) -> None:
        owner = self.instances[event.owner_key]
        self.add_wait(Incident(event.key, owner, event.reason, event.message, event.step, event.wait_key))

    def _postpone_step(self, event: e.StepPostponed) -> None:
        step = PostponedStep(event.key, self.instances[event.owner_key], event.step)
        self.add_wait(step)
        self.due.schedule(step, event.due)

    # Messages -------------------------------------------------------------------------------------------------------

    def _publish_message(self, event: e.MessagePublished) -> None:
        self.last_key = event.key
        message = Message(
            event.key, event.name, event.correlation_key, event.variables, event.expires_at, event.message_id
        )
        message.traceparent = event.traceparent
        self.messages.add(message)
        self.due.add(event.expires_at, event.key)

    # Other partitions -------------------------------------------------------------------------------------------------

    def _send_request(self, event: e.RequestSent) -> None:
        for receiver in self.outboxes if event.receiver == ALL_OTHERS else (event.receiver,):
            self.outboxes[receiver].add(event.request)

    def _receive_request(self, event: e.RequestReceived) -> None:
        self.received[event.sender] = event.number

    def _drop_requests(self, event: e.RequestsDelivered) -> None:
        self.outboxes[event.receiver].drop_through(event.number)

    def _remove_remote_subscription(self, event: e.RemoteUnsubscribed) -> None:
        self.remote_subscriptions.remove((event.name, event.correlation_key), event.key)

    # What stands still ------------------------------------------------------------------------------------------------

    def is_held(self, instance: ElementInstance) -> bool:
        """Return whether an instance's jobs, timers and postponed steps must wait.

        A result or event still moves it to its next wait. Otherwise a later one would overwrite its variables.
        """
        root, paused = instance.top or instance, self.paused
        return root.key in self.stopped or root.element.id in paused or instance.element.process.id in paused

    def _change_controls(self, event: e.ControlsChanged) -> None:
        ids = self.paused.symmetric_difference(event.controls.paused)
        self.controls, self.paused = event.controls, frozenset(event.controls.paused)
        self._update_holds(
            it for it in self.instances.values() if it.element.process.id in ids or it.root.element.id in ids
        )

    def _update_holds(self, instances: Iterable[ElementInstance]) -> None:
        for instance in instances:
            is_held = self.is_held(instance)
            for wait in instance.waits:
                if isinstance(wait, Job) and wait.is_ready:
                    (self._hide_job if is_held else self._offer_job)(wait)
                elif not is_held:
                    self.due.schedule(wait, wait.due)

    # Loading ----------------------------------------------------------------------------------------------------------

    def restore_indexes(self) -> None:
        """Rebuild all indexes after loading a snapshot. Jobs are restored in key order."""
        for wait in self.waits.values():
            match wait:
                case Job():
                    if wait.is_ready:
                        self._offer_job(wait)
                    if wait.type == NATIVE_USER_TASK_TYPE:
                        self.user_tasks[wait.key] = wait
                case MessageSubscription():
                    self.message_subscriptions.add(wait)
                case SignalSubscription():
                    self.signal_subscriptions.setdefault(wait.name, {})[wait.key] = wait
                case ConditionSubscription():
                    self._index_condition(wait)
        for instance in self.instances.values():
            if instance.correlation_key:
                self.locked_keys[instance.element.process.id, instance.correlation_key] = instance.key
        self.due.rebuild()


def _element_of(owner: ElementInstance, index: int) -> Element:
    element = owner.element.process.elements[index]
    assert element is not None
    return element
