"""Request a move or a recovery."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models.functions import Now

from provisioning.domain.enums import BackupState, OperationKind, StepKind
from provisioning.domain.spec import Lifecycle
from provisioning.errors import BackupNotUsable, InvalidSpec, NotAvailable
from provisioning.models import IS_MANAGED, Cluster, Move, Operation, Region
from provisioning.selectors.moves import NO_SUCH_REGION, choose_target, list_targets, target_refusal
from provisioning.services.changes import lock_for_change, save_change
from provisioning.services.validating.validation import ValidatedChange
from tenants.actor import Actor

MOVE_STEPS = (
    StepKind.CHECK_TARGET,
    StepKind.TAKE_BACKUP,
    StepKind.COPY_BACKUPS,
    StepKind.START_TARGET,
    StepKind.FREEZE,
    StepKind.FINAL_BACKUP,
    StepKind.CATCH_UP,
    StepKind.SWITCH_REGION,
)
RECOVERY_STEPS = (StepKind.CHECK_TARGET, StepKind.FENCE, StepKind.COPY_BACKUPS, StepKind.SWITCH_REGION)
_START_STEPS = (StepKind.RESTORE_DATA, StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY)


@transaction.atomic
def move_cluster(
    *, actor: Actor, cluster_id: UUID, region: str = "", expected_generation: int | None = None
) -> Operation:
    """Move a cluster with all that it has, to the given region or the best one.

    Raises:
        InvalidSpec, NoRegionAvailable: that region, or every region, refuses the cluster.
    """
    row, _ = lock_for_change(actor, cluster_id, expected_generation, OperationKind.MOVE)
    if not row.requires_data or row.previous_size_id:
        raise NotAvailable("This cluster has not run with its present data and size yet. Resume it first.")
    last = StepKind.UNFREEZE if row.lifecycle == Lifecycle.RUNNING else StepKind.STOP_ENGINE
    return _begin(actor, row, OperationKind.MOVE, _resolve(row, region), (*MOVE_STEPS, last))


@transaction.atomic
def recover_cluster(
    *, actor: Actor, cluster_id: UUID, region: str = "", expected_generation: int | None = None
) -> Operation:
    """Start a lost region's cluster in another, from its newest data in the store. Raises like `move_cluster`."""
    row, _ = lock_for_change(actor, cluster_id, expected_generation, OperationKind.RECOVER)
    if not row.archive_days and not row.backups.filter(IS_MANAGED, state=BackupState.COMPLETED).exists():
        raise BackupNotUsable("This cluster has neither a backup nor a log archive, so it cannot be recovered.")
    target = _resolve(row, region)
    start = _START_STEPS if row.lifecycle == Lifecycle.RUNNING else ()
    return _begin(actor, row, OperationKind.RECOVER, target, (*RECOVERY_STEPS, *start))


def _resolve(row: Cluster, slug: str) -> Region:
    regions = list_targets()
    if not slug:
        return choose_target(row, regions)
    region = next((region for region in regions if region.pk == slug), None)
    reason = target_refusal(row, region) if region else NO_SUCH_REGION
    if region is None or reason:
        available = ", ".join(other.pk for other in regions if not target_refusal(row, other))
        raise InvalidSpec(
            f"The cluster cannot go to “{slug}”: {reason}. Available: {available or 'none at present'}.", field="region"
        )
    return region


def _begin(actor: Actor, row: Cluster, kind: OperationKind, target: Region, steps: tuple[StepKind, ...]) -> Operation:
    # The lock keeps an operator from reserving the region for others before this move is visible.
    if not Region.objects.select_for_update(no_key=True).get(pk=target.pk).admits(row.organization_id):
        raise InvalidSpec(f"The cluster cannot go to “{target.pk}”: {NO_SUCH_REGION}.", field="region")
    operation = save_change(actor, row, ValidatedChange(kind, {}, {"region": [row.region_id, target.pk]}, steps))
    row.moves.filter(old_region=target, has_old_engine=True).update(kept_until=Now(), due_at=Now())
    Move.objects.create(
        organization_id=row.organization_id,
        operation=operation,
        cluster=row,
        number=row.spec_generation,
        is_recovery=kind is OperationKind.RECOVER,
        target=target,
        old_region=target,
        step=steps[0],
    )
    return operation
