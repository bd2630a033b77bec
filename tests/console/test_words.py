"""Display labels and formatting."""

from __future__ import annotations

from typing import Any

import pytest

from console.words import (
    WORDINGS,
    audited_changes_of,
    changes_of,
    duration,
    every_days,
    every_hours,
    facts_of,
    layout,
    rollback_title,
    title_of,
    wording_of,
)
from provisioning.states import (
    STEP_TITLES,
    BackupReason,
    BackupState,
    Condition,
    ConditionType,
    OperationKind,
    OperationState,
    Phase,
    StepKind,
    StepState,
    Truth,
)
from provisioning.verdicts import PRIORS, Verdict
from tenants.roles import API_SCOPES, Role

HUES = {"good", "busy", "slow", "bad", "you", "calm"}


STATES = [*Phase, *Verdict, *OperationState, *OperationKind, *StepState, *BackupState, *BackupReason, *Role]


@pytest.mark.parametrize("value", STATES)
def test_every_state_has_a_readable_label_and_a_known_hue(value: object) -> None:
    label = wording_of(value)
    assert label.word[0].isupper()
    assert "_" not in label.word
    assert label.hue in HUES


def test_a_stored_value_has_the_same_label_as_its_enum_member() -> None:
    assert wording_of("deletion_scheduled") == wording_of(Phase.DELETION_SCHEDULED)


def test_every_state_has_an_explicit_label() -> None:
    known = {str(value) for value in STATES if not isinstance(value, StepState)}
    assert known | API_SCOPES == set(WORDINGS)


@pytest.mark.parametrize("step", list(StepKind))
def test_every_step_has_a_title_and_an_expected_duration(step: StepKind) -> None:
    assert STEP_TITLES[step][0].isupper()
    assert step in PRIORS or step is StepKind.UNDO_WINDOW


def test_restore_test_operations_have_their_own_titles() -> None:
    assert title_of(OperationKind.CREATE, is_drill=True) == "Restore test"
    assert title_of(OperationKind.DELETE, is_drill=True) == "Clean up restore test"
    assert title_of(OperationKind.CREATE, is_drill=False) == "Create"
    assert title_of(OperationKind.RESIZE, is_drill=True) == "Resize"


def test_changes_show_the_values_before_and_after() -> None:
    changes: dict[str, Any] = {
        "data_epoch": [0, 4],
        "release": ["1.0.0", "1.0.1"],
        "name": [None, "orders"],
        "is_protected": [False, True],
    }
    assert changes_of(changes) == [
        ("Name", "orders"), ("Engine release", "1.0.0 → 1.0.1"), ("Protected", "no → yes"),
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (every_hours(0), "Manual only"),
        (every_hours(1), "Every hour"),
        (every_hours(5), "Every 5 hours"),
        (every_hours(24), "Every day"),
        (every_days(7), "Every week"),
        (every_days(30), "Every 30 days"),
        (layout(1, 1, 1), "1 node, 1 partition"),
        (layout(1, 3, 1), "1 node, 3 partitions"),
        (layout(3, 3, 3), "3 nodes, 3 partitions, replication factor 3"),
    ],
)
def test_intervals_and_layouts_are_formatted(text: str, expected: str) -> None:
    assert text == expected


def test_an_unknown_value_is_capitalized() -> None:
    assert wording_of("half_full").word == "Half full"


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (0.42, "0.4 s"),
        (12.4, "12 s"),
        (60, "1 min"),
        (125, "2 min 5 s"),
        (3600, "1 h"),
        (3780, "1 h 3 min"),
        (200_000, "2 days"),
    ],
)
def test_durations_are_short_and_have_units(seconds: float, text: str) -> None:
    assert duration(seconds) == text


@pytest.mark.parametrize(
    ("kind", "status", "hue"),
    [
        (ConditionType.AVAILABLE, Truth.TRUE, "good"),
        (ConditionType.AVAILABLE, Truth.FALSE, "calm"),
        (ConditionType.AVAILABLE, Truth.UNKNOWN, "slow"),
        (ConditionType.STALLED, Truth.TRUE, "bad"),
        (ConditionType.STALLED, Truth.FALSE, "calm"),
    ],
)
def test_conditions_become_display_rows(kind: ConditionType, status: Truth, hue: str) -> None:
    (row,) = facts_of([Condition(kind, status, "Reason", "a message")])
    assert (row.hue, row.detail) == (hue, "a message")
    assert row.title
    assert row.answer


def test_audited_changes_show_no_raw_names() -> None:
    assert audited_changes_of({"is_protected": [True, False], "scopes": [None, []]}) == [("Protected", "yes → no")]
    assert audited_changes_of({"scopes": [None, ["clusters:read"]]}) == [("Scopes", "View clusters")]


@pytest.mark.parametrize("versions", [["1.9.0", "1.10.0"], ["1.1.0-rc.1", "1.1.0"], ["1.1.0-beta.2", "1.1.0-rc.1"]])
def test_only_a_change_to_an_earlier_release_is_a_rollback(versions: list[str]) -> None:
    assert not rollback_title(OperationKind.UPGRADE, {"release": versions})
    assert rollback_title(OperationKind.UPGRADE, {"release": versions[::-1]})
