"""Record a move's steps. Each function is one transaction, and raises `Fenced` unless the caller has the lease."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from django.db import transaction
from django.db.models.functions import Now

from provisioning import executor, policy
from provisioning.backends.engine.stores.archive import RestorePoint
from provisioning.backends.engine.stores.store import require_store
from provisioning.domain.enums import BackupReason, BackupState, StepKind
from provisioning.domain.layouts import backup_numbers
from provisioning.errors import Fenced
from provisioning.models import Backup, Cluster, Move, Operation
from provisioning.selectors.desired_state import accepted_token_versions
from provisioning.selectors.moves import RecoverySource, changes_dns, shares_store
from provisioning.services import store_folders
from provisioning.services.backups import complete_pending, request_backup
from provisioning.services.validating.resizes import final_size_fields
from tenants import audit
from tenants import services as tenancy
from tenants.actor import SYSTEM


@transaction.atomic
def advance(row: Cluster, move: Move, step: StepKind, **fields: Any) -> None:
    """Begin the next step."""
    _require_lease(row)
    # A step that ends in its first reconciliation would otherwise count as skipped.
    move.operation.steps.filter(kind=move.step, started_at=None).update(started_at=move.step_since)
    move.step = step
    Move.objects.filter(pk=move.pk).update(step=step, failing_since=None, **{"step_since": Now(), **fields})


@transaction.atomic
def record_failing_since(row: Cluster, move: Move, at: datetime | None) -> None:
    """Record when the current step began to fail while clients were waiting, or None once it works again."""
    _require_lease(row)
    Move.objects.filter(pk=move.pk).update(failing_since=at)


@transaction.atomic
def begin_first_backup(row: Cluster, move: Move) -> None:
    """Request the backup that the target downloads ahead. Whatever appears in the target from now on is the move's."""
    _require_lease(row)
    backup = request_backup(row, BackupReason.FOR_MOVE)
    advance(row, move, StepKind.TAKE_BACKUP, backup=backup, has_old_engine=True)
    _use_target_store(row, move)


@transaction.atomic
def complete_backup(row: Cluster, move: Move, next_step: StepKind) -> None:
    """Record that the engine has written the pending backup."""
    advance(row, move, next_step)
    complete_pending(row)


@transaction.atomic
def begin_final_backup(row: Cluster, move: Move, number: int) -> None:
    """Request the backup of the frozen engine."""
    advance(row, move, StepKind.FINAL_BACKUP)
    request_backup(row, BackupReason.FOR_MOVE, number)


@transaction.atomic
def raise_placement(row: Cluster, move: Move) -> None:
    """Outdate the old engine. If the recovery is abandoned, that engine restarts with this number and serves again."""
    _require_lease(row)
    Cluster.objects.filter(pk=row.pk).update(placement=move.number)


@transaction.atomic
def choose_source(row: Cluster, move: Move, source: RecoverySource, pinned_number: int) -> None:
    """Record what a recovery restores. A restore point must have been pinned under that number."""
    _require_lease(row)
    backup = source.data
    if isinstance(backup, RestorePoint):
        backup = Backup.objects.create(
            organization_id=row.organization_id,
            cluster=row,
            number=pinned_number,
            reason=BackupReason.POINT_IN_TIME,
            state=BackupState.COMPLETED,
            release_id=backup.release if backup.release == row.previous_release_id else row.release_id,
            **backup_numbers(row.size, backup.partitions),
            finished_at=Now(),
            as_of=source.at,
        )
    changes = move.operation.changes | {"as_of": [None, policy.format_instant(source.at)]}
    Operation.objects.filter(pk=move.pk).update(changes=changes)
    fields = {"backup": backup, "reads_second_site": source.is_second_site, "needs_owner": source.is_second_site}
    _use_target_store(row, move)
    advance(row, move, StepKind.COPY_BACKUPS, **fields)


def fields_in_target(row: Cluster, move: Move, backup: Backup) -> dict[str, Any]:
    """Return the cluster's fields that the switch changes."""
    return {
        "region": move.target,
        "home_domain": row.home_domain or row.region.domain,
        "placement": move.number,
        "timeline": move.number,
        "data_source": backup,
    }


@transaction.atomic
def switch_region(row: Cluster, move: Move, backup: Backup) -> None:
    """Make the target the cluster's region. From here on, a move only goes forward."""
    has_other_store = not shares_store(row.region_id, move.target_id)
    advance(
        row,
        move,
        StepKind.SWITCH_REGION,
        switched_at=Now(),
        published_name=None if changes_dns(row, move.target) else "",
        old_region=row.region,
        has_old_engine=True,
        needs_copy=has_other_store,
    )
    if has_other_store:
        store_folders.record_surplus(row, require_store(executor.store_of(row.region_id)))
    fields = fields_in_target(row, move, backup) | (_recovery_fields(row) if move.is_recovery else {})
    Cluster.objects.filter(pk=row.pk).update(**fields, start_attempts=0, start_after=None, is_lost=False)
    audit.record(SYSTEM, action="cluster.region_switched", target=row, changes=move.operation.changes)


def _recovery_fields(row: Cluster) -> dict[str, Any]:
    """New tokens must not open the old engine. A rollout or resize has nothing left to go back to."""
    return {
        "is_recovering": True,
        "token_versions": [*accepted_token_versions(row), tenancy.increment_token_version(row.audience_id)],
        "previous_release": None,
        "is_rolling_out": False,
        "rollout_deadline": None,
        **(final_size_fields(row) if row.previous_size_id else {}),
    }


def _use_target_store(row: Cluster, move: Move) -> None:
    """What is copied there is deleted again, unless the cluster follows."""
    if not shares_store(row.region_id, move.target_id):
        store_folders.record_surplus(row, require_store(executor.store_of(move.target_id)))


def _require_lease(row: Cluster) -> None:
    leased = Cluster.objects.filter(pk=row.pk, fencing_token=row.fencing_token).select_for_update(no_key=True)
    if not leased.values_list("pk"):
        raise Fenced("A newer change superseded this reconciliation.")
