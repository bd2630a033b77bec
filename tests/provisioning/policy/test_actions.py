"""The actions that the reconciler must not execute."""

from dataclasses import replace
from datetime import timedelta
from uuid import uuid4

import pytest

from provisioning.domain.enums import StepKind
from provisioning.domain.situation import Attempts, RegionStatus
from provisioning.domain.spec import (
    DesiredCluster,
    DesiredRelease,
    DesiredSize,
    Lifecycle,
    ObservedCluster,
    ObservedNode,
    ReleaseState,
    TaskState,
)
from provisioning.domain.start_backoff import CellStarts, StartBackoff
from provisioning.planner import PrepareRelease, RepairDrift, RestoreData, StartEngine, StopEngine, TakeBackup, Wait
from provisioning.policy import Reconciliation, action_refusal, may_run_while_stalled, waiting_reason
from tests.provisioning.policy.situations import NOW, SITUATIONS, code_of, healthy

DESIRED = DesiredCluster(
    uuid4(),
    1,
    Lifecycle.RUNNING,
    DesiredRelease("1.2.1", upgrades_from=("1.2.0",)),
    DesiredSize(1, 1, 1, 512, 0, 1024),
    "audience",
    "host",
    requires_data=True,
)
START, STOP, AWAIT = StartEngine((0,)), StopEngine((0,)), Wait(StepKind.AWAIT_HEALTHY)
SOON, PAST = NOW + timedelta(seconds=8), NOW - timedelta(seconds=1)


def known(situation, observed=None, attempts=None, desired=DESIRED):
    observed = ObservedCluster(**{"exists": True, "nodes": (ObservedNode(0),)} | (observed or {}))
    return Reconciliation(SITUATIONS[situation], desired, observed, Attempts(NOW, **attempts or {}))


def running(release):
    return {"nodes": (ObservedNode(0, running=True, healthy=True, release=release),)}


@pytest.mark.parametrize(
    ("action", "situation", "observed", "attempts", "code"),
    [
        (START, "healthy", {}, {}, None),
        (START, "maintenance", {}, {}, "in_maintenance"),
        (START, "paused", {}, {}, "held_back"),
        (START, "healthy", {"exists": False, "nodes": ()}, {}, "data_gone"),
        (START, "healthy", {}, {"backoff": StartBackoff({1: CellStarts(2, SOON)})}, "engine_keeps_ending"),
        (START, "healthy", {}, {"backoff": StartBackoff({1: CellStarts(2, PAST)})}, None),
        (START, "healthy", {"damage": "Unreadable."}, {}, "data_damaged"),
        (START, "resizing", {"damage": "Unreadable."}, {}, None),
        (START, "resizing", {"damage": "Unreadable."}, {"tried_steps": {StepKind.START_ENGINE}}, "data_damaged"),
        (START, "upgrading", {}, {"starts": 2, "rollout_deadline": SOON}, None),
        (START, "upgrading", {}, {"starts": 3, "rollout_deadline": SOON}, "upgrade_failed"),
        (AWAIT, "restoring", {"damage": "Unreadable."}, {}, "restore_failed"),
        (AWAIT, "restoring", {"failed_starts": 3}, {"rollout_deadline": SOON}, "restore_failed"),
        (
            Wait(StepKind.ROLLING_RESTART),
            "upgrading",
            {"failed_starts": 3},
            {"rollout_deadline": SOON},
            "upgrade_failed",
        ),
        (STOP, "healthy", running("1.2.0"), {}, None),
        (STOP, "healthy", running("1.3.0"), {}, "held_back"),
        (STOP, "healthy", running("1.3.0") | {"keeps_previous": True}, {}, None),
        (PrepareRelease(), "resizing", {"release": ReleaseState.FAILED}, {}, None),
        (PrepareRelease(), "healthy", {"release": ReleaseState.FAILED}, {}, "release_unavailable"),
        (PrepareRelease(), "healthy", {"release": ReleaseState.FAILED}, {"failures": 1}, None),
        (RestoreData(), "healthy", {"nodes": ()}, {}, "data_gone"),
        (RestoreData(), "restoring", {"nodes": ()}, {}, None),
        (
            RestoreData(),
            "restoring",
            {"data": TaskState.FAILED},
            {"tried_steps": {StepKind.RESTORE_DATA}},
            "restore_failed",
        ),
        (TakeBackup(), "healthy", {"backup": TaskState.FAILED}, {}, "backup_failed"),
    ],
)
def test_refusals(action, situation, observed, attempts, code):
    assert code_of(action_refusal(action, known(situation, observed, attempts))) == code


@pytest.mark.parametrize(
    ("action", "situation", "is_serving", "expected"),
    [
        (START, "healthy", True, True),
        (START, "healthy", False, False),
        (StartEngine((3, 4)), "healthy", True, False),
        (START, "paused", True, False),
        (START, "maintenance", True, False),
        (STOP, "healthy", True, False),
        (RepairDrift(), "healthy", False, True),
        (RepairDrift(), "paused", False, False),
    ],
)
def test_a_stalled_cluster_is_only_maintained(action, situation, is_serving, expected):
    assert may_run_while_stalled(action, known(situation, {"available": is_serving})) is expected


def test_a_stalled_cluster_gets_a_new_node_for_one_that_earlier_settings_kept_from_starting():
    failed = {"nodes": (ObservedNode(0, running=True, has_failed_start=True),)}

    assert may_run_while_stalled(STOP, known("healthy", failed))
    assert not may_run_while_stalled(STOP, known("paused", failed))


@pytest.mark.parametrize(
    ("situation", "replicas", "serving", "expected"),
    [
        ("resizing", 1, "1.2.1", False),
        ("restoring", 3, "1.2.1", True),
        ("upgrading", 1, "1.2.1", True),
        ("upgrading", 3, "1.2.0", True),
        ("upgrading", 3, "1.2.1", True),
    ],
)
def test_a_failed_rollout_is_rolled_back_whichever_release_serves(situation, replicas, serving, expected):
    desired = replace(DESIRED, size=replace(DESIRED.size, nodes=replicas, replication_factor=replicas))
    assert known(situation, running(serving), desired=desired).is_rollout is expected


@pytest.mark.parametrize("name", ["maintenance", "paused"])
def test_a_preview_gives_the_reconcilers_own_reason_for_waiting(name):
    assert waiting_reason(SITUATIONS[name]) == action_refusal(START, known(name)).message


def test_a_change_waits_for_an_unreachable_region_and_for_nothing_else():
    assert "“North” is unreachable" in waiting_reason(healthy(region=RegionStatus("North", unreachable_since=NOW)))
    assert waiting_reason(healthy()) == ""
