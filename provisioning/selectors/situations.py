"""Read from rows the situations on which `policy` decides."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime

from django.db.models import BooleanField, Count, ExpressionWrapper, OuterRef, Q, QuerySet, Subquery

from provisioning import executor, policy
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.enums import (
    OPEN_STATES,
    BackupState,
    FormerState,
    OperationKind,
    OperationState,
    PauseReason,
    StepKind,
    StepState,
)
from provisioning.domain.layouts import GROWING_NUMBERS
from provisioning.domain.releases import is_managed
from provisioning.domain.situation import (
    BackupSituation,
    Deletion,
    FormerEngineStatus,
    OperationSituation,
    RegionStatus,
    Rollout,
    Situation,
)
from provisioning.domain.spec import Lifecycle
from provisioning.domain.steps import declaration_of_step
from provisioning.models import IS_RESTORING, Backup, Cluster, Operation, OperationStep, Region
from provisioning.models.operations import IS_SIDE_OPERATION
from provisioning.policy.kinds import MOVE_KINDS, ROLLOUT_KINDS, declaration_of, is_change
from tenants.db_time import database_now


def load_situation(row: Cluster, now: datetime | None = None) -> Situation:
    """Return a cluster's situation, with a query for its open operation.

    A locking query cannot bring that along: after waiting for the lock, its subqueries still see the earlier snapshot.
    """
    operation, switched_at = _open_operations(row).values_list("kind", "move__switched_at").first() or (None, None)
    situation = situation_of(row, now=now or database_now(), operation_kind=operation)
    if switched_at is not None:
        situation = replace(situation, has_switched=True)
    if situation.rollout and row.previous_release_id and not is_change(operation) and _has_failed_irreversibly(row):
        return replace(situation, rollout=replace(situation.rollout, has_failed_irreversibly=True))
    return situation


def situation_of(row: Cluster, *, now: datetime, operation_kind: str | None) -> Situation:
    """Return a cluster's situation. No query if its region is loaded, except during a resize."""
    has_former_engine = not is_managed(row.release_id) or bool(row.former_engine_release or row.former_engine_state)
    former = FormerEngineStatus(
        FormerState(row.former_engine_state), row.former_engine_runs, has_data=bool(row.former_engine_locations)
    )
    return Situation(
        release=row.release_id,
        lifecycle=Lifecycle(row.lifecycle),
        deletion=_deletion_of(row, now),
        rollout=_rollout_of(row),
        pause_reason=PauseReason(row.pause_reason),
        region=_status_of(row.region),
        health=row.health,
        is_protected=row.is_protected,
        is_suspended_by_operator=row.is_suspended_by_operator,
        is_temporary=row.drill_of_id is not None,
        is_archiving=row.archive_days > 0,
        is_growing=row.is_converting or row.awaits_growth,
        is_recovering=row.is_recovering,
        has_switched=row.placement == row.timeline == row.spec_generation,
        has_store=executor.store_of(row.region_id) is not None,
        operation=OperationKind(operation_kind) if operation_kind else None,
        former_engine=former if has_former_engine else None,
        data_loss=DataLoss.from_json(row.data_loss) if row.data_loss else None,
    )


def operation_situation_of(row: Operation, steps: Iterable[OperationStep] | None = None) -> OperationSituation:
    """Return an operation's situation. No query if its cluster is loaded, and its steps are given or loaded."""
    found = row.steps.all() if steps is None else steps
    return OperationSituation(
        kind=OperationKind(row.kind),
        state=OperationState(row.state),
        is_latest=row.spec_generation == row.cluster.spec_generation,
        error_code=row.error_code,
        started_steps=frozenset(StepKind(step.kind) for step in found if _has_started(step)),
        is_final=_is_final(row),
    )


def _is_final(row: Operation) -> bool:
    declared = declaration_of(row.kind)
    if not declared.changes_size:
        return declared.is_planned_move and row.cluster.region_id != row.changes["region"][0]
    # The operation that takes a conversion back raises no number.
    grows = not row.changes.keys().isdisjoint(GROWING_NUMBERS)
    return row.cluster.previous_size_id is None if grows else row.cluster.is_converting


def load_backup_situation(row: Backup) -> BackupSituation:
    """Return a backup's situation. One query if its cluster's region is loaded."""
    clusters = Cluster.objects.for_organization(row.organization_id).managed()
    # A move copies all of its cluster's backups.
    moving = Operation.objects.filter(cluster=row.cluster_id, kind__in=MOVE_KINDS, state__in=OPEN_STATES)
    counts = clusters.aggregate(
        readers=Count("pk", filter=(IS_RESTORING & Q(data_source=row)) | Q(pk__in=moving.values("cluster"))),
        own_copies=Count("pk", filter=Q(drill_of=row)),
        copies=Count("pk", filter=Q(drill_of__isnull=False)),
    )
    return BackupSituation(
        release=row.release_id,
        state=BackupState(row.state),
        region=_status_of(row.cluster.region),
        is_suspended_by_operator=row.cluster.is_suspended_by_operator,
        is_being_read=counts["readers"] > 0,
        is_being_tested=counts["own_copies"] > 0,
        is_another_being_tested=counts["copies"] > counts["own_copies"],
    )


def latest_rollout(row: Cluster) -> Operation | None:
    """Return the cluster's latest upgrade or restore. One query."""
    operations = Operation.objects.filter(cluster=row, kind__in=ROLLOUT_KINDS).select_related("cluster")
    return operations.order_by("-created_at").first()


def open_operation_field(field: str, cluster: str = "pk") -> Subquery:
    """Select a field of the open change of the outer query's `cluster`, or else of its oldest open side operation."""
    return Subquery(_open_operations(OuterRef(cluster)).values(field)[:1])


def _open_operations(cluster: Cluster | OuterRef) -> QuerySet[Operation]:
    operations = Operation.objects.filter(cluster=cluster, state__in=OPEN_STATES)
    return operations.order_by(ExpressionWrapper(IS_SIDE_OPERATION, BooleanField()), "created_at")


def _deletion_of(row: Cluster, now: datetime) -> Deletion:
    if row.lifecycle != Lifecycle.DELETED:
        return Deletion.NONE
    if row.is_deletion_paused and row.deleted_at is None:
        return Deletion.PAUSED
    return Deletion.UNDOABLE if row.delete_after is not None and row.delete_after > now else Deletion.FINAL


def _rollout_of(row: Cluster) -> Rollout | None:
    if row.previous_release_id is None and not row.is_rolling_out:
        return None
    return Rollout(
        row.previous_release_id or "",
        is_committed=not row.is_rolling_out,
        has_restarted=row.rollout_deadline is not None,
    )


def _has_failed_irreversibly(row: Cluster) -> bool:
    operation = latest_rollout(row)
    if operation is None or operation.state != OperationState.FAILED:
        return False
    upgrade = operation_situation_of(operation)
    return not (row.is_rolling_out and upgrade.is_latest and policy.can_undo(upgrade))


def _status_of(region: Region) -> RegionStatus:
    return RegionStatus(
        region.name,
        region.maintenance_since,
        region.maintenance_note,
        region.unreachable_since,
        bool(region.lost_since),
    )


def _has_started(step: OperationStep) -> bool:
    if declaration_of_step(step.kind).begins_with_attempt:
        return bool(step.attempts)
    return step.state != StepState.PENDING
