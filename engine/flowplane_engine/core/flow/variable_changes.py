"""Finds the conditional events that a write of variables concerns. `conditions` evaluates them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.variables.output_collections import name_collection
from flowplane_engine.core.variables.scopes import scopes_of
from flowplane_engine.core.variables.values import BYTES_OF_FULL_EFFORT
from flowplane_engine.languages.feel import Context, EvaluationError, decode_json
from flowplane_engine.languages.feel.values import equals
from flowplane_engine.languages.variable_json import split

if TYPE_CHECKING:
    import msgspec

    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ConditionSubscription, ElementInstance
    from flowplane_engine.languages.bpmn.graph import Condition

# Looking at this many subscriptions costs about as much as one step's expression budget.
SUBSCRIPTIONS_OF_FULL_EFFORT = 50_000


class VariableChanges:
    """Collects the conditions to check before the next step.

    Attributes:
        unchecked: these subscriptions, by key. It is empty between commands, so it is no part of the state.
        effort: the work so far, where 1 is the budget of one step.
    """

    def __init__(self, state: State) -> None:
        self._state = state
        self.unchecked: dict[int, ConditionSubscription] = {}
        self.effort = 0.0

    def note_write(self, scope: ElementInstance, variables: bytes) -> None:
        """Note the conditions that see a change when a scope gets these variables. Call this before the write."""
        by_condition = self._state.condition_subscriptions[scope.key]
        watched = {name for condition in by_condition for name in condition.variable_names}
        written = {name: value for name, value in split(variables).items() if name in watched}
        self.effort += len(watched) / SUBSCRIPTIONS_OF_FULL_EFFORT
        if not written:
            return
        before = self._state.open_scopes.read_fields(scope)
        created = written.keys() - before.keys()
        updated = {name for name in written.keys() - created if self.differs(before[name], written[name])}
        self._note(scope, created, updated)

    def note_update(self, scope: ElementInstance, name: str) -> None:
        """Note the conditions that see a change of a scope's output collection."""
        if scope.key in self._state.condition_subscriptions:
            self._note(scope, set(), {name})

    def _note(self, scope: ElementInstance, created: set[str], updated: set[str]) -> None:
        own_names: dict[int, set[str]] = {}
        for condition, subscriptions in self._state.condition_subscriptions[scope.key].items():
            if names := select_names(condition, created, updated):
                self.effort += len(subscriptions) / SUBSCRIPTIONS_OF_FULL_EFFORT
                for subscription in subscriptions.values():
                    # A subscription that is due has a postponed check, which will see this change too.
                    if not subscription.due and self._sees_any(subscription.owner, scope, names, own_names):
                        self.unchecked[subscription.key] = subscription

    def differs(self, before: msgspec.Raw, after: msgspec.Raw) -> bool:
        """Compare by value: many workers send back all variables, in their own formatting."""
        if before == after:
            return False
        self.effort += (len(before) + len(after)) / BYTES_OF_FULL_EFFORT
        try:
            return not equals(decode_json(bytes(before)), decode_json(bytes(after)), Context({}, 0))
        except EvaluationError, RecursionError:
            return True

    def _sees_any(
        self, owner: ElementInstance, scope: ElementInstance, names: set[str], own_names: dict[int, set[str]]
    ) -> bool:
        """Return whether an instance sees one of a scope's variables, which nearer ones of the same name hide."""
        for inner in scopes_of(owner):
            if inner is scope or not names:
                return bool(names)
            if inner.key not in own_names:
                self.effort += len(inner.stored_variables) / BYTES_OF_FULL_EFFORT
                own_names[inner.key] = {*self._state.open_scopes.read_fields(inner), name_collection(inner)}
            names = names - own_names[inner.key]
        return False


def select_names(condition: Condition, created: set[str], updated: set[str]) -> set[str]:
    """Return the changed variables that a condition watches."""
    names: set[str] = set()
    if condition.sees_creation:
        names |= created & condition.variable_names
    if condition.sees_update:
        names |= updated & condition.variable_names
    return names
