"""Builds an instance tree from its document. It queues no step, so no mapping, listener or start runs again."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, TypeAlias

from flowplane_engine.core.execution.camunda7 import FAILED_ITEM, encode_items, read_items
from flowplane_engine.core.flow.command_limits import MAX_VISIBLE_BYTES, has_room
from flowplane_engine.core.flow.former_ids import set_former_id
from flowplane_engine.core.flow.joins import find_open_flows
from flowplane_engine.core.flow.juel_steps import JuelStep
from flowplane_engine.core.imports import documents as rows
from flowplane_engine.core.imports.compensation import CompletedActivities
from flowplane_engine.core.imports.documents import CannotMove, read_time
from flowplane_engine.core.imports.java_variables import list_changes
from flowplane_engine.core.imports.joins import find_arrived_flows
from flowplane_engine.core.imports.outline import Outline, Token
from flowplane_engine.core.imports.own_classes import require_declared_fields
from flowplane_engine.core.imports.tasks import list_losses, restore_external_task, restore_user_task
from flowplane_engine.core.imports.timers import restore_schedule
from flowplane_engine.core.imports.variables import attach_variables, read_counter
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.records import events as e
from flowplane_engine.core.tables.camunda7_ids import name_execution
from flowplane_engine.core.tables.instances import ElementInstance, Job, MessageSubscription
from flowplane_engine.core.tables.loop_progress import ITEM_BYTES
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel import Stored
from flowplane_engine.languages.juel.moments import in_zone, write_iso
from flowplane_engine.languages.juel.own_classes import find_classes

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.languages.bpmn.graph import Element

# Returns one scope's variables as a command takes them, or raises `CannotMove`.
EncodeVariables: TypeAlias = Callable[[list[rows.Variable]], bytes]


class TreeBuilder:
    """Emits the events of one tree. After `CommandRejected`, its caller must roll them back.

    Attributes:
        warnings: what the tree loses, or does differently here.
    """

    def __init__(self, tokens: Tokens, versions: Mapping[str, int], encode: EncodeVariables) -> None:
        """`versions` has the keys of the processes, by their former ids."""
        self.warnings: set[str] = set()
        self._tokens = tokens
        self._state = tokens.state
        self._versions = versions
        self._encode = encode

    def build(self, document: rows.Instance, caller_key: int = 0) -> ElementInstance:
        """Return a process instance with all that is active in it."""
        if document.definition_id not in self._versions:
            raise CannotMove(f"It runs the definition {document.definition_id}, which is not imported.")
        process = self._state.processes[self._versions[document.definition_id]]
        outline = Outline(document, process)
        CompletedActivities(outline).attach()
        attach_variables(outline)
        instance = self._tokens.start(
            process, parent_key=caller_key, business_id=document.business_key or "", is_imported=True
        )
        set_former_id(self._tokens, instance, document.id)
        if not document.start_time:
            self.warnings.add("Its start time is lost, because the source keeps no history.")
        self._fill(outline, outline.root, instance)
        return instance

    def _fill(self, outline: Outline, token: Token, instance: ElementInstance) -> None:
        _check_waiting(token)
        self._restore_past(token, instance)
        for task in token.tasks:
            self._restore_task(task, instance)
        for catcher, wait in sorted(token.waits, key=lambda it: token.element.catches.index(it[0])):
            if isinstance(wait, rows.Job):
                self._restore_timer(wait, instance, catcher, token.started_at)
            else:
                self._subscribe(wait, instance, catcher)
        if token.called is not None:
            self.build(token.called, instance.key)
        if token.element.loop is None:
            self._fill_scope(outline, token, instance)
            entered = instance.entered_children
        else:
            entered = self._fill_loop(outline, token, instance)
        self._note_start(token, instance, entered)
        self._check_size(instance)

    def _note_start(self, token: Token, instance: ElementInstance, entered: int) -> None:
        self._tokens.emit(e.ElementRestored(instance.key, min(_find_start(token), self._state.now), entered))

    def _check_size(self, instance: ElementInstance, growth: int = 0) -> None:
        limit = self._tokens.budgets.instance_bytes
        if instance.root.tree_size + growth > limit:
            raise CannotMove(f"It needs more than the {limit // MEGABYTE} MB that this cluster allows an instance.")

    def _restore_past(self, token: Token, instance: ElementInstance) -> None:
        """Restore a scope's variables, and its completed activities."""
        for variable in token.variables.values():
            if variable.refusal:
                raise CannotMove(variable.refusal)
        if token.variables:
            variables = self._encode(list(token.variables.values()))
            if not has_room(instance, variables):
                raise CannotMove(f"{token.element.label} sees over {MAX_VISIBLE_BYTES // MEGABYTE} MB of variables.")
            require_declared_fields(instance, variables, find_classes(self._state.cluster_variables.platform))
            self._tokens.write(instance.key, variables)
        self.warnings.update(it for variable in token.variables.values() for it in list_changes(variable))
        for completed in token.completed:
            kept = self._tokens.place(instance, completed.element)
            self._restore_past(completed, kept)
            if kept.element.loop is not None and kept.element.compensation_handler is not None:
                self._tokens.write(kept.key, b'{"nrOfCompletedInstances":%d}' % completed.compensable_items)
            self._tokens.emit(e.ElementLeft(kept.key, e.Exit.KEPT))

    def _place(self, outline: Outline, token: Token, parent: ElementInstance, position: int = -1) -> None:
        if token.continuation is None:
            self._fill(outline, token, self._tokens.place(parent, token.element, position))
        else:
            self._restore_continuation(token, token.continuation, parent, position)

    # Scopes -----------------------------------------------------------------------------------------------------------

    def _fill_scope(self, outline: Outline, scope: Token, instance: ElementInstance) -> None:
        joins: dict[Element, Token] = {}
        for token in sorted(scope.children, key=_find_start):
            if token.element.behavior is Behavior.JOIN and token.continuation is None:
                joins.setdefault(token.element, token)
            else:
                self._place(outline, token, instance)
        for gateway, first in joins.items():
            flows = find_arrived_flows(scope, gateway, outline.instance.history)
            if len(flows) == gateway.incoming:
                raise CannotMove(f"It is stuck at {gateway.label}, which has all its tokens. Modify it first.")
            join = self._tokens.place(instance, gateway, flows[0])
            for flow in flows:
                self._tokens.emit(e.TokenArrived(join.key, flow))
            self._note_start(first, join, 0)
            if gateway.upstream and not find_open_flows(gateway, (token.element for token in scope.children)):
                self.warnings.add(f"It waits at {gateway.label} for a path that has ended, and continues in a cluster.")
                self._tokens.emit(e.StepPostponed(self._state.next_key(), join.key, e.Step.CONTINUE, self._state.now))

    def _fill_loop(self, outline: Outline, token: Token, instance: ElementInstance) -> int:
        """Return how many items have begun."""
        loop = token.element.loop
        assert loop is not None
        total = read_counter(token, "nrOfInstances")
        active = {read_counter(item, "loopCounter"): item for item in token.children}
        entered = max(active) + 1 if loop.is_sequential else total
        is_counted = len(active) + read_counter(token, "nrOfCompletedInstances") == entered
        if not is_counted or len(active) < len(token.children) or max(active) >= total:
            raise CannotMove(f"The counters of {token.element.label} do not fit its items. Let it end first.")
        self._check_size(instance, ITEM_BYTES * total)
        # The items that have begun are in their own variables.
        items = [Stored(b"0")] * total
        if entered < total and loop.item_name:
            items = self._read_collection(instance, total)
        encoded = encode_items(items)
        self._tokens.written_bytes += len(encoded)
        self._tokens.emit(e.LoopStarted(instance.key, encoded))
        if token.element.compensation_handler is not None:
            finished = [index for index in range(entered) if index not in active]
            for index in finished[token.compensable_items :]:
                self._tokens.emit(e.LoopItemCompleted(instance.key, index, FAILED_ITEM))
        for index in sorted(active):
            self._place(outline, active[index], instance, index)
        return entered

    def _read_collection(self, instance: ElementInstance, total: int) -> list[Stored]:
        """Camunda 7 reads the collection again for each item, so its present value counts. Nothing is written."""
        element = instance.element
        assert element.loop is not None
        assert element.camunda7 is not None
        try:
            context = JuelStep(self._tokens, instance).context
            items = read_items(self._tokens, element.loop, element.camunda7, context)
        except EvaluationError as error:
            raise CannotMove(f"The collection of {element.label} cannot be read: {error}") from None
        if len(items) < total:
            raise CannotMove(f"The collection of {element.label} has become shorter than its {total} items.")
        return items[:total]

    # Waits ------------------------------------------------------------------------------------------------------------

    def _restore_task(self, task: rows.UserTask | rows.ExternalTask, owner: ElementInstance) -> None:
        if isinstance(task, rows.UserTask):
            restore_user_task(self._tokens, owner, task)
            self.warnings.update(f"The task {owner.element.label} loses its {it}." for it in list_losses(task))
        else:
            restore_external_task(self._tokens, owner, task)
        job = owner.waits[0]
        assert isinstance(job, Job)
        set_former_id(self._tokens, job, task.id)

    def _restore_timer(self, job: rows.Job, owner: ElementInstance, catcher: Element, began_at: int) -> None:
        key = self._state.next_key()
        zone = self._state.controls.time_zone
        due = job.due_date or write_iso(in_zone(self._state.now, zone))
        schedule = restore_schedule(catcher, due, began_at, zone)
        if job.exception_message and schedule.repetitions:
            # Camunda 7 may have created the next job already, so the cycle would run twice.
            raise CannotMove(f"The cycle of {catcher.label} has a job that has failed. Retry that first.")
        self._tokens.emit(e.TimerStarted(key, owner.key, catcher.index, *schedule))
        if not job.retries:
            self._tokens.emit(e.TimerRepeated(key, 0, schedule.repetitions))
            self._raise_incident(job, owner, e.Step.BEGIN, key)

    def _subscribe(self, row: rows.Subscription, owner: ElementInstance, catcher: Element) -> None:
        state = self._state
        key = state.next_key()
        name = row.event_name or ""
        if row.event_type == "message":
            correlation_key = owner.process_instance.business_id or name_execution(owner.process_instance)
            awaited = name, correlation_key, state.now, owner.find_business_id()
            self._tokens.emit(e.MessageSubscribed(key, owner.key, catcher.index, *awaited))
            subscription = state.waits[key]
            assert isinstance(subscription, MessageSubscription)
            self._tokens.new_subscriptions.append(subscription)
        elif row.event_type == "signal":
            self._tokens.emit(e.SignalSubscribed(key, owner.key, catcher.index, name, state.now, state.now))
        else:
            # A first check would trigger an event again that has occurred without interrupting.
            self._tokens.emit(e.ConditionSubscribed(key, owner.key, catcher.index))

    def _restore_continuation(self, token: Token, job: rows.Job, parent: ElementInstance, position: int) -> None:
        element = _find_next_element(token, job)
        instance = self._tokens.place(parent, element, position)
        self._restore_past(token, instance)
        assert element.camunda7 is not None
        # Behind an event-based gateway, the event has occurred already.
        has_occurred = element.camunda7.starts_late and element.behavior is not Behavior.PASS
        step = e.Step.FINISH if has_occurred else e.Step.BEGIN
        if job.retries:
            self._tokens.emit(e.StepPostponed(self._state.next_key(), instance.key, step, self._read_due(job)))
        else:
            self._raise_incident(job, instance, step)

    def _read_due(self, job: rows.Job) -> int:
        return read_time(job.due_date) if job.due_date else self._state.now

    def _raise_incident(self, job: rows.Job, owner: ElementInstance, step: e.Step, wait_key: int = 0) -> None:
        message = job.exception_message or "The job had no retries left in Camunda 7."
        self._tokens.raise_incident(owner, e.IncidentReason.EVALUATION, message, step, wait_key)


def _find_start(token: Token) -> int:
    """Without a history, a scope is taken to be as old as its oldest child. A token without any time comes last."""
    return token.started_at or min(map(_find_start, token.children), default=2**62)


def _check_waiting(token: Token) -> None:
    element = token.element
    is_waiting = {
        Behavior.SCOPE: bool(token.children),
        Behavior.LOOP: bool(token.children),
        Behavior.JOB: len(token.tasks) == 1,
        Behavior.CALL: token.called is not None,
        Behavior.CATCH: any(element.event is None or catcher is element for catcher, _ in token.waits),
    }
    if not is_waiting.get(element.behavior):
        raise CannotMove(f"It waits at {element.label} for nothing that a cluster can provide. Let it pass first.")


def _find_next_element(token: Token, job: rows.Job) -> Element:
    """Return the element that a token begins when its asynchronous job runs."""
    element = token.element
    settings = element.camunda7
    assert settings is not None
    refusal = CannotMove(f"Its asynchronous job at {element.label} hides where the token is. Let that job run first.")
    if job.job_configuration == "async-after":
        if len(element.outgoing) != 1 or settings.flow_listeners:
            raise refusal
        element = element.outgoing[0].target
    elif element is element.process.root.start or element in element.process.start_events:
        # The process itself begins only with this job.
        root = element.process.root
        if root.catches or (root.camunda7 and root.camunda7.listeners.get("start")):
            raise refusal
    if element.behavior is Behavior.JOIN or token.element.behavior is Behavior.JOIN:
        raise refusal
    return element
