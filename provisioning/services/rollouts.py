"""Rollouts: upgrades, downgrades and restores, which can be rolled back until the engine is healthy."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from provisioning import policy
from provisioning import selectors as read
from provisioning.domain.enums import OperationKind, StepKind
from provisioning.domain.spec import ObservedCluster
from provisioning.errors import Fenced
from provisioning.models import Cluster, Operation, OperationStep
from provisioning.policy.actions import DISCARDED_WORK, has_known_fault, rollback_discards_work
from provisioning.policy.kinds import MOVE_KINDS, ROLLOUT_TIMEOUT, declaration_of

# Start attempts are reset, so that only failures during this rollout count against it.
START_FIELDS: Mapping[str, Any] = {
    "is_rolling_out": True,
    "rollout_deadline": None,
    "start_attempts": 0,
    "start_after": None,
}

END_FIELDS: Mapping[str, Any] = {"is_rolling_out": False, "rollout_deadline": None}


def rolled_back_fields(operation: Operation) -> dict[str, Any]:
    """Return the cluster's field values from before a rollout, based on its recorded changes."""
    if operation.kind in MOVE_KINDS:  # it changes nothing before it is final
        return {}
    # The keys are the stored names from `audit.key_of`, which can differ from the field names.
    before = {name: pair[0] for name, pair in operation.changes.items()}
    if not declaration_of(operation.kind).restores_in_place:
        return {"release_id": before["release"], "previous_release_id": None, **END_FIELDS}
    # Only changed fields are recorded. The source is absent if the same backup was restored twice.
    names = {
        "data_epoch": "timeline",
        "data_source": "data_source_id",
        "lifecycle": "lifecycle",
        "required_labels": "required_labels",
    }
    return {**{field: before[name] for name, field in names.items() if name in before}, **END_FIELDS}


@dataclass(frozen=True, slots=True)
class RolloutInterruption:
    """How a deletion or an operator's suspension ends a rollout. Neither of them can wait for the rollout.

    Attributes:
        fields: the cluster's new field values.
        rolled_back: the rollout's operation if it is rolled back, otherwise None.
        warning: says which work is discarded, or is "" if the cluster keeps all its work.
    """

    fields: Mapping[str, Any]
    rolled_back: Operation | None = None
    warning: str = ""


def plan_interruption(row: Cluster) -> RolloutInterruption:
    """Return how the cluster's rollout would end now. It is rolled back if possible, and otherwise its result stays."""
    if not row.is_rolling_out and row.previous_release_id is None:
        return RolloutInterruption({})
    operation = find_undoable_rollout(row)
    if operation is None:
        return RolloutInterruption({"previous_release_id": None, **END_FIELDS})
    return RolloutInterruption(rolled_back_fields(operation), operation, _warn_of_discarded_work(row, operation))


def find_undoable_rollout(row: Cluster) -> Operation | None:
    """Return the cluster's rollout, if it has one that can still be rolled back."""
    # A rollout is committed before its last step is recorded as started.
    if not row.is_rolling_out:
        return None
    operation = read.latest_rollout(row)
    if operation is not None and policy.can_undo(read.operation_situation_of(operation)):
        return operation
    return None


def _warn_of_discarded_work(row: Cluster, operation: Operation) -> str:
    kind = OperationKind(operation.kind)
    has_restarted = row.rollout_deadline is not None
    if not has_restarted or not rollback_discards_work(kind, nodes=row.size.nodes):
        return ""
    if declaration_of(kind).restores_in_place:
        return f"The restore is rolled back. {DISCARDED_WORK}"
    return f"The upgrade is rolled back. {DISCARDED_WORK}"


def find_start_of_fault(inputs: read.ReconcileInput, observed: ObservedCluster | None) -> datetime | None:
    """Return since when a rollout or resize has had a fault that will end it, or None if it has none now."""
    if observed is None or not has_known_fault(inputs.with_observed(observed)):
        return None
    if observed.data_loss is None and _has_served_restored_data(inputs):
        # A rollback would discard acknowledged work, so the fault gets until the deadline to end.
        return None
    # The clock may have gone back.
    return min(inputs.row.failing_since or inputs.now, inputs.now)


def _has_served_restored_data(inputs: read.ReconcileInput) -> bool:
    row = inputs.row
    if not inputs.declared.restores_in_place or row.rollout_deadline is None:
        return False
    # A retry or a region's outage extends the deadline, so the steps may know of an earlier start.
    kinds = (StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY)
    assert inputs.open_operation_id is not None, "the restore is open"
    steps = OperationStep.objects.filter(operation_id=inputs.open_operation_id, kind__in=kinds)
    start_times = [step.started_at for step in steps if step.started_at]
    restarted_at = min([row.rollout_deadline - ROLLOUT_TIMEOUT, *start_times])
    return row.was_healthy and (row.unavailable_since or inputs.now) > restarted_at


def commit_rollout(row: Cluster) -> None:
    """Make a rollout final before its rollback data is deleted. The caller must hold the cluster's lease.

    Raises:
        Fenced: another reconciliation or a new change has taken over.
    """
    leased = Cluster.objects.filter(pk=row.pk, fencing_token=row.fencing_token)
    if row.is_rolling_out and not leased.update(**END_FIELDS):
        raise Fenced("A newer change superseded this reconciliation.")
