"""Modification and migration of running process instances."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from flowplane_engine.bpmn.graph import Behavior
from flowplane_engine.core.ad_hoc import plan_migrated_variables
from flowplane_engine.core.catching import is_event_subprocess, is_interrupted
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
from flowplane_engine.core.limits import MAX_TOKENS_IN_A_SCOPE, MAX_WRITTEN_BYTES, check_room
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tokens import CannotContinue
from flowplane_engine.core.variables import scopes_of
from flowplane_engine.feel import EvaluationError

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.bpmn.graph import Element, EventType, Process
    from flowplane_engine.core.catching import EventCatcher, PlannedWait
    from flowplane_engine.core.instances import ElementInstance
    from flowplane_engine.core.state import State
    from flowplane_engine.core.tokens import Tokens


@dataclass(frozen=True, slots=True)
class Activation:
    """An element to enter.

    Attributes:
        variables: for scopes around it, as (scope's id, document); "" is the process instance.
        ancestor_key: the scope instance to enter it in, with new instances of the scopes between. With 0, it is entered
            in the scopes that are active.
    """

    element_id: str
    variables: Sequence[tuple[str, bytes]] = ()
    ancestor_key: int = 0


@dataclass(frozen=True, slots=True)
class Move:
    """Ends the element instance with a key, or all those of an element, and activates the target once for each.

    Unless the target names an ancestor, it stays within the scopes that it shares with its source.
    """

    source: int | str
    target: Activation


@dataclass(frozen=True, slots=True)
class Modification:
    """What an operator changes in a process instance. A termination is an element instance's key or an element's id."""

    activations: Sequence[Activation] = ()
    terminations: Sequence[int | str] = ()
    moves: Sequence[Move] = ()


@dataclass(frozen=True, slots=True)
class _Entry:
    """An activation, and its way down from an active scope."""

    activation: Activation
    ancestor: ElementInstance
    path: Sequence[Element]

    def find_active_scope(self) -> ElementInstance:
        """Return the innermost scope on the way that is active already, and that the new token will be in."""
        scope = self.ancestor
        for element in () if self.activation.ancestor_key else self.path[:-1]:
            active = _find_child(scope, element)
            if active is None:
                break
            scope = active
        return scope


class Repair:
    """Modifies and migrates process instances."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher

    # Modification ---------------------------------------------------------------------------------------------------

    def find_path(self, scope: Element, element_id: str) -> list[Element]:
        """Return the elements from below a scope down to the one named.

        Raises:
            CommandRejected: there is none, or it cannot be entered from there.
        """
        element = _find_element(scope.process, element_id)
        path = _list_scopes(element)[::-1]
        if scope not in path:
            raise _invalid(f"The element {element_id!r} is not inside {scope.id!r}.")
        path = path[path.index(scope) :]
        if any(around.behavior is Behavior.LOOP for around in path):
            raise _invalid(
                f"The element {element_id!r} cannot be activated: it is inside a multi-instance activity. "
                "Name one of its instances as the ancestor, or move a token within it."
            )
        return [*path[1:], element]

    def enter_path(
        self, scope: ElementInstance, path: Sequence[Element], *, reuses_scopes: bool = True
    ) -> ElementInstance:
        """Put a token at the end of a path, entering the scopes on the way that are not active."""
        for element in path[:-1]:
            scope = (reuses_scopes and _find_child(scope, element)) or self._tokens.enter(scope, element)
        return self._tokens.enter(scope, path[-1])

    def modify(self, process_instance: ElementInstance, modification: Modification) -> None:
        """Activate elements, then terminate others. Raises `CommandRejected`."""
        entries = [self._plan_entry(process_instance, activation) for activation in modification.activations]
        ends = [end for name in modification.terminations for end in self._find_active(process_instance, name)]
        for move in modification.moves:
            sources = self._find_active(process_instance, move.source)
            entries += [self._plan_entry(process_instance, move.target, source) for source in sources]
            ends += sources
            if len(entries) > MAX_TOKENS_IN_A_SCOPE:
                raise _invalid(f"A modification can move at most {MAX_TOKENS_IN_A_SCOPE:,} tokens.")
        if sum(len(document) for entry in entries for _, document in entry.activation.variables) > MAX_WRITTEN_BYTES:
            raise _invalid("The modification writes too many variables. Move fewer tokens at a time.")
        if _would_end(process_instance, entries, ends):
            check_can_end(process_instance)
        for entry in entries:
            entered = self.enter_path(entry.ancestor, entry.path, reuses_scopes=not entry.activation.ancestor_key)
            for scope_id, variables in entry.activation.variables:
                self._tokens.write(_scope_around(entered, scope_id or process_instance.element.id).key, variables)
        for instance in ends:
            self._end(instance)

    def _find_active(self, process_instance: ElementInstance, name: int | str) -> list[ElementInstance]:
        """Return the element instance with a key, or all instances of an element."""
        if isinstance(name, str):
            element = _find_element(process_instance.element.process, name)
            found = [it for it in process_instance.walk() if it.element is element]
            if found := [it for it in found if it.process_instance is process_instance]:
                return found
            raise CommandRejected(RejectionCode.NOT_FOUND, f"The element {name!r} is not active in this instance.")
        instance = find_element_instance(self._state, name)
        if instance.process_instance is not process_instance:
            raise _invalid(f"{name} is not an element instance of the process instance {process_instance.key}.")
        return [instance]

    def _plan_entry(
        self, process_instance: ElementInstance, activation: Activation, source: ElementInstance | None = None
    ) -> _Entry:
        target = _find_element(process_instance.element.process, activation.element_id)
        scopes, ancestor = _list_scopes(target), process_instance
        if activation.ancestor_key:
            (ancestor,) = self._find_active(process_instance, activation.ancestor_key)
        elif source is not None:
            ancestor = next((it for it in scopes_of(source) if it is not source and it.element in scopes), ancestor)
        if ancestor.is_compensating:
            raise _invalid(f"No element can be activated in {ancestor.element.id!r}, which is being compensated.")
        around = {"", target.id, *(scope.id for scope in scopes)}
        for scope_id, variables in activation.variables:
            check_room(ancestor, variables)
            if scope_id not in around:
                raise _invalid(f"The element {scope_id!r} is not a scope around {target.id!r}.")
        return _Entry(activation, ancestor, self.find_path(ancestor.element, target.id))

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
        writes = plan_migrated_variables((instance, target) for instance, target, _ in plans)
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
            self._tokens.write(key, variables)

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


def find_element_instance(state: State, key: int) -> ElementInstance:
    """Return an active element instance. Raises `CommandRejected`."""
    instance = state.instances.get(key)
    if instance is None or key in state.processes:
        reason = f"No active element instance has the key {key}: it may have ended."
        raise CommandRejected(RejectionCode.NOT_FOUND, reason)
    return instance


def check_can_end(process_instance: ElementInstance) -> None:
    """Raise `CommandRejected` for a process instance that a call activity waits for."""
    if (caller := process_instance.parent) is not None:
        raise CommandRejected(
            RejectionCode.INVALID_STATE,
            f"The process instance {process_instance.key} was started by a call activity: "
            f"to end it, use its parent instance {caller.process_instance.key}.",
        )


def _would_end(process_instance: ElementInstance, entries: Sequence[_Entry], ends: Sequence[ElementInstance]) -> bool:
    """Return whether a modification leaves no token in a process instance."""
    ending = {instance for end in set(ends) for instance in end.walk()}
    if any(entry.find_active_scope() not in ending for entry in entries):
        return False
    return all(instance.child_count or instance in ending for instance in process_instance.walk())


def _find_element(process: Process, element_id: str) -> Element:
    element = process.by_id.get(element_id)
    if element is None or element is process.root:
        raise _invalid(f"The process {process.id!r} has no element {element_id!r}.")
    return element


def _list_scopes(element: Element) -> list[Element]:
    """Return the scopes around an element, the innermost first."""
    return [] if element.scope is None else [element.scope, *_list_scopes(element.scope)]


def _find_child(scope: ElementInstance, element: Element) -> ElementInstance | None:
    if element.behavior is Behavior.AD_HOC_FLOW:
        # Each activation in an ad hoc subprocess has its own variables and result.
        return None
    return next((child for child in scope.children if child.element is element), None)


def _invalid(reason: str) -> CommandRejected:
    return CommandRejected(RejectionCode.INVALID_ARGUMENT, reason)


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
    return not any(
        isinstance(wait, (Incident, PostponedStep))
        and wait.step is Step.BEGIN
        and not (isinstance(wait, Incident) and wait.wait_key)
        for wait in instance.waits
    )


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
        body = scope.body
        return body if body is not None and (body.ad_hoc is None) == (element.ad_hoc is None) else None
    target = process.by_id.get(element_ids.get(element.id, element.id))
    if target is None or target.scope is not scope:
        return None
    if target.behavior is not element.behavior:
        return None
    if element.behavior is Behavior.JOIN and target.incoming != element.incoming:
        # The tokens that have arrived are known by the number of their flow.
        return None
    return target
