"""Retrying, cancelling and forcing operations."""

from dataclasses import replace

import pytest

from provisioning.domain.enums import OperationKind as Kind
from provisioning.domain.enums import OperationState, PauseReason, StepKind
from provisioning.domain.situation import OperationSituation, Rollout
from provisioning.policy import Control, control_refusal, is_control_relevant, permission_for_control
from tenants.roles import Permission
from tests.provisioning.policy.situations import SITUATIONS, code_of, healthy

FAILED = {"state": OperationState.FAILED, "error_code": "stalled"}
NO_RETRY, NO_CANCEL, NO_FORCE = "not_retryable", "not_cancellable", "not_forceable"
SITUATIONS = SITUATIONS | {
    "committed": healthy(rollout=Rollout("1.2.0", is_committed=True)),
    "deleting, paused": replace(SITUATIONS["deleting"], pause_reason=PauseReason.DELETION_LIMIT),
}


@pytest.mark.parametrize(
    ("kind", "progress", "situation", "retry", "cancel", "force"),
    [
        (Kind.CREATE, {}, "unhealthy", NO_RETRY, None, NO_FORCE),
        (Kind.CREATE, FAILED, "unhealthy", None, None, NO_FORCE),
        (Kind.CREATE, {"error_code": "no_capacity"}, "unhealthy", None, None, NO_FORCE),
        (Kind.CREATE, {"state": OperationState.SUCCEEDED}, "healthy", NO_RETRY, NO_CANCEL, NO_FORCE),
        (Kind.CREATE, FAILED | {"is_latest": False}, "healthy", NO_RETRY, NO_CANCEL, NO_FORCE),
        (Kind.CREATE, {}, "protected", NO_RETRY, "deletion_protected", NO_FORCE),
        (Kind.CREATE, {}, "temporary", NO_RETRY, None, NO_FORCE),
        (Kind.CREATE, FAILED, "former", "unmanaged", "unmanaged", "unmanaged"),
        (Kind.RESUME, {}, "unhealthy", NO_RETRY, None, NO_FORCE),
        (Kind.RESUME, {}, "moving", NO_RETRY, "change_under_way", NO_FORCE),
        (Kind.RESIZE, FAILED, "unhealthy", None, NO_CANCEL, NO_FORCE),
        (Kind.BACK_UP, {}, "healthy", NO_RETRY, None, NO_FORCE),
        (Kind.REVOKE_ACCESS, {}, "healthy", NO_RETRY, NO_CANCEL, NO_FORCE),
        (Kind("from_a_newer_release"), {}, "healthy", NO_RETRY, NO_CANCEL, NO_FORCE),
        (Kind.UPGRADE, {"started_steps": {StepKind.START_ENGINE}}, "upgrading", NO_RETRY, None, NO_FORCE),
        (Kind.UPGRADE, {"started_steps": {StepKind.ROLLING_RESTART}}, "upgrading", NO_RETRY, None, NO_FORCE),
        (Kind.UPGRADE, {}, "committed", NO_RETRY, NO_CANCEL, NO_FORCE),
        (Kind.UPGRADE, {}, "healthy", NO_RETRY, NO_CANCEL, NO_FORCE),
        (Kind.RESTORE_BACKUP, FAILED, "restoring", None, None, NO_FORCE),
        (Kind.DELETE, {}, "undo window", NO_RETRY, None, NO_FORCE),
        (Kind.DELETE, FAILED, "undo window", None, NO_CANCEL, NO_FORCE),
        (Kind.DELETE, {}, "deleting", NO_RETRY, NO_CANCEL, NO_FORCE),
        (Kind.DELETE, FAILED, "deleting", None, NO_CANCEL, None),
        (Kind.DELETE, {"error_code": "region_unreachable"}, "deleting", None, NO_CANCEL, None),
        (Kind.DELETE, {"error_code": "in_maintenance"}, "deleting", None, NO_CANCEL, NO_FORCE),
        (Kind.DELETE, FAILED, "deleting, paused", None, NO_CANCEL, NO_FORCE),
        (Kind.DELETE, {}, "temporary", NO_RETRY, NO_CANCEL, NO_FORCE),
    ],
)
def test_refusals(kind, progress, situation, retry, cancel, force):
    operation = OperationSituation(kind, **progress)
    answers = [code_of(control_refusal(control, operation, SITUATIONS[situation])) for control in Control]
    assert answers == [retry, cancel, force]


@pytest.mark.parametrize(
    ("kind", "progress", "relevant"),
    [
        (Kind.UPGRADE, {"started_steps": {StepKind.ROLLING_RESTART}}, {"cancel"}),
        (Kind.UPGRADE, {"state": OperationState.SUCCEEDED}, set()),
        (Kind.REVOKE_ACCESS, FAILED, {"retry"}),
        (Kind.RESIZE, {"error_code": "in_maintenance"}, {"cancel"}),
        (Kind.DELETE, FAILED, {"retry", "force"}),
        (Kind.DELETE, FAILED | {"is_latest": False}, set()),
    ],
)
def test_relevant_controls(kind, progress, relevant):
    operation = OperationSituation(kind, **progress)
    assert {control for control in Control if is_control_relevant(control, operation, healthy())} == relevant


@pytest.mark.parametrize(
    ("kind", "situation", "destructive"),
    [
        (Kind.RESIZE, "healthy", {"force"}),
        (Kind.CREATE, "healthy", {"cancel", "force"}),
        (Kind.CREATE, "temporary", {"force"}),
        (Kind.RESTORE_BACKUP, "restoring", {"retry", "cancel", "force"}),
    ],
)
def test_controls_that_need_the_permission_to_delete(kind, situation, destructive):
    needed = {c: permission_for_control(c, OperationSituation(kind), SITUATIONS[situation]) for c in Control}
    assert {c for c, permission in needed.items() if permission is Permission.CLUSTERS_DELETE} == destructive
