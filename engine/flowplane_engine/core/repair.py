"""Modification and migration of running process instances."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from flowplane_engine.bpmn.graph import Behavior
from flowplane_engine.core.catching import is_event_subprocess
from flowplane_engine.core.events import (
    ElementMigrated,
    MessageSubscribed,
    SignalSubscribed,
    Step,
    TimerStarted,
)
from flowplane_engine.core.instances import Incident, MessageSubscription, PostponedStep, SignalSubscription, Timer
from flowplane_engine.core.limits import check_room
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tokens import CannotContinue
from flowplane_engine.feel import EvaluationError

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.bpmn.graph import Element, EventType, Process
    from flowplane_engine.core.catching import EventCatcher, PlannedWait
    from flowplane_engine.core.instances import ElementInstance, Subscription
    from flowplane_engine.core.tokens import Tokens


@dataclass(frozen=True, slots=True)
class Activation:
    """An element to enter, and variables for scopes around it: (scope's id, document); "" is the process instance."""

    element_id: str
    variables: Sequence[tuple[str, bytes]] = ()


class Repair:
    """Modifies and migrates process instances."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher

    # Modification ---------------------------------------------------------------------------------------------------

    def find_path(self, root: Element, element_id: str) -> list[Element]:
        """Return the elements from below the process down to the one named.

        Raises:
            CommandRejected: there is none, or it cannot be entered from outside.
        """
        element = root.process.by_id.get(element_id)
        path: list[Element] = []
        while element is not None and element is not root:
            path.insert(0, element)
            element = element.scope
        if not path:
            raise CommandRejected(
                RejectionCode.INVALID_ARGUMENT, f"The process {root.process.id!r} has no element {element_id!r}."
            )
        if any(scope.behavior is Behavior.LOOP for scope in path[:-1]):
            raise CommandRejected(
                RejectionCode.INVALID_ARGUMENT,
                f"The element {element_id!r} cannot be activated: it is inside a multi-instance activity.",
            )
        return path

    def enter_path(self, process_instance: ElementInstance, path: Sequence[Element]) -> ElementInstance:
        """Put a token at the end of a path, entering the scopes on the way that are not active."""
        scope = process_instance
        for element in path[:-1]:
            active = next((child for child in scope.children if child.element is element), None)
            scope = active or self._tokens.enter(scope, element)
        return self._tokens.enter(scope, path[-1])

    def would_end(
        self, process_instance: ElementInstance, activations: Sequence[Activation], ends: Sequence[ElementInstance]
    ) -> bool:
        """Return whether a modification leaves no token in a process instance."""
        ending = {instance for end in set(ends) for instance in end.walk()}
        for activation in activations:
            scope = process_instance
            for element in self.find_path(process_instance.element, activation.element_id)[:-1]:
                scope = next((child for child in scope.children if child.element is element), scope)
            if scope not in ending:
                return False
        return all(instance.child_count or instance in ending for instance in process_instance.walk())

    def modify(
        self, process_instance: ElementInstance, activations: Sequence[Activation], ends: Sequence[ElementInstance]
    ) -> None:
        """Activate elements, then terminate others."""
        root = process_instance.element
        paths = [self.find_path(root, activation.element_id) for activation in activations]
        for activation, path in zip(activations, paths, strict=True):
            around = {"", root.id, *(element.id for element in path)}
            for scope_id, variables in activation.variables:
                check_room(process_instance, variables)
                if scope_id not in around:
                    raise CommandRejected(
                        RejectionCode.INVALID_ARGUMENT,
                        f"The element {scope_id!r} is not a scope around {activation.element_id!r}.",
                    )
        for activation, path in zip(activations, paths, strict=True):
            entered = self.enter_path(process_instance, path)
            for scope_id, variables in activation.variables:
                scope = process_instance if scope_id in ("", root.id) else _scope_around(entered, scope_id)
                self._tokens.write(scope.key, variables)
        for instance in ends:
            self._end(instance)

    def _end(self, instance: ElementInstance) -> None:
        """Terminate an instance and any enclosing scopes that become empty."""
        current: ElementInstance | None = instance
        while current is not None and current.key in self._state.instances:
            self._tokens.terminate(current)
            if current.parent is not None and current.parent.child_count:
                self._tokens.steps.append((current.parent, Step.CONTINUE))
                return
            current = current.parent

    # Migration ------------------------------------------------------------------------------------------------------

    def migrate(self, process_instance: ElementInstance, process: Process, element_ids: Mapping[str, str]) -> None:
        """Migrate to another version, preserving jobs, incidents, timers and subscriptions."""
        holder = self._state.locked_keys.get((process.id, process_instance.correlation_key))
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
        if process_instance.correlation_key:
            self._tokens.released_keys.append((process_instance.element.process.id, process_instance.correlation_key))
        for instance, target, waits in plans:
            subscriptions = _subscriptions(instance)
            self._tokens.emit(ElementMigrated(instance.key, process.key, target.index))
            for subscription in subscriptions:
                self._tokens.end_wait(subscription)
            self._catcher.open_waits(instance, waits)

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
        is_interrupted = _is_interrupted(instance)
        for element in target.catches:
            old = counterparts.get(_identity(element, {}))
            if old is None:
                if not (is_interrupted and is_event_subprocess(element)):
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
    return [wait for wait in instance.waits if isinstance(wait, (Timer, MessageSubscription, SignalSubscription))]


def _identity(element: Element, element_ids: Mapping[str, str]) -> tuple[str, EventType | None]:
    """Return the identity that matches an event across versions."""
    event_type = element.event.type if element.event is not None else None
    return element_ids.get(element.id, element.id), event_type


def _has_started(instance: ElementInstance) -> bool:
    """Return whether an instance has run its first step and so already waits for its events."""
    return not any(
        isinstance(wait, (Incident, PostponedStep))
        and wait.step is Step.BEGIN
        and not (isinstance(wait, Incident) and wait.wait_key)
        for wait in instance.waits
    )


def _is_interrupted(instance: ElementInstance) -> bool:
    """Return whether an event subprocess has ended everything else in a scope."""
    elements = (child.element for child in instance.children)
    return any(is_event_subprocess(element) and element.is_interrupting for element in elements)


def _scope_around(instance: ElementInstance, scope_id: str) -> ElementInstance:
    while instance.element.id != scope_id:
        assert instance.parent is not None
        instance = instance.parent
    return instance


def _counterpart(element: Element, process: Process, element_ids: Mapping[str, str]) -> Element | None:
    """Return the element in another version that an instance migrates to."""
    if element.scope is None:
        return process.root
    scope = _counterpart(element.scope, process, element_ids)
    if scope is None:
        return None
    if element.scope.body is element:
        return scope.body
    target = process.by_id.get(element_ids.get(element.id, element.id))
    if target is None or target.scope is not scope:
        return None
    if target.behavior is not element.behavior:
        return None
    if element.behavior is Behavior.JOIN and target.incoming != element.incoming:
        # The tokens that have arrived are known by the number of their flow.
        return None
    return target
