"""The states that a search of user tasks asks for. The node needs them too, to answer without the view."""

from __future__ import annotations

from typing import Any, Final

from flowplane_engine.view.queries.searches.operators import choose_words, read_tests

OPEN_STATES: Final = frozenset({"CREATING", "CREATED", "ASSIGNING", "UPDATING", "COMPLETING", "CANCELING"})
ENDED_STATES: Final = frozenset({"COMPLETED", "CANCELED", "FAILED"})
TASK_STATES: Final = OPEN_STATES | ENDED_STATES


def choose_states(conditions: dict[str, Any], *, is_test: bool) -> frozenset[str]:
    """Return the states that a valid filter may match. Raises `ValueError`.

    Task lists that were written for earlier releases name no state, and expect open tasks. Test libraries expect all.
    """
    required, *alternatives = map(_read_states, [conditions, *(conditions.get("$or") or [{}])])
    if required is None:
        default = TASK_STATES if is_test else OPEN_STATES
        return default if set(alternatives) == {None} else _unite(alternatives)
    return required & _unite(alternatives)


def _unite(alternatives: list[frozenset[str] | None]) -> frozenset[str]:
    return frozenset().union(*(TASK_STATES if it is None else it for it in alternatives))


def _read_states(conditions: dict[str, Any]) -> frozenset[str] | None:
    state, dates = conditions.get("state"), read_tests(conditions.get("completionDate"), str)
    if not dates and not read_tests(state, str):
        return None
    # Earlier releases took any word.
    words = TASK_STATES.union(*(it.operand for it in read_tests(state, str) if it.operator == "IN"))
    states = TASK_STATES.intersection(choose_words(state, sorted(words)))
    for test in dates:
        if not test.is_negated:
            states &= ENDED_STATES
        elif test.operand is None:
            states &= OPEN_STATES
    return states
