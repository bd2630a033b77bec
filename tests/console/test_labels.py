"""Display labels and formatting."""

from __future__ import annotations

from typing import Any

import pytest

from console.labels import (
    LABELS,
    audited_changes_of,
    changes_of,
    condition_rows,
    format_day_interval,
    format_duration,
    format_hour_interval,
    format_layout,
    label_for,
    title_of,
)
from provisioning.domain.enums import (
    BackupReason,
    BackupState,
    Condition,
    ConditionStatus,
    ConditionType,
    OperationKind,
    OperationState,
    Phase,
    StepKind,
    StepState,
    label_of,
)
from provisioning.domain.spec import Lifecycle
from provisioning.domain.steps import declaration_of_step
from provisioning.domain.verdicts import PRIORS, Verdict
from tenants.roles import API_SCOPES, Role

MARKS = {"runs", "moves", "waits", "stops", "done", ""}


STATES = [*Phase, *Verdict, *OperationState, *OperationKind, *StepState, *BackupState, *BackupReason, *Role]


@pytest.mark.parametrize("value", STATES)
def test_every_state_has_a_readable_label_and_a_known_mark(value: object) -> None:
    label = label_for(value)
    assert label.text[0].isupper()
    assert "_" not in label.text
    assert label.mark in MARKS


def test_a_stored_value_has_the_same_label_as_its_enum_member() -> None:
    assert label_for("deletion_scheduled") == label_for(Phase.DELETION_SCHEDULED)


def test_every_state_has_an_explicit_label() -> None:
    known = {str(value) for value in STATES if not isinstance(value, StepState)}
    assert known | API_SCOPES == set(LABELS)


@pytest.mark.parametrize("step", list(StepKind))
def test_every_step_has_a_title_and_an_expected_duration(step: StepKind) -> None:
    assert declaration_of_step(step).title[0].isupper()
    assert step in PRIORS or step is StepKind.UNDO_WINDOW


def test_restore_test_operations_have_their_own_titles() -> None:
    assert title_of(OperationKind.CREATE, {}, is_drill=True) == "Restore test"
    assert title_of(OperationKind.DELETE, {}, is_drill=True) == "Clean up restore test"
    assert title_of(OperationKind.CREATE, {}) == "Create"
    assert title_of(OperationKind.RESIZE, {}, is_drill=True) == "Resize"


def test_changes_show_the_values_before_and_after() -> None:
    changes: dict[str, Any] = {
        "data_epoch": [0, 4],
        "release": ["1.2.0", "1.2.1"],
        "name": [None, "orders"],
        "is_protected": [False, True],
    }
    assert changes_of(changes) == [
        ("Name", "orders"), ("Engine release", "1.2.0 → 1.2.1"), ("Protected", "no → yes"),
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (format_hour_interval(0), "Manual only"),
        (format_hour_interval(1), "Every hour"),
        (format_hour_interval(5), "Every 5 hours"),
        (format_hour_interval(24), "Every day"),
        (format_day_interval(7), "Every week"),
        (format_day_interval(30), "Every 30 days"),
        (format_layout(1, 1, 1), "1 node, 1 partition"),
        (format_layout(1, 3, 1), "1 node, 3 partitions"),
        (format_layout(3, 3, 3), "3 nodes, 3 partitions, replication factor 3"),
    ],
)
def test_intervals_and_layouts_are_formatted(text: str, expected: str) -> None:
    assert text == expected


def test_an_unknown_value_is_capitalized() -> None:
    assert label_for("half_full").text == "Half full"


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (0.42, "0.4 s"),
        (12.4, "12 s"),
        (60, "1 min"),
        (125, "2 min 5 s"),
        (3600, "1 h"),
        (3780, "1 h 3 min"),
        (172_800, "2 days"),
        (255_600, "2 days 23 h"),
    ],
)
def test_durations_are_short_and_have_units(seconds: float, text: str) -> None:
    assert format_duration(seconds) == text


@pytest.mark.parametrize(
    ("kind", "status", "mark"),
    [
        (ConditionType.AVAILABLE, ConditionStatus.FALSE, ""),
        (ConditionType.AVAILABLE, ConditionStatus.UNKNOWN, "waits"),
        (ConditionType.STALLED, ConditionStatus.TRUE, "stops"),
    ],
)
def test_conditions_become_display_rows(kind: ConditionType, status: ConditionStatus, mark: str) -> None:
    (row,) = condition_rows([Condition(kind, status, "Reason", "a message")])
    assert (row.mark, row.detail) == (mark, "a message")
    assert row.title
    assert row.value


def test_the_conditions_of_a_healthy_cluster_get_no_row() -> None:
    available = Condition(ConditionType.AVAILABLE, ConditionStatus.TRUE, "Reason", "")
    assert condition_rows([available, Condition(ConditionType.STALLED, ConditionStatus.FALSE, "Reason", "")]) == []


def test_audited_changes_show_no_raw_names() -> None:
    assert audited_changes_of({"is_protected": [True, False], "scopes": [None, []]}) == [("Protected", "yes → no")]
    assert audited_changes_of({"scopes": [None, ["clusters:read"]]}) == [("Scopes", "View clusters")]
    assert audited_changes_of({"data_epoch": [0, 4]}) == [("Data", "restored")]


@pytest.mark.parametrize("versions", [["1.9.0", "1.10.0"], ["1.2.0-rc.1", "1.2.0"], ["1.2.0-beta.2", "1.2.0-rc.1"]])
def test_only_a_change_to_an_earlier_release_is_a_rollback(versions: list[str]) -> None:
    assert title_of(OperationKind.UPGRADE, {"release": versions}) == "Upgrade"
    assert title_of(OperationKind.UPGRADE, {"release": versions[::-1]}) == "Roll back the cancelled upgrade"
    assert title_of(OperationKind.DOWNGRADE, {"release": versions[::-1]}) == "Downgrade"
    assert title_of(OperationKind.DOWNGRADE, {"release": versions}) == "Roll back the cancelled downgrade"


def test_console_and_operator_site_use_the_same_labels_for_states():
    for state in (*Phase, *OperationState, *BackupState):
        assert label_for(state).text == label_of(state)
    assert label_of(Lifecycle.RUNNING) == "Running"
