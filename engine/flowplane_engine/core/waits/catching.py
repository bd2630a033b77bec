"""Catch events: opens subscriptions and timers, and handles the events when they occur."""

from __future__ import annotations

from functools import partial
from itertools import islice
from math import inf
from typing import TYPE_CHECKING

from msgspec.structs import replace

from flowplane_engine.core.flow.cancelling import hold_boundary_event, hold_event_subprocess
from flowplane_engine.core.flow.command_limits import (
    BYTES_FOR_EACH_RECEIVER,
    MAX_VISIBLE_BYTES,
    MAX_WRITTEN_BYTES,
    find_excess,
    has_room,
)
from flowplane_engine.core.flow.juel_steps import JuelStep, continue_after, end_interrupted
from flowplane_engine.core.flow.savepoints import block_receiver, contain, take_savepoint
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.limits.memory_limits import BYTES_OF_NEW_WORK, MEGABYTE, PAUSE_MS
from flowplane_engine.core.partitioning import ALL_OTHERS
from flowplane_engine.core.records.events import (
    ConditionSubscribed,
    Exit,
    FormatRaised,
    IncidentReason,
    ListeningChanged,
    MessageSubscribed,
    Moment,
    SignalContinued,
    SignalPostponed,
    SignalSubscribed,
    Step,
    TimerStarted,
    WaitEnded,
)
from flowplane_engine.core.records.listening import Listening
from flowplane_engine.core.records.requests import DeliverSignal
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import CONTROLS_FORMAT, require_format
from flowplane_engine.core.tables.instances import (
    ConditionSubscription,
    MessageSubscription,
    SignalSubscription,
    Subscription,
    Timer,
)
from flowplane_engine.core.variables.scopes import find_model_scope, undoes_as_camunda7
from flowplane_engine.core.waits.delayed import list_missed_signals
from flowplane_engine.core.waits.format_raising import FormatRaising
from flowplane_engine.core.waits.retention import Retention
from flowplane_engine.core.waits.suspending import stop_for_dropped_event
from flowplane_engine.core.waits.suspension_marks import find_dropped_signal
from flowplane_engine.core.waits.timers import (
    check_interval,
    find_repetition,
    first_schedule,
    format_of_interval,
    plan_late_timer,
)
from flowplane_engine.core.waits.turns import Turns
from flowplane_engine.languages.bpmn.graph import Behavior, EventType
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.languages.bpmn.times import Schedule
from flowplane_engine.languages.feel import as_text
from flowplane_engine.languages.variable_json import NO_VARIABLES, join, split

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from typing import TypeAlias

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.events import Event
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.feel import Context

    # Builds the event that opens a wait, from its key and its owner's key.
    PlannedWait: TypeAlias = Callable[[int, int], Event]


# If more of a signal's receivers are on disk, it is delivered in portions of this size.
RECEIVERS_AT_ONCE = 500


class EventCatcher:
    """Manages subscriptions and timers, and propagates errors and escalations."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self.turns = Turns(tokens)
        # Only the preview of a resumption collects their keys.
        self.fired_timers: set[int] | None = None
        self.format_raising = FormatRaising(tokens)
        self.retention = Retention(tokens)

    # Opening waits ----------------------------------------------------------------------------------------------------

    def plan_waits(
        self, elements: Iterable[Element], context: Context, owner: ElementInstance | None = None
    ) -> list[PlannedWait]:
        """Evaluate the subscriptions and timers of elements, without changing state.

        Errors and escalations need no subscription: their catcher is looked up when they are thrown.
        With an `owner`, the waits begin at its moment (`core.flow.moments`).

        Raises:
            EvaluationError, CannotContinue: an expression gives nothing to wait for.
        """
        moments = self._tokens.moments
        moment = None
        timer_start = self._state.now
        if moments and owner is not None:
            moment = moments.get(owner.root.key)
            timer_start = moments.find_timer_start(owner)
        return [wait for element in elements if (wait := self._plan_wait(element, context, moment, timer_start))]

    def _plan_wait(
        self, element: Element, context: Context, moment: Moment | None, timer_start: int
    ) -> PlannedWait | None:
        opened_at = self._state.now if moment is None else moment.time
        event = element.event
        index = element.index
        assert event is not None
        match event.type:
            case EventType.TIMER:
                return self._plan_timer(element, context, timer_start)
            case EventType.MESSAGE:
                name: str = event.name.evaluate(context, "string")
                correlation_key = as_text(event.correlation_key.evaluate(context, "string", "number"))
                return partial(self._subscribe, index, name, correlation_key, opened_at)
            case EventType.SIGNAL:
                signal: str = event.name.evaluate(context, "string")
                since = opened_at
                if moment is not None and moment.served and moment.served[0] == signal:
                    _, since = moment.served
                return lambda key, owner_key: SignalSubscribed(key, owner_key, index, signal, opened_at, since)
            case EventType.CONDITIONAL:
                return lambda key, owner_key: ConditionSubscribed(key, owner_key, index)
        return None

    def _plan_timer(self, element: Element, context: Context, start: int) -> PlannedWait | None:
        if start < self._state.now:
            schedule, delay = plan_late_timer(element, context, start, self._state.now)
        else:
            schedule, delay = first_schedule(element, context, start), None
        if schedule is None:
            return None
        check_interval(self._tokens, element, schedule.interval)
        return partial(self._begin_timer, element, schedule, delay)

    def _begin_timer(
        self, element: Element, schedule: Schedule, delay: int | None, key: int, owner_key: int
    ) -> TimerStarted:
        if delay is not None:
            self._tokens.moments.computed_delays[key] = delay
        return TimerStarted(key, owner_key, element.index, *schedule)

    def _subscribe(
        self, index: int, name: str, correlation_key: str, opened_at: int, key: int, owner_key: int
    ) -> MessageSubscribed:
        business_id = self._state.instances[owner_key].find_business_id() if correlation_key else ""
        return MessageSubscribed(key, owner_key, index, name, correlation_key, opened_at, business_id)

    def open_waits(self, owner: ElementInstance, waits: Iterable[PlannedWait]) -> None:
        """Open the planned subscriptions and timers."""
        moments = self._tokens.moments
        for wait in waits:
            key = self._state.next_key()
            self._tokens.emit(wait(key, owner.key))
            opened = self._state.waits[key]
            if moments:
                moments.note_wait(opened)
            if isinstance(opened, MessageSubscription):
                self._tokens.new_subscriptions.append(opened)
                self._tokens.written_bytes += len(opened.name) + len(opened.correlation_key)
            elif isinstance(opened, SignalSubscription):
                self._tokens.written_bytes += len(opened.name)
                self._hold_missed_signals(opened)
            elif isinstance(opened, ConditionSubscription):
                self._tokens.changes.unchecked[key] = opened
            elif isinstance(opened, Timer) and self._state.format < format_of_interval(opened.interval):
                # The cycle came from an expression, so the deployment could not know which data format it needs.
                self._tokens.emit(FormatRaised(format_of_interval(opened.interval)))
            elif opened.due <= moments.find_timer_start(owner) + PAUSE_MS:
                # A timer without a real wait, such as for a date in the past, is no outside cause.
                self._tokens.chains.put_off(owner, opened.due)

    def _hold_missed_signals(self, subscription: SignalSubscription) -> None:
        if moment := self._tokens.moments.get(subscription.owner.root.key):
            if self._state.suspension_marks and find_dropped_signal(self._state, subscription.name) >= moment.time:
                stop_for_dropped_event(self._tokens, self.turns, subscription.key)
            missed = list_missed_signals(self._state, subscription.name, moment)
            for signal in islice(missed, 1 if subscription.is_once else None):
                self.turns.hold(subscription, signal)

    # Triggering events ------------------------------------------------------------------------------------------------

    def trigger(self, owner: ElementInstance, element: Element, variables: bytes) -> None:
        """Handle the event of `element` occurring while `owner` is active.

        A start event is finished by its scope, once that has begun without an incident.
        """
        tokens = self._tokens
        if element is owner.element:
            tokens.complete(owner, variables)
        elif owner.key == element.process.key:
            # The owner represents the definition: this is a start event.
            self.start_instance(element, variables)
        elif element.camunda7 is not None and variables != NO_VARIABLES:
            # Camunda 7 gives the variables to the element that has waited, before it interrupts anything.
            tokens.distribute(owner, variables, owner.key)
            self.trigger(owner, element, NO_VARIABLES)
        elif element.behavior is Behavior.SCOPE:
            start = self._enter_event_subprocess(owner, element)
            if element.local_payload_names:
                variables = self._keep_local_payload(start, element.local_payload_names, variables)
            tokens.take_results(start, variables)
        else:
            parent = find_model_scope(owner) if owner.is_compensating else owner.parent
            assert parent is not None
            problem = ""
            if element.is_interrupting:
                problem = self._interrupt(owner)
            event = tokens.place(parent, element)
            if owner.is_cancelled:
                hold_boundary_event(tokens, event, owner)
            elif ListenerEvent.START in element.listeners:
                # Behind an event-based gateway, an event is entered only when it has occurred.
                tokens.emit(ListeningChanged(event.key, Listening(ListenerEvent.START, is_finishing=True)))
            if problem:
                continue_after(tokens, problem, event, Step.FINISH)
            else:
                tokens.complete(event, variables)

    def start_instance(
        self,
        element: Element,
        variables: bytes,
        correlation_key: str = "",
        traceparent: str = "",
        business_id: str = "",
    ) -> ElementInstance:
        """Start a process instance at a start event that has occurred. `traceparent` is the caller's."""
        tokens = self._tokens
        traceparent = tokens.choose_traceparent(variables, traceparent)
        started = tokens.start(
            element.process, correlation_key=correlation_key, traceparent=traceparent, business_id=business_id
        )
        start = tokens.place(started, element)
        tokens.take_results(start, variables)
        if element.outputs and ListenerEvent.START not in started.element.listeners:
            # Do this first, because event subprocesses may depend on variables that these mappings create.
            tokens.steps.append((start, Step.FINISH))
        tokens.steps.append((started, Step.BEGIN))
        return started

    def _interrupt(self, owner: ElementInstance) -> str:
        """End an instance, and return the problem of `end_interrupted`."""
        is_event_based_gateway = owner.element.behavior is Behavior.CATCH and owner.element.event is None
        problem = end_interrupted(self._tokens, [owner])
        if is_event_based_gateway:
            self._tokens.leave(owner, Exit.COMPLETED)
        else:
            self._tokens.terminate(owner)
        if owner.is_compensating and owner.parent is not None:
            # The compensation has ended if it has waited only for the handlers in this subprocess.
            self._tokens.steps.append((owner.parent, Step.CONTINUE))
        return problem

    def _enter_event_subprocess(self, owner: ElementInstance, element: Element) -> ElementInstance:
        tokens = self._tokens
        problem = ""
        if element.is_interrupting:
            problem = end_interrupted(tokens, owner.children)
            for child in owner.children:
                tokens.terminate(child, ends_scope=True)
            for wait in owner.waits:
                if isinstance(wait, Subscription) and is_event_subprocess(wait.element):
                    tokens.end_wait(wait)
            tokens.cancel_jobs(owner, JobKind.AD_HOC_SUB_PROCESS)
        if element.is_interrupting and owner.child_count:
            subprocess = tokens.place(owner, element)
            hold_event_subprocess(tokens, subprocess)
        elif problem:
            subprocess = tokens.place(owner, element)
            continue_after(tokens, problem, subprocess, Step.BEGIN)
        else:
            subprocess = tokens.enter(owner, element)
        assert element.start is not None
        return tokens.place(subprocess, element.start)

    def _keep_local_payload(self, start: ElementInstance, names: frozenset[str], variables: bytes) -> bytes:
        """Keep variables at a start event until its subprocess has mapped its inputs, and return the others."""
        fields = split(variables)
        if local := {name: value for name, value in fields.items() if name in names}:
            self._tokens.write(start.key, join(local), start.key)
        return join({name: value for name, value in fields.items() if name not in names})

    def fire_timer(self, timer: Timer) -> None:
        """Fire a due timer and schedule its next repetition."""
        repetition = find_repetition(timer, self._tokens.moments.find_cycle_time(timer), self._state.controls.time_zone)
        self._tokens.emit(repetition or WaitEnded(timer.key))
        self.turns.dismiss(timer.key)
        if self.fired_timers is not None:
            self.fired_timers.add(timer.key)
        self.trigger(timer.owner, timer.element, NO_VARIABLES)

    def fire_early(self, timer: Timer, *, is_job: bool) -> None:
        """Fire a timer for a client. Raises `CommandRejected`.

        A cycle continues with the occurrence after this one. But Camunda 7 finds a job's next time by the clock, so
        there an early execution uses up nothing.
        """
        if timer.owner.key in self._state.processes:
            self._tokens.check_new_work()
            self._tokens.budgets.check_start(timer.owner.element.id)
        if is_job and timer.element.camunda7 is not None and timer.interval and timer.due > self._state.now:
            self.trigger(timer.owner, timer.element, NO_VARIABLES)
        else:
            self.fire_timer(timer)

    def broadcast(self, name: str, variables: bytes) -> None:
        """Deliver a client's signal on all partitions. Raises `CommandRejected`."""
        subscriptions = self._list_subscriptions(name)
        memory_limits = self._tokens.budgets.memory_limits
        if excess := find_excess(variables, len(subscriptions or ())):
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"The signal {name!r} {excess}")
        self._tokens.cells.check_outboxes()
        if memory_limits.refusal or memory_limits.is_tight:
            receivers = self._list_everywhere(name)
            if self._only_starts(name, receivers):
                memory_limits.check_new_work()
                self._tokens.budgets.check_start(*[receiver.owner.element.id for receiver in receivers])
            adds_tokens = any(_is_start(receiver) or not receiver.is_once for receiver in receivers)
            size = len(receivers) * max(len(variables) - BYTES_FOR_EACH_RECEIVER, 0)
            memory_limits.check_growth(size + adds_tokens * BYTES_OF_NEW_WORK)
        self._send_signal(subscriptions, DeliverSignal(name, variables, sent_at=self._state.now))

    def throw_signal(self, instance: ElementInstance, name: str, variables: bytes) -> None:
        """Deliver an element's signal on all partitions.

        Raises:
            CannotContinue: the signal's variables or the instances that it starts do not fit. No element receives it.
            StepHeld: the signal has led to itself too often.
        """
        subscriptions = self._list_subscriptions(name)
        if excess := find_excess(variables, len(subscriptions or ())):
            raise CannotContinue(IncidentReason.LIMIT, f"The signal {name!r} {excess}")
        receivers = self._list_everywhere(name)
        if self._tokens.budgets.memory_limits.is_tight and self._only_starts(name, receivers):
            try:
                self._tokens.budgets.check_start(*[receiver.owner.element.id for receiver in receivers])
            except CommandRejected as rejection:
                raise CannotContinue(IncidentReason.LIMIT, rejection.message) from None
        remote_starts = self._tokens.cells.reported.signal_starts.get(name, 0)
        starts = sum(map(_is_start, receivers)) + remote_starts
        signal = self._tokens.chains.throw(instance, name, variables, starts)
        moments = self._tokens.moments
        time = moments.find_time(instance)
        if not ((self._state.outboxes and moments.is_late(time)) or moments.is_in_outage(time, instance.root.key)):
            # Otherwise the small delays in a long chain of signals would add up, and look like an outage.
            moments.pop(instance.root.key, None)
        signal.sent_at = moments.find_time(instance)
        self._send_signal(subscriptions, signal, instance.root.key)

    def _only_starts(self, name: str, receivers: list[SignalSubscription]) -> bool:
        """Return whether no running instance waits for a signal, in memory or on disk."""
        states = self._tokens.list_cell_states()
        if not all(map(_is_start, receivers)):
            return False
        return not any(any(state.pages.list_entries("signals", name)) for state in states)

    def _list_everywhere(self, name: str) -> list[SignalSubscription]:
        states = self._tokens.list_cell_states()
        subscriptions: list[SignalSubscription] = []
        for state in states:
            subscriptions += state.signal_subscriptions.get(name, {}).values()
        return subscriptions

    def _list_subscriptions(self, name: str) -> list[SignalSubscription] | None:
        """Return a signal's subscriptions, or None if it must be postponed. Later signals then wait for it."""
        state = self._state
        if state.signals:
            return None
        while state.pages.load_receivers(name, 0, RECEIVERS_AT_ONCE) < inf:
            # An earlier release cannot postpone a signal. Its nodes have all receivers in memory, so they fit here too.
            if self._tokens.can_use_format(CONTROLS_FORMAT):
                return None
        return [subscription for _, subscription in sorted(state.signal_subscriptions.get(name, {}).items())]

    def _send_signal(
        self, subscriptions: list[SignalSubscription] | None, signal: DeliverSignal, thrower: int = 0
    ) -> None:
        if self._state.outboxes:
            self._tokens.written_bytes += len(signal.variables)
        self._tokens.send(ALL_OTHERS, signal)
        signal = self._note_arrival(signal)
        self._deliver_signal(subscriptions, signal, thrower)
        self.retention.keep_signal(signal)

    def _note_arrival(self, signal: DeliverSignal) -> DeliverSignal:
        """Return this partition's copy of a signal."""
        state = self._state
        sent_at = min(signal.sent_at or state.now, state.now)
        number = state.kept_signals.last_number + 1
        return replace(signal, sent_at=sent_at, number=number, is_late=self._tokens.moments.is_late(sent_at))

    def take_signal(self, signal: DeliverSignal) -> None:
        """Deliver another partition's signal. One that is too large cannot be rejected now, and raises incidents."""
        name = signal.name
        signal = self._note_arrival(signal)
        subscriptions = self._list_subscriptions(signal.name)
        self._tokens.chains.receive(signal)
        excess = find_excess(signal.variables, len(subscriptions or ()))
        if not excess:
            self._deliver_signal(subscriptions, signal)
            self.retention.keep_signal(signal)
            return
        for wait in subscriptions or ():
            if _is_start(wait):
                self._deliver_signal([wait], signal)
            else:
                reason = f"The signal {name!r} {excess}"
                self._tokens.raise_incident(wait.owner, IncidentReason.LIMIT, reason, Step.CONTINUE, wait.key)

    def take_receivers(self) -> list[SignalSubscription]:
        """Return the next portion of the first postponed signal's subscriptions, and record them as served."""
        state = self._state
        owed = state.signals[0]
        limit = min(RECEIVERS_AT_ONCE, MAX_WRITTEN_BYTES // (len(owed.signal.variables) + 1) or 1)
        until = owed.until or state.last_key
        end = int(min(state.pages.load_receivers(owed.signal.name, owed.after, limit), until))
        waiting = state.signal_subscriptions.get(owed.signal.name, {})
        keys = sorted(key for key, wait in waiting.items() if owed.after < key <= end and not _is_start(wait))[:limit]
        if len(keys) == limit:
            end = keys[-1]
        self._tokens.emit(SignalContinued(end, until))
        receivers: list[SignalSubscription] = []
        if not owed.after:
            # Start events come first, because a deployment gives them new keys.
            receivers += filter(_is_start, waiting.values())
        for key in keys:
            root_key = waiting[key].owner.root.key
            is_in_earlier_tree = root_key <= owed.last_key and root_key != owed.thrower
            if key <= owed.last_key or is_in_earlier_tree:
                receivers.append(waiting[key])
        return receivers

    def continue_signal(self) -> None:
        """Deliver the first postponed signal to its next receivers."""
        signal = self._state.signals[0].signal
        self._tokens.chains.receive(signal)
        self._deliver_signal(self.take_receivers(), signal)

    def _deliver_signal(
        self, subscriptions: list[SignalSubscription] | None, signal: DeliverSignal, thrower: int = 0
    ) -> None:
        if subscriptions is None:
            last_key = self._state.last_key
            require_format(self._tokens, CONTROLS_FORMAT, CONTROLS_FORMAT)
            until = 0 if self._state.signals else last_key
            self._tokens.emit(SignalPostponed(signal, 0, until, last_key, thrower))
        for subscription in subscriptions or ():
            if signal.is_late and subscription.listens_since > signal.sent_at and not _is_start(subscription):
                continue
            if subscription.key in self._state.waits and self.check_room(subscription, signal.variables):
                if _is_start(subscription):
                    receiver = self._state.next_key()
                    if signal.is_late:
                        self._tokens.moments[receiver] = Moment(signal.sent_at, signal_number=signal.number)
                elif self.turns.admit(subscription, signal):
                    receiver = subscription.owner.root.key
                else:
                    continue
                self._tokens.chains.note_receiver(receiver, signal)
                savepoint = take_savepoint(self._tokens)
                try:
                    self.receive(subscription, signal.variables)
                except Exception as error:
                    if not contain(self._tokens, error, savepoint, "signal"):
                        raise
                    block_receiver(self._tokens, subscription)

    def check_room(self, subscription: MessageSubscription | SignalSubscription, variables: bytes) -> bool:
        """Return whether an event's variables fit in the receiver. Create an incident if they do not."""
        owner = subscription.owner
        if has_room(owner, variables):
            return True
        reason = (
            f"{subscription.name!r} came with {len(variables):,} bytes of variables, which exceeds the limit: "
            f"all variables visible to {owner.element.label} can take at most {MAX_VISIBLE_BYTES // MEGABYTE} MB. "
            "Make some variables smaller."
        )
        self._tokens.raise_incident(owner, IncidentReason.LIMIT, reason, Step.CONTINUE, subscription.key)
        return False

    def receive(self, subscription: MessageSubscription | SignalSubscription, variables: bytes) -> None:
        """Trigger a subscription's event."""
        if subscription.element is subscription.owner.element:
            # The owner is left only in its next step, and must not get a second event until then.
            self._tokens.end_wait(subscription)
        self.trigger(subscription.owner, subscription.element, variables)

    # Errors and escalations -----------------------------------------------------------------------------------------

    def propagate(self, instance: ElementInstance, type: EventType, code: str, variables: bytes) -> bool:  # noqa: A002
        """Propagate an error or escalation outwards, also through call activities. Return whether it was caught."""
        found = self.find_catcher(instance, type, code)
        if found is None:
            return False
        if found[1].camunda7 is not None:
            step = JuelStep(self._tokens, instance)
            step.prepare_catch(*found, code, "")
            step.plan_writes()()
        self.trigger(*found, variables)
        return True

    def find_catcher(
        self,
        instance: ElementInstance,
        type: EventType,  # noqa: A002
        code: str,
    ) -> tuple[ElementInstance, Element] | None:
        """Return the active instance and the element that catch an error or escalation."""
        scope: ElementInstance | None = instance
        inner: ElementInstance | None = None
        is_from_handler = False
        while scope is not None:
            if scope.is_compensating and not is_from_handler:
                catching = []
            else:
                catching = self._catching(scope, inner, type, code)
            if catching:
                # Event subprocesses are inside the scope, so they are nearer than the events on its boundary.
                catching = [element for element in catching if is_event_subprocess(element)] or catching
                # A catcher for the specific code takes precedence over a catch-all.
                named = [element for element in catching if element.event is not None and element.event.name.text]
                return scope, (named or catching)[0]
            inner = scope
            is_from_handler = inner.element.camunda7 is not None and (
                undoes_as_camunda7(inner) or (is_from_handler and inner.is_compensating)
            )
            # In Camunda 7, a handler stands beside its activity, and not in the event subprocess that has run it.
            # The subprocesses around it catch its errors, even if they have completed.
            scope = find_model_scope(inner) if is_from_handler else inner.parent
        return None

    @staticmethod
    def _catching(scope: ElementInstance, inner: ElementInstance | None, type: EventType, code: str) -> list[Element]:  # noqa: A002
        """Return the elements of `scope` that catch an error that comes out of `inner`.

        An event subprocess does not catch its own errors. One that interrupts has ended the others, but not in
        Camunda 7.
        """
        if inner is not None and is_event_subprocess(inner.element):
            source = inner.element
        else:
            source = None
        return [
            element
            for element in scope.element.catches
            if element.event is not None
            and element.event.type is type
            and element.event.name.text in ("", code)
            and not (
                source is not None
                and element.behavior is Behavior.SCOPE
                and (source is element or (source.is_interrupting and source.camunda7 is None))
            )
        ]


def _is_start(subscription: SignalSubscription) -> bool:
    return subscription.owner.key == subscription.element.process.key


def is_interrupted(scope: ElementInstance) -> bool:
    """Return whether an event subprocess has ended everything else in a scope."""
    first = scope.first_child
    while first is not None and first.is_cancelled:
        first = first.next_sibling
    return first is not None and is_event_subprocess(first.element) and first.element.is_interrupting


def is_event_subprocess(element: Element) -> bool:
    """Return whether an element is a subprocess that an event starts."""
    return element.behavior is Behavior.SCOPE and element.event is not None
