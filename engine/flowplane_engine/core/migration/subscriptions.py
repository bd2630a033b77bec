"""Decides which timers and subscriptions a migrated element keeps, and which it renews."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from flowplane_engine.core.migration.mapping import refuse
from flowplane_engine.core.migration.notices import Notice, NoticeKind, describe_kept
from flowplane_engine.core.records.events import (
    ConditionSubscribed,
    MessageSubscribed,
    SignalSubscribed,
    Step,
    TimerStarted,
)
from flowplane_engine.core.tables.instances import (
    ConditionSubscription,
    Incident,
    MessageSubscription,
    PostponedStep,
    SignalSubscription,
    Subscription,
    Timer,
)
from flowplane_engine.core.waits.catching import is_event_subprocess, is_interrupted
from flowplane_engine.languages.bpmn.graph import EventType

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.migration.mapping import ElementMapping
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.waits.catching import EventCatcher, PlannedWait
    from flowplane_engine.languages.bpmn.graph import Element, EventDefinition


@dataclass(slots=True)
class SubscriptionPlan:
    """The waits of a migrated element instance. `checked` has the conditional events that need no new check."""

    waits: list[PlannedWait] = field(default_factory=list)
    checked: set[Element] = field(default_factory=set)


def plan_subscriptions(
    tokens: Tokens, catcher: EventCatcher, mapping: ElementMapping, instance: ElementInstance, target: Element
) -> SubscriptionPlan:
    """Plan an instance's timers and subscriptions. Raises `CommandRejected`, `EvaluationError` or `CannotContinue`."""
    plan = SubscriptionPlan()
    predecessors = _match_events(mapping, instance.element, target)
    open_waits = {wait.element: wait for wait in instance.waits if isinstance(wait, Subscription)}
    added = []
    for element in target.catches:
        old = predecessors.get(element)
        if old is None or _is_renewed(mapping, old, element):
            added.append(element)
        elif (wait := open_waits.get(old)) is not None:
            notice = _notice_difference(wait, element)
            if notice is not None and mapping.offer_renewal(notice):
                added.append(element)
                continue
            plan.waits.append(_carry_over(wait, element, tokens.state.now))
            if _is_checked(mapping, wait, element):
                plan.checked.add(element)
    if mapping.is_exact:
        # Camunda 7 checks no condition before the next change of a variable.
        plan.checked.update(added)
    if is_interrupted(instance):
        added = [element for element in added if not is_event_subprocess(element)]
    if instance.element not in open_waits:
        # Its own event has occurred already, or its first step will subscribe to it.
        added = [element for element in added if element is not target]
    if added and _has_started(instance):
        plan.waits += catcher.plan_waits(added, tokens.context_of(instance, mapping.target))
    return plan


def replace_subscriptions(
    tokens: Tokens, catcher: EventCatcher, instance: ElementInstance, plan: SubscriptionPlan
) -> None:
    """Give an instance that has just migrated its planned timers and subscriptions."""
    for wait in instance.waits:
        if isinstance(wait, Subscription):
            tokens.end_wait(wait)
    catcher.open_waits(instance, plan.waits)
    for wait in instance.waits:
        if isinstance(wait, ConditionSubscription) and wait.element in plan.checked:
            # A second check would trigger a non-interrupting event again.
            del tokens.changes.unchecked[wait.key]


def _match_events(mapping: ElementMapping, source: Element, target: Element) -> dict[Element, Element]:
    """Return the old event that each of the target's events continues. A mapping goes before an equal id."""
    candidates = {}
    for element in target.catches:
        candidates[element.id] = element
        candidates[_event_id(element)] = element
    predecessors: dict[Element, Element] = {}
    unmapped = []
    for old in source.catches:
        old_id = _event_id(old)
        if (new_id := mapping.ids.get(old_id)) is None:
            unmapped.append(old)
            continue
        if (new := candidates.get(new_id)) is None:
            raise refuse(f"The event {old_id!r} is mapped to {new_id!r}, which is not an event of {target.label}.")
        if _event_of(new).type is not _event_of(old).type:
            raise refuse(f"The event {old_id!r} is mapped to {new_id!r}, which waits for another type of event.")
        if predecessors.setdefault(new, old) is not old:
            raise refuse(f"Two events are mapped to {new_id!r}. Map only one of them.")
    for old in sorted(unmapped, key=lambda event: event.id not in mapping.ids):
        new = candidates.get(mapping.ids.get(old.id, old.id))
        if new is not None and _event_of(new).type is _event_of(old).type:
            predecessors.setdefault(new, old)
    return predecessors


def _event_id(element: Element) -> str:
    """Return the id by which callers name an event. For an event subprocess, it is that of its start event."""
    return (element.start or element).id


def _event_of(element: Element) -> EventDefinition:
    assert element.event is not None
    return element.event


def _is_renewed(mapping: ElementMapping, old: Element, new: Element) -> bool:
    if mapping.is_exact and old.condition is None:
        return _event_id(old) not in mapping.ids or _event_id(old) in mapping.renewed
    if not mapping.ids or _event_id(old) in mapping.ids:
        return False
    return _describe_event(_event_of(old)) != _describe_event(_event_of(new))


def _describe_event(event: EventDefinition, name: str = "") -> str:
    """Return the parts of an event that are evaluated when its wait opens. The others always follow the model."""
    match event.type:
        case EventType.TIMER:
            return f"the timer {event.timer_kind.value} {event.timer.text!r}"
        case EventType.MESSAGE:
            return f"the message {name or event.name.text!r} with the correlation key {event.correlation_key.text!r}"
        case EventType.SIGNAL:
            return f"the signal {name or event.name.text!r}"
    return ""


def _notice_difference(wait: Subscription, target: Element) -> Notice | None:
    event = _event_of(wait.element)
    # An earlier migration may have kept a name that neither model has.
    if isinstance(wait, MessageSubscription | SignalSubscription) and event.name.is_constant:
        name = wait.name
    else:
        name = ""
    old = _describe_event(event, name)
    new = _describe_event(_event_of(target))
    if old == new:
        return None
    event_id = _event_id(wait.element)
    message = describe_kept((wait.element.start or wait.element).label, old, new)
    return Notice(NoticeKind(event.type.value), event_id, message, can_renew=True)


def _carry_over(wait: Subscription, element: Element, now: int) -> PlannedWait:
    """Plan an equivalent wait for an element of another version."""
    index = element.index
    match wait:
        case Timer():
            # A timer that is blocked by an incident has no due time.
            schedule = wait.due or now, wait.interval, wait.repetitions
            return lambda key, owner_key: TimerStarted(key, owner_key, index, *schedule)
        case MessageSubscription():
            message = wait.name, wait.correlation_key, wait.opened_at, wait.business_id
            return lambda key, owner_key: MessageSubscribed(key, owner_key, index, *message)
        case SignalSubscription():
            signal = wait.name, wait.opened_at, wait.listens_since
            return lambda key, owner_key: SignalSubscribed(key, owner_key, index, *signal)
        case ConditionSubscription():
            return lambda key, owner_key: ConditionSubscribed(key, owner_key, index)


def _is_checked(mapping: ElementMapping, wait: Subscription, target: Element) -> bool:
    """Return whether a wait is for the target's condition, and its check is neither postponed nor blocked."""
    if not isinstance(wait, ConditionSubscription) or wait.due or wait.incident or target.condition is None:
        return False
    return mapping.is_exact or wait.condition.expression.text == target.condition.expression.text


def _has_started(instance: ElementInstance) -> bool:
    """Return whether an instance has run its first step and so already waits for its events."""
    if instance.is_compensating:
        return False
    if instance.listening is not None and (instance.is_cancelled or not instance.listening.event.is_of_task):
        return False
    return not any(
        isinstance(wait, (Incident, PostponedStep))
        and wait.step is Step.BEGIN
        and not (isinstance(wait, Incident) and wait.wait_key)
        for wait in instance.waits
    )
