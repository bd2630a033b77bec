"""Finds the completed activities that can still be compensated.

Camunda 7 has a subscription for each. A completed subprocess or loop keeps an execution with its own subscriptions and
variables. The API does not show whose execution that is, but the model does.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import TYPE_CHECKING

from flowplane_engine.core.imports.documents import CannotMove, read_time
from flowplane_engine.core.imports.outline import Outline, Token

if TYPE_CHECKING:
    from flowplane_engine.core.imports.documents import Subscription
    from flowplane_engine.languages.bpmn.graph import Element


class CompletedActivities:
    """Adds the completed activities to an outline. Raises `CannotMove`."""

    def __init__(self, outline: Outline) -> None:
        self._outline = outline
        self._by_execution: defaultdict[str, list[Subscription]] = defaultdict(list)
        for row in sorted(outline.instance.subscriptions, key=lambda row: read_time(row.created_date)):
            if row.event_type == "compensate":
                self._by_execution[row.execution_id].append(row)
        # The executions of each element that has completed, in the order of their last subscriptions.
        self._ended: defaultdict[Element | None, list[str]] = defaultdict(list)
        for execution, rows in sorted(self._by_execution.items(), key=lambda it: read_time(it[1][-1].created_date)):
            if execution not in outline.by_execution:
                self._ended[self._find_holder(rows[0])].append(execution)

    def attach(self) -> None:
        """Give each scope its completed activities, in the order of their ends."""
        for execution, tokens in list(self._outline.by_execution.items()):
            if execution in self._by_execution:
                self._fill(tokens[0], execution)
        # No event can reach what is left. That happens once the name of a subprocess has run only its own handler.
        self._outline.finished_items.update(self._by_execution)

    def _read(self, row: Subscription) -> tuple[Element, bool]:
        """Return the completed activity, and whether the subscription is for its handler rather than its content."""
        named = self._outline.find_element(row.activity_id)
        activities = {it for it in self._outline.process.compensated.values() if it.compensation_handler is named}
        if len(activities) > 1:
            raise CannotMove(f"{named.label} compensates several activities, and the source does not tell which ran.")
        if activities:
            return activities.pop(), True
        return named, False

    def _find_holder(self, row: Subscription) -> Element | None:
        activity, is_for_handler = self._read(row)
        if is_for_handler and activity.loop is not None:
            return activity
        return activity.scope

    def _fill(self, scope: Token, execution: str) -> None:
        rows = self._by_execution.pop(execution)
        if any(self._find_holder(row) is not scope.element for row in rows):
            raise CannotMove(f"What can be compensated in {scope.element.label} does not fit the model.")
        found = list(map(self._read, rows))
        with_content = Counter(activity for activity, is_for_handler in found if not is_for_handler)
        for activity, count in with_content.items():
            if len(self._ended[activity]) != count:
                reason = "has completed in several places, and the source does not tell what each can compensate"
                raise CannotMove(f"{activity.label} {reason}.")
            if activity.loop is None and activity.compensation_handler and found.count((activity, True)) < count:
                raise CannotMove(f"{activity.label} is compensated in part.")
        for activity, is_for_handler in found:
            token = Token("", activity, scope)
            if not is_for_handler:
                inner = self._ended[activity].pop(0)
                self._outline.by_execution[inner].append(token)
                self._fill(token, inner)
                scope.completed.append(token)
            elif with_content[activity]:
                with_content[activity] -= 1
            elif activity is scope.element:
                scope.compensable_items += 1
            else:
                scope.completed.append(token)
