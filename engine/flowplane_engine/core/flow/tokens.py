"""Moves tokens: enters and leaves elements, and queues their next steps.

No token is ever between two elements. So a scope without children is done, and nothing else has to be counted.
"""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import islice
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from flowplane_engine.core.flow.business_ids import find_refusal
from flowplane_engine.core.flow.moments import Moments
from flowplane_engine.core.flow.variable_changes import VariableChanges
from flowplane_engine.core.limits.budgets import Budgets
from flowplane_engine.core.limits.cell_facts import CellFacts
from flowplane_engine.core.limits.chains import Chains
from flowplane_engine.core.limits.host import Host, StaticHost
from flowplane_engine.core.records.causes import FROM_CLIENT, FROM_INPUT
from flowplane_engine.core.records.events import (
    ElementEntered,
    ElementLeft,
    Event,
    Exit,
    IncidentRaised,
    IncidentReason,
    InstanceStarted,
    JobCancelled,
    ListeningChanged,
    RequestSent,
    Step,
    VariablesCopied,
    VariablesSet,
    WaitEnded,
)
from flowplane_engine.core.records.listening import Listening
from flowplane_engine.core.records.requests import Unsubscribe
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import FLOW_CONTROL_FORMAT, GUESSES_FORMAT, OUTAGES_FORMAT, require_format
from flowplane_engine.core.state.undo.entries import call
from flowplane_engine.core.state.undo.log import PLANS, UndoLog
from flowplane_engine.core.tables.instances import ConditionSubscription, Incident, Job, MessageSubscription, find_task
from flowplane_engine.core.variables import values
from flowplane_engine.core.variables.copies import MIN_COPIED_BYTES, find_copies
from flowplane_engine.core.variables.juel_host import JuelHost
from flowplane_engine.core.variables.output_collections import list_results, name_collection, plan_replacement
from flowplane_engine.core.variables.propagation import distribute
from flowplane_engine.core.variables.types import find_type_changes
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.languages.feel import Context
from flowplane_engine.languages.variable_json import NO_VARIABLES, join, split
from flowplane_engine.languages.variable_types import GUESS_MARK, TYPES_PREFIX, detach_types

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.flow.instructed import Instructed
    from flowplane_engine.core.flow.job_results import PendingChange
    from flowplane_engine.core.flow.tracing import Tracer
    from flowplane_engine.core.records.requests import PartitionRequest
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance, Wait
    from flowplane_engine.languages.bpmn.graph import Element, Process

# Characters of an incident's message, which may quote what a client has sent.
MAX_MESSAGE_LENGTH = 10_000
# This bounds the cost of a step. Further instances of a gateway are checked when earlier ones have ended.
_MAX_SEARCHED_JOINS = 16
_LARGE_WRITE_BYTES = 64 * 1024
# A constant is faster to read than an enum's member.
_PASS = Behavior.PASS
_BEGIN = Step.BEGIN
_FINISH = Step.FINISH


class CannotContinue(Exception):
    """An element instance cannot continue. During a step, this becomes an incident."""

    def __init__(self, reason: IncidentReason, message: str) -> None:
        super().__init__(message)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class FinishedInstance:
    """A process instance that has ended, for a caller who waits for it."""

    key: int
    variables: bytes
    is_completed: bool
    types: dict[str, str] = field(default_factory=dict)


class Tokens:
    """The only emitter of token events. `execution` runs the steps that it queues."""

    def __init__(self, state: State) -> None:
        self.state = state
        self.host: Host = StaticHost()
        self.cells = CellFacts()
        self.is_slice_over: Callable[[], bool] = lambda: False
        self.tracer: Tracer | None = None
        self.report_failure: Callable[[Exception, str], None] | None = None
        self.undo_log = UndoLog(state)
        self.events: list[Event] = []
        self.finished: list[FinishedInstance] = []
        self.steps: deque[tuple[ElementInstance, Step]] = deque()
        # Subscriptions that may match a message which is kept here.
        self.new_subscriptions: deque[MessageSubscription] = deque()
        # A process id, with a correlation key and a business id that are free since a time. Either may be "".
        self.released_keys: deque[tuple[str, str, str, int]] = deque()
        # While anything is held, the keys of the waits that have ended, each with that of its tree.
        self.ended_waits: deque[tuple[int, int]] = deque()
        # The trees whose present steps follow an input that has had its turn (`core.waits.turns`).
        self.admitted_trees: set[int] = set()
        self.rollback_count = 0
        # The subscription that is getting its only message, and which that message's partition has thus dropped.
        self.served_key = 0
        self.moments = Moments(state, self.emit, self._can_catch_up)
        # The instances that a runtime instruction terminates before the next step.
        self.ending: list[ElementInstance] = []
        # The commands on user tasks that wait for listeners, by the keys of their element instances.
        self.pending_changes: WeakValueDictionary[int, PendingChange] = WeakValueDictionary()
        self.instructed: Instructed | None = None
        self.changes = VariableChanges(state)
        self.budgets = Budgets(state, self.raise_incident)
        self.chains = Chains(state, self.budgets)
        # The bytes of variables in all events so far. They are counted because one command may write only so much.
        self.written_bytes = 0
        self.sent_requests = 0
        self._reader = values.VariableReader(state.open_scopes)
        # The contexts created since the effort was last counted.
        self.contexts: list[Context] = []
        self._effort = 0.0

    def emit(self, event: Event) -> None:
        """Emit an event and apply it."""
        kind = type(event)
        state = self.state
        self.undo_log.entries.append(PLANS[kind](state, event))
        self.events.append(event)
        state.appliers[kind](event)

    def on_rollback(self, undo: Callable[..., object], *arguments: object) -> None:
        """Say what takes back a change that only the leader's memory has, and no event."""
        self.undo_log.entries.append((call, undo, *arguments))

    def end_change(self, instance: ElementInstance, rejection: CommandRejected | None = None) -> None:
        """Notify the client that waits for a user task's listeners, if there is one."""
        if change := self.pending_changes.pop(instance.key, None):
            self.on_rollback(self._reopen_change, instance, change)
            change.end(rejection)

    def _reopen_change(self, instance: ElementInstance, change: PendingChange) -> None:
        change.is_over = False
        self.pending_changes[instance.key] = change

    def send(self, receiver: int, request: PartitionRequest) -> None:
        """Ask something of another partition, or of all others if there are any."""
        if self.state.outboxes:
            self.sent_requests += 1
            self.emit(RequestSent(receiver, request))

    def end_wait(self, wait: Wait) -> None:
        """End a timer or subscription whose owner stays active."""
        if isinstance(wait, ConditionSubscription) and (incident := wait.incident) is not None:
            self.emit(WaitEnded(incident.key))
        self.emit(WaitEnded(wait.key))
        self._unsubscribe(wait)

    def _unsubscribe(self, wait: Wait) -> None:
        if self.state.holds:
            self.ended_waits.append((wait.key, wait.owner.root.key))
        if type(wait) is not MessageSubscription or wait.key == self.served_key:
            return
        if home := self.state.find_remote_home(wait.correlation_key):
            self.send(home, Unsubscribe(wait.key, wait.name, wait.correlation_key))

    def write(
        self, scope_key: int, variables: bytes, source: int = FROM_INPUT, types: dict[str, str] | None = None
    ) -> None:
        """Set variables of one scope. Their types may be attached or given. For `source`, see `VariablesSet`."""
        self.written_bytes += len(variables)
        scope = self.state.instances[scope_key]
        if variables.startswith(TYPES_PREFIX):
            variables, types = detach_types(variables)
        if source == FROM_CLIENT and name_collection(scope):
            variables = self._correct_collection(scope, variables)
            if variables == NO_VARIABLES:
                return
        if scope_key in self.state.condition_subscriptions:
            self.changes.note_write(scope, variables)
        if types or (scope.rare_fields and scope.types):
            types = find_type_changes(self.state.open_scopes, scope, variables, types)
            if not self.can_use_format(FLOW_CONTROL_FORMAT):
                # /engine-rest refuses requests during the upgrade, so these are not its types.
                types = None
            elif types:
                require_format(self, FLOW_CONTROL_FORMAT, FLOW_CONTROL_FORMAT)
                types = {name: self.admit_type(type_name) for name, type_name in types.items()}
                if any(type_name.endswith(GUESS_MARK) for type_name in types.values()):
                    require_format(self, GUESSES_FORMAT, GUESSES_FORMAT)
        # Setting a large value again is how a person gives it back to a history that has cut it for space.
        is_repair = source == FROM_CLIENT and len(variables) > _LARGE_WRITE_BYTES
        if len(variables) > MIN_COPIED_BYTES and not is_repair and self.can_use_format(OUTAGES_FORMAT):
            # Camunda 7's clients get the text of a typed value as it was written.
            ignores_spelling = not (types or scope.types)
            if copies := find_copies(self.state.open_scopes, scope, variables, ignores_spelling=ignores_spelling):
                require_format(self, OUTAGES_FORMAT, OUTAGES_FORMAT)
                self.emit(VariablesCopied(scope_key, copies, len(variables), source, types or None))
                return
        self.emit(VariablesSet(scope_key, variables, source, types or None))

    def admit_type(self, type_name: str) -> str:
        """Return a type without its mark while an earlier release runs, which would give that to its clients."""
        if type_name.endswith(GUESS_MARK) and not self.can_use_format(GUESSES_FORMAT):
            return type_name.removesuffix(GUESS_MARK)
        return type_name

    def _correct_collection(self, scope: ElementInstance, variables: bytes) -> bytes:
        """Apply a client's value of a scope's output collection, and return the variables that are left to write."""
        fields = split(variables)
        name = name_collection(scope)
        if name not in fields:
            return variables
        # The value was checked when it came. Only a migration while task listeners held it can have made it invalid.
        with suppress(CommandRejected):
            if events := plan_replacement(scope, fields.pop(name)):
                self.changes.note_update(scope, name)
            for event in events:
                self.emit(event)
        if scope.element.ad_hoc is not None:
            fields[name] = list_results(scope)
        return join(fields)

    def context_of(self, instance: ElementInstance, target: Process | None = None) -> Context:
        """Return the evaluation context for an instance's expressions, or for those of a migration's target."""
        context = Context({}, self.state.now, self.state.cluster_variables.platform, self.state.controls.time_zone)
        self.contexts.append(context)
        context.variables = self._reader.read(instance)
        context.instance = instance
        if self.moments:
            context.now_ms = self.moments.find_now(instance)
        if (target or instance.element.process).is_camunda7:
            context.host = JuelHost(self.state.open_scopes, instance, self.state.controls.tenant_id)
        return context

    def count_effort(self) -> float:
        """Return the total expression work so far, where 1 is the budget of one step."""
        while self.contexts:
            self._effort += self.contexts.pop().used_share
        return self._effort + self.changes.effort + self._reader.read_bytes / values.BYTES_OF_FULL_EFFORT

    def list_cell_states(self) -> tuple[State, ...]:
        """Return this partition's state, and the node's replicas of the other partitions of its cell."""
        return self.state, *self.host.list_states(without=self.state.partition)

    def check_new_work(self) -> None:
        """Raise `CommandRejected` during a shortage, and while the outboxes for other cells are full."""
        self.budgets.memory_limits.check_new_work()
        self.cells.check_outboxes()

    def can_use_format(self, needed: int) -> bool:
        """Return whether the data has a format already, or all nodes read it."""
        return self.state.format >= needed or self.host.find_common_format() >= needed

    def _can_catch_up(self) -> bool:
        return self.host.has_real_clock and self.can_use_format(OUTAGES_FORMAT)

    # Instances ------------------------------------------------------------------------------------------------------

    def choose_traceparent(self, variables: bytes, header: str) -> str:
        """Return the `traceparent` of the top-level instance that starts next."""
        if self.tracer is None:
            return ""
        return self.tracer.choose_traceparent(self.state.next_key(), variables, header)

    def start(
        self,
        process: Process,
        variables: bytes = NO_VARIABLES,
        *,
        parent_key: int = 0,
        correlation_key: str = "",
        traceparent: str = "",
        business_id: str = "",
        tags: tuple[str, ...] = (),
        ends_after: tuple[str, ...] = (),
        fingerprint: bytes = b"",
        lacks_business_id: bool = False,
        is_imported: bool = False,
    ) -> ElementInstance:
        """Start a process instance, without a token in it. An imported one has really started in another engine.

        Raises:
            CommandRejected: the business id of a top-level instance is not free.
        """
        state = self.state
        locks_business_id = False
        if business_id and state.controls.unique_business_ids and not parent_key and not is_imported:
            if refusal := find_refusal(state, process.id, business_id):
                raise refusal
            locks_business_id = True
        key = state.next_key()
        self.emit(
            InstanceStarted(
                key,
                process.key,
                parent_key,
                state.now,
                correlation_key,
                traceparent,
                business_id,
                tags,
                ends_after,
                fingerprint,
                locks_business_id,
                lacks_business_id,
            )
        )
        if variables != NO_VARIABLES:
            self.write(key, variables)
        return state.instances[key]

    def begin(self, process_instance: ElementInstance) -> None:
        """Run a new process instance from its none start event."""
        start = process_instance.element.start
        if start is not None and start.outputs and ListenerEvent.START not in process_instance.element.listeners:
            # Do this first, because event subprocesses may depend on variables that these mappings create.
            self.enter(process_instance, start)
        self.steps.append((process_instance, _BEGIN))

    def enter(self, parent: ElementInstance, element: Element, position: int = -1) -> ElementInstance:
        """Put a token at an element and queue its first step."""
        instance = self.place(parent, element, position)
        completes_at_once = element.behavior is _PASS and not (
            element.inputs or element.has_conditions or ListenerEvent.START in element.listeners
        )
        self.steps.append((instance, _FINISH if completes_at_once else _BEGIN))
        return instance

    def place(self, parent: ElementInstance, element: Element, position: int = -1) -> ElementInstance:
        """Put a token at an element without starting it."""
        key = self.state.next_key()
        self.emit(ElementEntered(key, parent.key, element.index, position))
        return self.state.instances[key]

    def leave(self, instance: ElementInstance, how: Exit, *, ends_scope: bool = False) -> None:
        """End an instance that has no children. `ends_scope` means that its siblings end too."""
        parent = instance.parent
        if self.state.outboxes or self.state.holds or self.moments.may_lag(instance):
            for wait in instance.waits:
                self._unsubscribe(wait)
            if instance.rare_fields:
                self.moments.join_branches(instance)
            if not instance.element.outgoing and parent is not None and parent.child_count > 1 and not ends_scope:
                self.moments.end_branch(parent)
        self.emit(ElementLeft(instance.key, how))
        root = instance.top
        if root is not None and root.rare_fields and instance.element.id in root.ends_after:
            self._follow_instruction(root, instance)
        if instance.element.scope is None:
            if parent is None:
                self.budgets.forget(instance)
                is_completed = how is not Exit.TERMINATED
                self.finished.append(FinishedInstance(instance.key, instance.variables, is_completed, instance.types))
                if instance.rare_fields:
                    self.release_keys(instance)
        elif parent is not None and parent.element.has_inclusive_join and not ends_scope:
            # The instance's token may have been the last one that an inclusive gateway waited for.
            self.check_inclusive_joins(parent)

    def release_keys(self, instance: ElementInstance, time: int = 0) -> None:
        """Let messages start an instance's process that have waited for it to leave, by default at its own time."""
        # Messages may also wait from before uniqueness was turned off. They then start one after the other.
        business_id = "" if self.state.controls.unique_business_ids is None else instance.business_id
        if instance.correlation_key or business_id:
            time = time or self.moments.find_time(instance)
            self.released_keys.append((instance.element.process.id, instance.correlation_key, business_id, time))

    def check_inclusive_joins(self, scope: ElementInstance) -> None:
        """Queue a check of each inclusive gateway's oldest waiting instance.

        An instance whose listeners are running has fired already.
        """
        oldest: list[tuple[int, ElementInstance]] = []
        for element, joins in scope.group_children().items():
            if element.upstream:
                searched = islice(joins.items(), _MAX_SEARCHED_JOINS)
                oldest += islice([(key, join) for key, join in searched if join.listening is None], 1)
        self.steps.extend([(join, Step.CONTINUE) for _, join in sorted(oldest)])

    def _follow_instruction(self, root: ElementInstance, left: ElementInstance) -> None:
        """Queue the termination of a process instance if a runtime instruction names the element that has ended.

        An equal id is not enough: the items of a multi-instance activity share it, and so may an element of a called
        process.
        """
        if left.process_instance is root and left.element is root.element.process.by_id.get(left.element.id):
            self.on_rollback(setattr, self, "ending", list(self.ending))
            self.ending.append(root)

    def terminate_ending(self) -> None:
        """Terminate the process instances that runtime instructions have ended."""
        while self.ending:
            root = self.ending.pop()
            if root.key in self.state.instances:
                self.terminate(root)

    def terminate(self, instance: ElementInstance, *, ends_scope: bool = False, skips_listeners: bool = False) -> None:
        """End an instance and all that is active in it, the innermost first; `ends_scope` as for `leave`.

        With listeners, some of them end later (`core.flow.cancelling`).
        """
        for inner in reversed(list(instance.walk())):
            may_stay = inner.child_count or inner.element.listeners or inner.rare_fields
            if skips_listeners or not (may_stay and self._delay_end(inner)):
                self.leave(inner, Exit.TERMINATED, ends_scope=ends_scope or inner is not instance)

    def cancel_jobs(self, instance: ElementInstance, *kinds: JobKind) -> None:
        """End an instance's jobs of some kinds, and their incidents. A user task stays."""
        for job in instance.waits:
            if isinstance(job, Job) and job.kind in kinds and job.type != NATIVE_USER_TASK_TYPE:
                for wait in instance.waits:
                    if isinstance(wait, Incident) and wait.wait_key == job.key:
                        self.end_wait(wait)
                self.emit(JobCancelled(job.key))

    def _delay_end(self, instance: ElementInstance) -> bool:
        """Return whether a terminated instance must stay for listeners, and if so, end its other waits.

        Call this for the instance's children first.
        """
        if instance.is_cancelled:
            return True
        if instance.listening is not None:
            reason = "The user task was cancelled while its listeners ran."
            self.end_change(instance, CommandRejected(RejectionCode.NOT_FOUND, reason))
        task = find_task(instance)
        if task is None:
            event = ListenerEvent.CANCEL
        else:
            event = ListenerEvent.CANCELING
        if not instance.child_count and event not in instance.element.listeners:
            return False
        self.cancel_jobs(instance, *JobKind)
        for wait in instance.waits:
            if wait is not task and wait.key in self.state.waits:
                self.end_wait(wait)
        self.listen(instance, Listening(event), Step.CONTINUE)
        return True

    def listen(self, instance: ElementInstance, listening: Listening | None, step: Step) -> None:
        """Begin or end a wait for listeners, and queue the next step."""
        self.emit(ListeningChanged(instance.key, listening))
        self.steps.append((instance, step))

    # Results --------------------------------------------------------------------------------------------------------

    def complete(self, instance: ElementInstance, results: bytes) -> None:
        """Finish an instance with variables from outside."""
        if instance.element.has_conditions:
            # Its work is done, so its own results must not trigger its boundary events. In Camunda 7, they do.
            ends_all = instance.element.camunda7 is None
            for wait in instance.waits:
                if isinstance(wait, ConditionSubscription) and (ends_all or wait.element is instance.element):
                    self.end_wait(wait)
        if results != NO_VARIABLES:
            self.take_results(instance, results)
            if instance.element.listeners and _is_collected_late(instance.element):
                # Until the item's result is collected, other items may overwrite the shared variables.
                self.write(instance.key, results, instance.key)
        self.steps.append((instance, _FINISH))

    def take_results(self, instance: ElementInstance, results: bytes) -> None:
        """Write variables from outside. With output mappings they stay here, and only what is mapped leaves."""
        if not instance.element.outputs:
            results, types = detach_types(results)
            writes = list(distribute(self.state.open_scopes, instance, results, instance.key, self.changes.differs))
            for scope, patch in writes:
                self.write(scope.key, patch, instance.key, types)
        elif results != NO_VARIABLES:
            self.write(instance.key, results, instance.key)

    def distribute(self, instance: ElementInstance, variables: bytes, source: int) -> None:
        """Write each variable to the nearest scope that has one of its name, else to the process instance."""
        variables, types = detach_types(variables)
        for scope, patch in list(distribute(self.state.open_scopes, instance, variables, source)):
            self.write(scope.key, patch, source, types)

    def raise_incident(
        self, owner: ElementInstance, reason: IncidentReason, message: str, step: Step, wait_key: int = 0
    ) -> None:
        """Raise an incident for an instance, once per step or job."""
        for wait in owner.waits:
            if isinstance(wait, Incident) and (wait.step, wait.wait_key) == (step, wait_key):
                return
        self.emit(
            IncidentRaised(self.state.next_key(), owner.key, reason, message[:MAX_MESSAGE_LENGTH], step, wait_key)
        )


def _is_collected_late(element: Element) -> bool:
    """Return whether end listeners run between an item's unmapped result and its loop's output element."""
    is_item = element.scope is not None and element.scope.loop is not None
    return is_item and not element.outputs and ListenerEvent.END in element.listeners
