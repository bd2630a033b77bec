"""The checker finds each way to lose or repeat an event, a setting, a delivery or a completed instance."""

from dataclasses import replace

import pytest
from tests.chaos.history import Outcome
from tests.chaos.view_history import Change, ViewHistory, compare_restored, describe_pause, find_view_violations

CHANGES = [
    Change("hook", "first", "overtaken", Outcome.UNKNOWN),
    Change("hook", "first", "second", Outcome.DONE),
    Change("hook", "first", "refused", Outcome.REFUSED),
    Change("hook", "second", "attempted", Outcome.UNKNOWN),
]
HISTORY = ViewHistory(
    acknowledged={"events": ["e", "e"], "completed": ["1"], "incidents": ["Declined"]},
    changes=CHANGES,
    seen={("events", "e", "placed"), ("completed", "1", "whole")},
    alerts=[("Declined", "a")] * 2,
    exported=[("1", "x")] * 2,
)
LISTS = {"events": [("e", "placed")], "completed": [("1", "whole")], "settings": [("hook", "second")]}


@pytest.mark.parametrize("lists", [{}, {"settings": [("hook", "attempted")]}, {"events": [("e", "placed"), ("f", "")]}])
def test_unknown_outcomes_and_repeated_deliveries_are_allowed(lists):
    assert not find_view_violations(HISTORY, LISTS | lists)


@pytest.mark.parametrize(
    ("history", "lists", "violation"),
    [
        ({}, {"events": []}, "e was acknowledged, but is lost"),
        ({}, {"events": [("e", "placed")] * 2}, "e is listed 2 times"),
        ({}, {"completed": []}, "1 was acknowledged, but is lost"),
        ({}, {"completed": [("1", "partial")]}, "1 was listed as whole, but is partial"),
        ({"seen": {("events", "f", "paid")}}, {}, "f was listed as paid, but is gone"),
        ({}, {"settings": []}, "hook is gone"),
        *(({}, {"settings": [("hook", name)]}, f"hook is {name}") for name in ("first", "overtaken", "refused")),
        ({"changes": [*CHANGES, CHANGES[1]]}, {}, "hook was first before it became second"),
        ({"alerts": []}, {}, "Declined has not reached the webhook"),
        ({"alerts": [("Declined", "a"), ("Declined", "b")]}, {}, "the webhook as ['a', 'b']"),
        ({"exported": []}, {}, "1 has not reached the export"),
        ({}, {"completed": [("1", "whole"), ("2", "whole")]}, "2 has not reached the export"),
        ({"exported": [("1", "x"), ("1", "y")]}, {}, "the export as ['x', 'y']"),
        ({"exported": [("1", "x"), ("2", "x")]}, {}, "share the id x"),
    ],
)
def test_a_violation_is_found(history, lists, violation):
    (found,) = find_view_violations(replace(HISTORY, **history), LISTS | lists)

    assert violation in found


def test_a_list_that_a_restore_has_changed_is_found():
    (found,) = compare_restored(LISTS, LISTS | {"completed": []})

    assert found.startswith("completed: the restore has made 0 items of 1.")


def test_only_a_pause_during_the_loss_of_a_node_counts():
    assert describe_pause("lists", [0, 101, 108, 200], [(100, 110)]).endswith("7.0 s; goal 15 s: met")
    assert describe_pause("lists", [0, 101, 108, 200], [(100, 110), (150, 170)]).endswith("missed by 5.0 s")
