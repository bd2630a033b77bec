"""Roll back changes, and soft-delete clusters."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from django.db.models import F
from django.db.models.functions import Now

from provisioning import forecast
from provisioning import selectors as read
from provisioning.domain.enums import OperationKind, StepKind
from provisioning.domain.spec import Lifecycle
from provisioning.domain.steps import declaration_of_step
from provisioning.models import Cluster, Operation, Size
from provisioning.policy.kinds import declaration_of
from provisioning.services.rollouts import rolled_back_fields
from provisioning.services.validating.limits import require_capacity_to_resize
from provisioning.services.validating.resizes import plan_resize
from provisioning.services.validating.validation import ChangeValidator, ValidatedChange
from tenants import services as tenancy

DRILL_UNDO_TEXT = (
    "Cancel the restore test. The temporary copy is always deleted automatically, and nothing else is affected."
)


def validate_rollback(operation: Operation, started: Collection[StepKind]) -> ChangeValidator:
    """Return a validator that reverts an operation. The result has no steps if the engine is still untouched."""

    def validate(row: Cluster) -> ValidatedChange:
        if declaration_of(operation.kind).changes_size:
            return _undo_resize(row, operation, started)
        before = read.last_observed(row)
        fields = rolled_back_fields(operation)
        changes = {name: [pair[1], pair[0]] for name, pair in operation.changes.items()}
        for name, value in fields.items():
            setattr(row, name, value)
        steps: tuple[StepKind, ...] = ()
        if _has_changed_engine(started):
            steps = forecast.list_steps(read.desired_of(row, lifecycle=Lifecycle(row.lifecycle)), before)
        fields |= {"start_attempts": 0, "start_after": None}
        return ValidatedChange(OperationKind(operation.kind), fields, changes, steps)

    return validate


def _undo_resize(row: Cluster, operation: Operation, started: Collection[StepKind]) -> ValidatedChange:
    size = Size.objects.get(pk=row.previous_size_id if row.is_converting else operation.changes["plan_type"][0])
    # Another cluster may have taken the room that a smaller size left.
    require_capacity_to_resize(row, size)
    change = plan_resize(row, size)
    has_begun = row.is_converting or (_has_changed_engine(started) and not row.awaits_growth)
    return change if has_begun else replace(change, steps=())


def _has_changed_engine(started: Collection[StepKind]) -> bool:
    return any(declaration_of_step(step).changes_engine for step in started)


def soft_delete_cluster(row: Cluster) -> None:
    """Mark a cluster's row as deleted, and fence off any reconciliation in progress."""
    tenancy.close_audience(row.audience_id)
    Cluster.objects.filter(pk=row.pk).update(
        deleted_at=Now(),
        cleanup_due_at=Now(),
        due_at=None,
        lease_expires_at=None,
        fencing_token=F("fencing_token") + 1,
        endpoint_grpc="",
        endpoint_rest="",
        pause_reason="",
    )
