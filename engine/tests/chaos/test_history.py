"""The checker finds each kind of broken promise, and accepts what the promises allow."""

from dataclasses import replace

import pytest
from tests.chaos.history import FinalOrder, History, Operation, Outcome, find_violations

START = Operation("start", "a", "a", 0, 1, Outcome.DONE, key=1)
ACTIVATE = Operation("activate", "a", "", 2, 3, Outcome.DONE, key=2)
COMPLETE = Operation("complete", "a", "payment", 20, 21, Outcome.DONE, key=2)
PUBLISH = Operation("publish", "a", "note", 4, 5, Outcome.DONE)
ORDER = FinalOrder(1, "a", ["payment"], ["note"])


def check(*more, orders=(ORDER,), counts=None):
    history = History([START, ACTIVATE, COMPLETE, PUBLISH, *more])
    return find_violations(history, orders, counts or [len(orders)] * 3)


def other(operation, name, outcome, **changes):
    return replace(operation, name=name, outcome=outcome, **changes)


def test_unknown_outcomes_retries_and_expired_locks_are_allowed():
    assert not check(
        other(START, "b", Outcome.UNKNOWN, order="b"),
        START,
        other(PUBLISH, "note", Outcome.DONE_BEFORE),
        other(PUBLISH, "arrived", Outcome.UNKNOWN),
        other(PUBLISH, "vanished", Outcome.UNKNOWN),
        replace(ACTIVATE, began=3, ended=7),
        other(COMPLETE, "late", Outcome.DONE_BEFORE),
        orders=[replace(ORDER, notes=["arrived", "note"])],
    )


@pytest.mark.parametrize(
    ("operations", "changes", "violation"),
    [
        ([other(START, "b", Outcome.DONE, order="b")], {}, "b was acknowledged, but is lost"),
        ([], {"key": 9}, "a was started as 1, but is 9"),
        ([replace(START, key=9)], {}, "a was started as 9, but is 1"),
        ([], {"notes": []}, "note was acknowledged, but is lost"),
        ([], {"notes": ["note", "note"]}, "note took effect 2 times"),
        ([PUBLISH], {}, "acknowledged 2 times"),
        ([other(PUBLISH, "n", Outcome.DONE_BEFORE)], {}, "n was acknowledged, but is lost"),
        ([other(PUBLISH, "n", Outcome.REFUSED)], {"notes": ["note", "n"]}, "n was refused, but took effect"),
        ([other(PUBLISH, "n", Outcome.DONE, order="b")], {"notes": ["note", "n"]}, "no client has sent it"),
        ([other(COMPLETE, "second", Outcome.DONE)], {}, "second was acknowledged, but is lost"),
        ([other(COMPLETE, "second", Outcome.UNKNOWN)], {"payments": ["payment", "second"]}, "paid 2 times"),
        ([other(COMPLETE, "early", Outcome.DONE_BEFORE, began=4, ended=5)], {}, "before any worker"),
        ([replace(ACTIVATE, began=4, ended=6.9)], {}, "two workers within its lock"),
        ([replace(ACTIVATE, began=22, ended=23)], {}, "after its completion"),
        ([replace(ACTIVATE, key=3)], {}, "jobs [2, 3] for one task"),
        ([replace(ACTIVATE, order="b", began=10, ended=11)], {}, "The key 2 was given to jobs of"),
    ],
)
def test_a_violation_is_found(operations, changes, violation):
    (found,) = check(*operations, orders=[replace(ORDER, **changes)])

    assert violation in found


def test_a_second_instance_and_a_wrong_count_are_found():
    assert "a took effect 2 times" in check(orders=[ORDER, replace(ORDER, key=9)])[0]
    assert check(counts=[1, 1, 2]) == ["The nodes count [1, 1, 2] started instances, but there are 1."]


@pytest.mark.parametrize(
    ("notes", "violations"),
    [
        (["note"], []),
        (["note", "during"], []),
        ([], ["note was acknowledged, but is lost."]),
        (["note", "during", "during"], ["during took effect 2 times, and was acknowledged 0 times."]),
        (["note", "later"], ["later was refused, but took effect."]),
    ],
)
def test_a_restore_must_keep_earlier_commands_and_undo_later_ones(notes, violations):
    during = replace(PUBLISH, name="during", began=29, ended=31)
    history = History([START, ACTIVATE, COMPLETE, PUBLISH, during, replace(PUBLISH, name="later", began=40, ended=41)])

    history.undo_after(30)

    assert find_violations(history, [replace(ORDER, notes=notes)], [1]) == violations
