"""Conditional events: evaluates their conditions, and triggers those that hold.

A condition is checked when its subscription opens, and after each step or command that changes one of its variables.
Checks come before the next step, so a token cannot pass a condition that has become true. They count as steps and are
postponed like them, so an event that triggers itself again is only an endless loop.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from flowplane_engine.core.flow.command_limits import MAX_START_EFFORT, find_excess
from flowplane_engine.core.flow.savepoints import UNEXPECTED_FAILURE, contain, take_savepoint
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.flow.variable_changes import select_names
from flowplane_engine.core.records.events import ConditionScheduled, IncidentReason, Step, WaitEnded
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.variables.scopes import MAX_TOKENS_IN_A_SCOPE
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.feel import Context, EvaluationError, decode_json
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from flowplane_engine.core.flow.juel_steps import JuelStep
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ConditionSubscription, ElementInstance
    from flowplane_engine.core.waits.catching import EventCatcher
    from flowplane_engine.languages.bpmn.graph import Element, Process
    from flowplane_engine.languages.feel import Expression


def holds(condition: Expression, context: Context) -> bool:
    """Return whether a condition is true. Null means not yet: its variables may be written later.

    Raises:
        EvaluationError: it fails, or gives another type.
    """
    return condition.evaluate(context, "boolean", "null") is True


class Conditions:
    """Checks the conditions of running instances, and those that start processes."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher

    def take_unchecked(self) -> Iterator[ConditionSubscription]:
        """Yield the subscriptions to check, from the outside in, leaving out those that an earlier one has ended."""
        unchecked = self._tokens.changes.unchecked
        ordered = sorted(unchecked.values(), key=lambda subscription: (subscription.owner.key, subscription.key))
        unchecked.clear()
        return (subscription for subscription in ordered if subscription.key in self._state.waits)

    def postpone(self, subscription: ConditionSubscription) -> None:
        """Check a condition later."""
        self._tokens.emit(
            ConditionScheduled(subscription.key, self._state.now + self._tokens.budgets.memory_limits.pause_ms)
        )
        self._catcher.turns.steps.keep_moment(subscription)
        self._tokens.chains.put_off(subscription.owner, subscription.due)

    def admit(self, subscription: ConditionSubscription) -> bool:
        """Return whether a condition is checked now. It waits for its turn unless its cause has done so."""
        turns = self._catcher.turns
        if subscription.owner.root.key in self._tokens.admitted_trees or turns.admit_unannounced(subscription.owner):
            return True
        self.postpone(subscription)
        turns.hold_due_step(subscription, turns.find_moment(subscription.owner))
        return False

    def check(self, subscription: ConditionSubscription) -> None:
        """Trigger a subscription's event if its condition holds."""
        savepoint = take_savepoint(self._tokens)
        try:
            self._check(subscription)
        except Exception as error:
            if not contain(self._tokens, error, savepoint, "condition"):
                raise
            self.block(subscription, IncidentReason.INTERNAL, UNEXPECTED_FAILURE)

    def _check(self, subscription: ConditionSubscription) -> None:
        tokens = self._tokens
        owner = subscription.owner
        incident = subscription.incident
        if incident is not None and incident.reason is not IncidentReason.EVALUATION:
            # A model that has run away must not start again without an operator.
            return
        try:
            is_true = holds(subscription.condition.expression, tokens.context_of(owner))
        except EvaluationError as error:
            self.block(subscription, IncidentReason.EVALUATION, str(error))
            return
        if incident is not None:
            # The variables have been corrected.
            tokens.emit(WaitEnded(incident.key))
        if not is_true:
            return
        try:
            _require_room_for_token(subscription)
        except CannotContinue as error:
            self.block(subscription, error.reason, str(error))
        else:
            self._catcher.trigger(owner, subscription.element, NO_VARIABLES)

    def list_fulfilled(self, step: JuelStep) -> list[Element]:
        """Return the boundary events that a task's own expression triggers, up to the first that interrupts.

        Such a task works and ends in one step, so its variables are not written yet. Raises `EvaluationError`.
        """
        created: set[str] = set()
        updated: set[str] = set()
        for scope, variables in step.host.writes.items():
            existing = self._state.open_scopes.read_fields(scope).keys()
            created |= variables.keys() - existing
            updated |= variables.keys() & existing
        events = []
        for event in step.instance.element.catches:
            condition = event.condition
            if condition and select_names(condition, created, updated) and holds(condition.expression, step.context):
                events.append(event)
                if event.is_interrupting:
                    break
        return events

    def trigger(self, owner: ElementInstance, events: Iterable[Element]) -> None:
        """Trigger the events of `list_fulfilled`."""
        for event in events:
            self._catcher.trigger(owner, event, NO_VARIABLES)

    def block(self, subscription: ConditionSubscription, reason: IncidentReason, message: str) -> None:
        """Raise an incident. Resolving it checks the condition again."""
        self._tokens.raise_incident(subscription.owner, reason, message, Step.CONTINUE, subscription.key)

    def start_instances(self, processes: Iterable[Process], variables: bytes) -> list[ElementInstance]:
        """Start an instance for each conditional start event whose condition holds.

        Raises:
            CommandRejected: that is too much work for one command, or there is no room.
        """
        starts = self._find_starts(processes, variables)
        if excess := find_excess(variables, len(starts)):
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"The evaluation of conditions {excess}")
        self._tokens.budgets.check_start(*(start.process.id for start in starts))
        return [self._catcher.start_instance(start, variables) for start in starts]

    def _find_starts(self, processes: Iterable[Process], variables: bytes) -> list[Element]:
        try:
            values = decode_json(variables)
        except EvaluationError as error:
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"The variables are invalid: {error}.") from None
        starts = []
        effort = 0.0
        start_events = []
        for process in processes:
            start_events += process.start_events
        for start in start_events:
            if start.condition is None:
                continue
            context = Context(
                values, self._state.now, self._state.cluster_variables.platform, self._state.controls.time_zone
            )
            # The variables may be meant for another process, and there is no instance that could have an incident.
            with suppress(EvaluationError):
                if holds(start.condition.expression, context):
                    starts.append(start)
            effort += context.used_share
            if effort > MAX_START_EFFORT:
                reason = f"The conditions up to the start event {start.label} of {start.process.id!r} take too long."
                raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"{reason} Name one process to evaluate.")
        return starts


def _require_room_for_token(subscription: ConditionSubscription) -> None:
    element = subscription.element
    owner = subscription.owner
    scope = owner.parent
    if element.behavior is Behavior.SCOPE:
        scope = owner
    if not element.is_interrupting and scope is not None and scope.child_count >= MAX_TOKENS_IN_A_SCOPE:
        reason = f"{element.label} would create more than {MAX_TOKENS_IN_A_SCOPE:,} parallel tokens."
        raise CannotContinue(IncidentReason.LIMIT, f"{reason} Check whether it keeps triggering itself.")
