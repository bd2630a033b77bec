"""Finds the waits that an earlier input ends, although that input has not had its turn yet.

A result for such a wait is too late. A tree that stands still leaves a message for such a wait in the buffer, where a
running instance can take it (`core.waits.left_messages`).

Design: docs/design/order-of-events.md#one-inbox-for-each-tree and docs/design/order-of-events.md#suspended-instances
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.race_facts import find_race_facts
from flowplane_engine.core.records.events import Step
from flowplane_engine.core.tables.instances import ConditionSubscription, PostponedStep, Receiver, Timer
from flowplane_engine.core.waits.forecasts import Forecast
from flowplane_engine.core.waits.inbox import Inbox
from flowplane_engine.languages.bpmn.graph import Behavior

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.holds import Turn
    from flowplane_engine.core.tables.instances import ElementInstance, MessageSubscription, Wait
    from flowplane_engine.core.waits.forecasts import Player
    from flowplane_engine.languages.bpmn.graph import Element


def list_surrounding_waits(instance: ElementInstance | None) -> Iterator[Wait]:
    """Yield the waits of an instance, and of all scopes and callers around it."""
    while instance is not None:
        yield from instance.waits
        instance = instance.parent


def has_missed_deadline(
    inbox: Inbox, instance: ElementInstance, wait: Wait | None = None, *, pace: ElementInstance | None = None
) -> bool:
    """Return whether an overdue timer ends an instance or one of its waits, whichever event wins against that timer.

    A command has the time of that instance, or of the one that sets its `pace`.
    """
    turn = inbox.stamp_command(pace or instance).turn
    return any(type(it) is Timer for it in _list_ending(inbox, instance, wait, turn))


def is_decided(
    inbox: Inbox, subscription: MessageSubscription, turn: Turn, make_player: Callable[[State], Player]
) -> bool:
    """Return whether the inputs before a turn end a subscription. The model answers the simple cases, and saves a run.

    If that cannot be known, the wait counts as decided. At worst, another instance then gets the message.
    """
    if any(_list_ending(inbox, subscription.owner, subscription, turn)):
        return True
    root = subscription.owner.root
    # A stopped tree's other events go on, and it passes on a message that it has not used.
    if root.suspension is None or not _may_end_others(inbox, turn):
        return False
    tokens = inbox.tokens
    try:
        if inbox.forecast is None or inbox.forecast.has_passed(turn):
            inbox.forecast = Forecast(tokens.state, root, make_player)
        return not inbox.forecast.is_open(subscription.key, turn)
    except Exception as error:
        # A defect in one instance's later steps must not fail the message for all others.
        inbox.forecast = None
        if tokens.report_failure is None:
            raise
        tokens.report_failure(error, "forecast")
        return True


def _may_end_others(inbox: Inbox, turn: Turn) -> bool:
    # A kept event's variables can make any condition true.
    has_conditions = inbox.find_lowest(_measure_condition) is not None
    first = inbox.find_lowest(Inbox.find_turn if has_conditions else _measure_harmful)
    return first is not None and first[0] < turn


def _is_before(inbox: Inbox, wait: Wait, turn: Turn) -> bool:
    its_turn = inbox.find_turn(wait)
    return its_turn is not None and its_turn < turn


def _list_ending(inbox: Inbox, instance: ElementInstance, wait: Wait | None, turn: Turn) -> Iterator[Wait]:
    """Yield the waits on and around an instance whose inputs come before a turn, and end the instance or its wait."""
    for other in list_surrounding_waits(instance):
        element = _find_element(other)
        if element is None or not (element is other.owner.element or element.is_interrupting):
            continue
        # An event subprocess ends what is in its scope, but neither that scope nor the events on its boundary.
        if other.owner is instance and _is_event_subprocess(other) and not _is_event_subprocess(wait):
            continue
        if _is_before(inbox, other, turn):
            yield other


def _find_element(wait: Wait) -> Element | None:
    """Return the element from which a token goes on after a wait's input."""
    if isinstance(wait, Timer | Receiver):
        return wait.element
    if isinstance(wait, PostponedStep) and wait.step is Step.FINISH:
        return wait.owner.element
    return None


def _is_event_subprocess(wait: Wait | None) -> bool:
    return isinstance(wait, Timer | Receiver) and wait.element.behavior is Behavior.SCOPE


def _measure_condition(_inbox: Inbox, wait: Wait) -> int | None:
    return 0 if isinstance(wait, ConditionSubscription) else None


def _measure_harmful(inbox: Inbox, wait: Wait) -> Turn | None:
    """Leave out the events that only add a token, which the model proves to end nothing before it needs a worker."""
    if isinstance(wait, Timer | Receiver):
        element = wait.element
        adds_token = element is not wait.owner.element and not element.is_interrupting
        if adds_token and element.index in find_race_facts(element.process).harmless:
            return None
    return inbox.find_turn(wait)
