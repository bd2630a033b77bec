"""The states that a search of user tasks asks for. The node needs them too, to answer without the view."""

from __future__ import annotations

from typing import Any, Final

from flowplane_engine.protocol.searches.operators import choose_words, read_tests

OPEN_STATES: Final = frozenset({"CREATING", "CREATED", "ASSIGNING", "UPDATING", "COMPLETING", "CANCELING"})
ENDED_STATES: Final = frozenset({"COMPLETED", "CANCELED", "FAILED"})
TASK_STATES: Final = OPEN_STATES | ENDED_STATES


def choose_states(conditions: dict[str, Any], *, is_test: bool) -> frozenset[str]:
    """Return the states that a valid filter may match. Raises `ValueError`.

    Task lists that were written for earlier releases name no state, and expect open tasks. Test libraries expect all.
    """
    required = _read_states(conditions)
    alternatives = [_read_states(group) for group in conditions.get("$or") or [{}]]
    if required is not None:
        return required & _unite(alternatives)
    if set(alternatives) == {None} and not is_test:
        return OPEN_STATES
    return _unite(alternatives)


def _unite(alternatives: list[frozenset[str] | None]) -> frozenset[str]:
    united: frozenset[str] = frozenset()
    for states in alternatives:
        if states is None:
            return TASK_STATES
        united |= states
    return united


def _read_states(conditions: dict[str, Any]) -> frozenset[str] | None:
    """Return None if the conditions say nothing about the state."""
    state = conditions.get("state")
    dates = read_tests(conditions.get("completionDate"), str)
    state_tests = read_tests(state, str)
    if not dates and not state_tests:
        return None
    # Earlier releases accepted any word as a state, so an unknown word is no error.
    words = TASK_STATES.union(*(test.operand for test in state_tests if test.operator == "IN"))
    states = TASK_STATES.intersection(choose_words(state, sorted(words)))
    for test in dates:
        if not test.is_negated:
            states &= ENDED_STATES
        elif test.operand is None:
            states &= OPEN_STATES
    return states
