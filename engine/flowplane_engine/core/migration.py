"""Migrates running process instances to another version."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.bpmn.graph import Behavior
from flowplane_engine.core.ad_hoc import plan_migrated_variables
from flowplane_engine.core.catching import is_event_subprocess, is_interrupted
from flowplane_engine.core.causes import FROM_CLIENT
from flowplane_engine.core.events import (
    ConditionSubscribed,
    ElementMigrated,
    MessageSubscribed,
    SignalSubscribed,
    Step,
    TimerStarted,
)
from flowplane_engine.core.instances import (
    ConditionSubscription,
    Incident,
    MessageSubscription,
    PostponedStep,
    SignalSubscription,
    Subscription,
    Timer,
)
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tokens import CannotContinue
from flowplane_engine.feel import EvaluationError

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.bpmn.graph import Element, EventType, Process
    from flowplane_engine.core.catching import EventCatcher, PlannedWait
    from flowplane_engine.core.instances import ElementInstance
    from flowplane_engine.core.tokens import Tokens


class Migrator:
    """Migrates process instances."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher

    def plan(
        self, process_instance: ElementInstance, process: Process, element_ids: Mapping[str, str]
    ) -> tuple[list[tuple[ElementInstance, Element, list[PlannedWait]]], list[tuple[int, bytes]]]:
        """Return the moves and the new variables of a migration. Raises `CommandRejected`."""
        holder = self._state.find_holder(process.id, process_instance.correlation_key)
        if holder not in (None, process_instance.key):
            raise CommandRejected(
                RejectionCode.INVALID_STATE,
                f"A message with the same correlation key has started the instance {holder} of {process.id!r}, "
                "and only one such instance can run at a time.",
            )
        # A called process keeps its own version.
        moving = [
            descendant for descendant in process_instance.walk() if descendant.process_instance is process_instance
        ]
        plans = [self._plan_move(instance, process, element_ids) for instance in moving]
        return plans, plan_migrated_variables((instance, target) for instance, target, _ in plans)

    def migrate(self, process_instance: ElementInstance, process: Process, element_ids: Mapping[str, str]) -> None:
        """Migrate to another version, preserving jobs, incidents, timers and subscriptions."""
        plans, writes = self.plan(process_instance, process, element_ids)
        if process_instance.correlation_key:
            self._tokens.released_keys.append((process_instance.element.process.id, process_instance.correlation_key))
        for instance, target, waits in plans:
            subscriptions = _subscriptions(instance)
            checked = {_identify_condition(wait, element_ids) for wait in _checked_conditions(instance)}
            self._tokens.emit(ElementMigrated(instance.key, process.key, target.index))
            for subscription in subscriptions:
                self._tokens.end_wait(subscription)
            self._catcher.open_waits(instance, waits)
            for wait in _checked_conditions(instance):
                if _identify_condition(wait, {}) in checked:
                    # A second check would trigger a non-interrupting event again.
                    del self._tokens.changes.unchecked[wait.key]
        for key, variables in writes:
            self._tokens.write(key, variables, FROM_CLIENT)

    def _plan_move(
        self, instance: ElementInstance, process: Process, element_ids: Mapping[str, str]
    ) -> tuple[ElementInstance, Element, list[PlannedWait]]:
        target = _counterpart(instance.element, process, element_ids)
        if target is None:
            raise CommandRejected(
                RejectionCode.INVALID_STATE,
                f"The active element {instance.element.id!r} has no counterpart of its kind in the same scope of "
                f"version {process.version} of {process.id!r}.",
            )
        if instance.arrived_flows:
            _check_arrived_flows(instance, target, element_ids)
        counterparts = {_identity(catcher, element_ids): catcher for catcher in instance.element.catches}
        open_waits = {wait.element: wait for wait in _subscriptions(instance)}
        waits: list[PlannedWait] = []
        added: list[Element] = []
        for element in target.catches:
            old = counterparts.get(_identity(element, {}))
            if old is None:
                if not (is_interrupted(instance) and is_event_subprocess(element)):
                    added.append(element)
            elif old in open_waits:
                waits.append(self._renew(open_waits[old], element))
        if _has_started(instance):
            try:
                waits += self._catcher.plan_waits(added, self._tokens.context_of(instance))
            except (EvaluationError, CannotContinue) as error:
                raise CommandRejected(RejectionCode.INVALID_STATE, f"{target.id!r} cannot wait: {error}") from None
        return instance, target, waits

    def _renew(self, wait: Subscription, element: Element) -> PlannedWait:
        """Plan an equivalent wait for an element of another version."""
        index = element.index
        match wait:
            case Timer():
                # A timer that is blocked by an incident has no due time.
                schedule = wait.due or self._state.now, wait.interval, wait.repetitions
                return lambda key, owner_key: TimerStarted(key, owner_key, index, *schedule)
            case MessageSubscription():
                message = wait.name, wait.correlation_key
                return lambda key, owner_key: MessageSubscribed(key, owner_key, index, *message)
            case SignalSubscription():
                name = wait.name
                return lambda key, owner_key: SignalSubscribed(key, owner_key, index, name)
            case ConditionSubscription():
                return lambda key, owner_key: ConditionSubscribed(key, owner_key, index)


def _check_arrived_flows(join: ElementInstance, target: Element, element_ids: Mapping[str, str]) -> None:
    """Check that the tokens at a join, which are known by the number of their flow, stay on their branches."""
    before = {index: element_ids.get(source, source) for index, source in _find_sources(join.element).items()}
    after = _find_sources(target)
    for index in join.arrived_flows:
        if before[index] != after[index] and (before[index] in after.values() or after[index] in before.values()):
            raise CommandRejected(
                RejectionCode.INVALID_STATE,
                f"Tokens wait at {join.element.id!r}, whose incoming flows are in a different order in the new file. "
                "Migrate the instance once it has passed this gateway.",
            )


def _find_sources(join: Element) -> dict[int, str]:
    elements = join.process.by_id.values()
    return {flow.index: element.id for element in elements for flow in element.outgoing if flow.target is join}


def _subscriptions(instance: ElementInstance) -> list[Subscription]:
    return [wait for wait in instance.waits if isinstance(wait, Subscription)]


def _checked_conditions(instance: ElementInstance) -> list[ConditionSubscription]:
    """Return the subscriptions to conditions whose check is neither postponed nor blocked."""
    return [it for it in instance.waits if isinstance(it, ConditionSubscription) and not it.due and not it.incident]


def _identify_condition(wait: ConditionSubscription, element_ids: Mapping[str, str]) -> tuple[str, str]:
    return element_ids.get(wait.element.id, wait.element.id), wait.condition.expression.text


def _identity(element: Element, element_ids: Mapping[str, str]) -> tuple[str, EventType | None]:
    """Return the identity that matches an event across versions."""
    event_type = element.event.type if element.event is not None else None
    return element_ids.get(element.id, element.id), event_type


def _has_started(instance: ElementInstance) -> bool:
    """Return whether an instance has run its first step and so already waits for its events."""
    if instance.listening is not None and (instance.is_cancelled or not instance.listening.event.is_of_task):
        return False
    return not any(
        isinstance(wait, (Incident, PostponedStep))
        and wait.step is Step.BEGIN
        and not (isinstance(wait, Incident) and wait.wait_key)
        for wait in instance.waits
    )


def _has_worker(element: Element) -> bool:
    ad_hoc = (element.body or element).ad_hoc
    return ad_hoc is not None and ad_hoc.worker is not None


def _counterpart(element: Element, process: Process, element_ids: Mapping[str, str]) -> Element | None:
    """Return the element in another version that an instance migrates to."""
    if element.scope is None:
        return process.root
    scope = _counterpart(element.scope, process, element_ids)
    if scope is None:
        return None
    if element.scope.body is element:
        body = scope.body
        return body if body is not None and (body.ad_hoc is None) == (element.ad_hoc is None) else None
    target = process.by_id.get(element_ids.get(element.id, element.id))
    if target is None or target.scope is not scope:
        return None
    if target.behavior is not element.behavior or _has_worker(target) != _has_worker(element):
        return None
    if element.behavior is Behavior.JOIN and target.incoming != element.incoming:
        # The tokens that have arrived are known by the number of their flow.
        return None
    return target
