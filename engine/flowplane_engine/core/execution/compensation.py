"""Undoes completed activities. Each becomes active again inside the throwing event, and its handler runs inside it.

In a Camunda 8 model, one handler runs at a time. In a Camunda 7 model, the event starts all of them together, and
gives each a position, by which `core.variables.scopes` knows it. A compensation that has begun there before all nodes
ran release 1.9.0 continues one at a time.

If a Camunda 7 subprocess has handlers inside it, its own handler runs beside it. An event can thus run only that one,
and an error that interrupts the inner ones spares it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.execution.loops import ITEMS_AT_ONCE
from flowplane_engine.core.records.events import CompensationStarted, HandlerUsed, Step, VariablesSet
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.state.undo.instances import plan_kept_order
from flowplane_engine.core.tables.instances import ELEMENT_BYTES
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.variable_json import NO_VARIABLES, split

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import Element

_MAX_COUNTER_DIGITS: Final = 7


class Compensations:
    """The steps of compensation events, and of the activities that they undo."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens

    def plan(self, event: ElementInstance, activity_id: str) -> Callable[[], None]:
        """Return what compensates one activity, or all in the event's scope. Raises `StepHeld`."""
        activities = [
            activity
            for scope in _list_covered_scopes(event)
            for activity in scope.kept.values()
            if activity_id in ("", activity.element.id)
        ]
        if event.element.camunda7 is None or not self._tokens.can_use_format(OUTAGES_FORMAT):
            return lambda: self._start_in_turn(event, activities)
        self._tokens.budgets.require_growth(event, ELEMENT_BYTES * _count_first_runs(activities))
        return lambda: self._start_together(event, activities, is_named=bool(activity_id))

    def begin_turn(self, activity: ElementInstance) -> None:
        """Compensate an activity after those that completed later."""
        if activity.child_count or activity.entered_children:
            # This activity is being compensated already. The step comes again whenever one beside it ends.
            return
        handler = activity.element.compensation_handler
        if handler is not None:
            self._tokens.enter(activity, handler)
        else:
            self._start_in_turn(activity, list(activity.kept.values()))

    def continue_runs(self, activity: ElementInstance) -> bool:
        """Start further runs of a large loop's handler, and return whether it had any left. Raises `StepHeld`."""
        if not ITEMS_AT_ONCE <= activity.entered_children < _count_runs(activity):
            return False
        self._tokens.budgets.require_growth(activity, ELEMENT_BYTES * ITEMS_AT_ONCE)
        self._start_runs(activity)
        return True

    def _start_in_turn(self, parent: ElementInstance, activities: list[ElementInstance]) -> None:
        self._reactivate(parent, activities)
        self._tokens.steps.append((parent, Step.CONTINUE))

    def _start_together(self, event: ElementInstance, activities: list[ElementInstance], *, is_named: bool) -> None:
        require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        self._start_handlers(event, activities, is_named=is_named)
        if not event.child_count:
            self._tokens.steps.append((event, Step.CONTINUE))

    def _start_handlers(self, parent: ElementInstance, kept: Iterable[ElementInstance], *, is_named: bool) -> None:
        """Start each activity's own handler, and then those inside it, the latest first."""
        activities = [activity for activity in kept if _count_first_runs([activity])]
        beside: dict[int, Element] = {}
        staying = set()
        for activity in activities:
            handler = activity.element.compensation_handler
            if handler is None or activity.element.loop is not None or not activity.kept:
                continue
            if is_named:
                # In Camunda 7, the name of such a subprocess stands only for its own handler.
                staying.add(activity.key)
            elif not _count_first_runs(activity.kept.values()):
                continue
            if not activity.entered_children:
                assert activity.parent is not None
                self._tokens.emit(HandlerUsed(activity.key, activity.parent.key))
                beside[activity.key] = handler
        self._reactivate(parent, [activity for activity in activities if activity.key not in staying])
        for activity in reversed(activities):
            if activity.key in beside:
                self._tokens.enter(parent, beside[activity.key], 0)
            if activity.key not in staying:
                self._forget_types_of_nulls(activity)
                self._start_runs(activity)
                self._start_handlers(activity, activity.kept.values(), is_named=False)

    def _forget_types_of_nulls(self, activity: ElementInstance) -> None:
        """Camunda 7 keeps only the values of a completed scope's variables, and a null does not tell its type."""
        if activity.types:
            values = split(activity.variables)
            if changes := {name: "" for name in activity.types if bytes(values[name]) == b"null"}:
                self._tokens.emit(VariablesSet(activity.key, NO_VARIABLES, types=changes))

    def _start_runs(self, activity: ElementInstance) -> None:
        handler = activity.element.compensation_handler
        if handler is None:
            return
        first = activity.entered_children
        count = _count_runs(activity)
        for position in range(first, min(first + ITEMS_AT_ONCE, count)):
            self._tokens.enter(activity, handler, position)
        if activity.entered_children < count:
            self._tokens.chains.note_items(count)
            self._tokens.steps.append((activity, Step.CONTINUE))

    def _reactivate(self, parent: ElementInstance, activities: list[ElementInstance]) -> None:
        scope = None
        for activity in activities:
            assert activity.parent is not None
            if activity.parent is not scope:
                scope = activity.parent
                self._tokens.undo_log.entries.append(plan_kept_order(scope))
            self._tokens.emit(CompensationStarted(activity.key, activity.parent.key, parent.key))


def _count_runs(activity: ElementInstance) -> int:
    """Return how often Camunda 7 runs an activity's own handler: once for each item that has completed."""
    if activity.element.compensation_handler is None:
        return 0
    if activity.element.loop is None:
        return 1
    # A loop that has completed in a Camunda 8 model, before a migration, has no counter.
    counter = bytes(split(activity.variables).get("nrOfCompletedInstances", b""))
    if counter.isdigit() and len(counter) <= _MAX_COUNTER_DIGITS:
        return int(counter)
    return 1


def _count_first_runs(activities: Iterable[ElementInstance]) -> int:
    """Count the handlers that the event's own step starts for these activities, and inside them."""
    return sum(
        (0 if it.entered_children else min(_count_runs(it), ITEMS_AT_ONCE)) + _count_first_runs(it.kept.values())
        for it in activities
    )


def _list_covered_scopes(instance: ElementInstance) -> list[ElementInstance]:
    """Return the scopes that a compensation event covers: the one around its event subprocess, and its own."""
    scope = instance.parent
    assert scope is not None
    if scope.element.behavior is Behavior.AD_HOC_FLOW:
        return _list_covered_scopes(scope)
    if scope.element.event is None:
        return [scope]
    return [*_list_covered_scopes(scope), scope]
