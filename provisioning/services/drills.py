"""Restore tests: start a temporary cluster from a backup, and record the recovery time on the backup."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from uuid import UUID, uuid4

from django.db import transaction
from django.db.models import F, QuerySet
from django.db.models.functions import Now

from common.errors import NotFound
from provisioning import policy
from provisioning import selectors as read
from provisioning.domain.enums import OperationKind, Stage, StepKind
from provisioning.domain.releases import CURRENT_RELEASE, Feature, supports
from provisioning.domain.spec import Lifecycle, RestoreFault
from provisioning.errors import BackupNotUsable, NoRegionAvailable, UpgradeFailed
from provisioning.models import Backup, Cluster, Operation, Region, Release, WaveMember
from provisioning.services import backups
from provisioning.services.operations import make_due, open_operation, supersede_operations
from provisioning.services.validating.region_choice import require_capacity, require_labels_of
from provisioning.services.validating.validation import choose_erasing_release, simulate_creation
from tenants import audit
from tenants import services as tenancy
from tenants.actor import SYSTEM, Actor
from tenants.services.organizations import lock_unless_suspended

REHEARSAL_FAILED = UpgradeFailed.code
REHEARSAL_VOID = BackupNotUsable.code


@transaction.atomic
def drill_backup(*, actor: Actor, backup_id: UUID, release: str = "", despite_suspension: bool = False) -> Operation:
    """Start a restore test: create a temporary copy from a backup, time it until it is healthy, then delete it.

    The copy has no credentials and does not count toward the plan's limit, so an organization may run only one at a
    time. With a `release`, it rehearses a fleet upgrade. `despite_suspension` needs the organization's lock.

    Raises:
        NotFound: no such backup in the organization.
        BackupNotUsable: the backup is not complete.
        OperationInProgress: the organization already has a restore test in progress.
        NoRegionAvailable: the backup's region is full, or cannot run the release that the test needs.
        InMaintenance: the backup's region is in maintenance, so recovery time cannot be measured.
    """
    actor.require(policy.permission_for_backup(policy.BackupUse.TEST))
    if not despite_suspension:
        lock_unless_suspended(actor.organization)
    rows = Backup.objects.for_actor(actor).filter(pk=backup_id)
    region_id = rows.values_list("cluster__region_id", flat=True).first()
    if region_id is None:
        raise NotFound("There is no such backup in this organization.")
    require_capacity(region_id, actor.organization)
    locked = rows.select_for_update(of=("self",), no_key=True)
    backup = locked.select_related("cluster__size", "cluster__region", "release").get()
    situation = read.load_backup_situation(backup)
    if despite_suspension:
        situation = replace(situation, is_suspended_by_operator=False)
    policy.enforce(policy.backup_refusal(policy.BackupUse.TEST, situation))
    require_labels_of(backup, backup.cluster.region)
    row = _build_copy(backup)
    if release:
        row.release = Release.objects.get(pk=release)
    elif row.release_id != backup.release_id:
        _require_later_release(backup, row.release)
    row.audience = tenancy.open_audience(
        organization_id=row.organization_id, audience_id=row.pk, token_version=row.first_token_version
    )
    row.save(force_insert=True)
    changes = {"data_source": [None, str(backup.pk)]}
    operation = open_operation(actor, row, OperationKind.CREATE, simulate_creation(row), changes)
    audit.record(actor, action="backup.drill_requested", target=backup)
    return operation


def _choose_release(backup: Backup) -> str:
    """Return the backup's own release, unless that would bring erased data back or overlook missing history."""
    candidates = (backup.release_id, backup.cluster.release_id, CURRENT_RELEASE)
    if supports(backup.release_id, Feature.KEPT_HISTORY):
        return next(version for version in candidates if supports(version, Feature.RESTORE_LOSSES))
    return choose_erasing_release(backup, backup.release_id, instead=backup.cluster.release_id)


def _require_later_release(backup: Backup, release: Release) -> None:
    """Refuse a test whose failure would say nothing about the backup."""
    if release.is_stopped or not backup.cluster.region.capacity.has_release(release.pk):
        raise NoRegionAvailable(
            f"A test of this backup needs release {release}, which is stopped or not installed in its region. Ask an "
            "operator for that release, or try the backup by restoring it into a new cluster."
        )


def _build_copy(backup: Backup) -> Cluster:
    source = backup.cluster
    version = _choose_release(backup)
    partitions = backup.partitions
    if source.size.cells > 1:
        # The copy has the cluster's current size, so it grows if the backup is from before a resize.
        partitions = source.size.partitions
        version = version if supports(version, Feature.CELLS) else source.release_id
    return Cluster(
        organization_id=backup.organization_id,
        # Cluster names are unique per organization. A random name cannot be taken or guessed in advance.
        name=f"drill {uuid4().hex}",
        stage=Stage.TEST.value,
        region_id=source.region_id,
        required_labels=source.required_labels,
        size=source.size,
        expanded_disk_mib=source.expanded_disk_mib,
        channel_id=source.channel_id,
        release=backup.release if version == backup.release_id else Release.objects.get(pk=version),
        partitions=partitions,
        original_partitions=source.message_partitions,
        timeline=1,
        data_source=backup,
        drill_of=backup,
    )


def record_success(row: Cluster, now: datetime) -> None:
    """Record the measurements of a restore test whose copy is healthy, and delete the copy."""
    assert row.drill_of_id is not None, "not a restore test copy"
    backup = Backup.objects.get(pk=row.drill_of_id)
    backups.record_drill(
        backup.pk,
        recovery_seconds=(now - row.created_at).total_seconds(),
        loss_seconds=(row.created_at - backup.taken_at).total_seconds(),
    )
    delete_copy(row)


def in_progress() -> QuerySet[Cluster]:
    """Return the temporary copies that have not been observed as healthy yet."""
    return Cluster.objects.managed().filter(drill_of__isnull=False).exclude(lifecycle=Lifecycle.DELETED)


def cancel(region: Region) -> None:
    """Cancel a region's restore tests after maintenance, without marking their backups as failed.

    Their recovery time would include the maintenance. Scheduled tests become due again immediately.
    """
    for row in in_progress().filter(region=region).select_for_update(of=("self",), no_key=True):
        delete_copy(
            row,
            error_code="cancelled",
            message="The restore test was cancelled because region maintenance would have distorted the result.",
        )
        Cluster.objects.filter(backups=row.drill_of_id, drill_every_days__gt=0).update(drill_due_at=Now())


def delete_copy(
    row: Cluster, *, error_code: str = "superseded", message: str = "The restore test has ended."
) -> Operation:
    """Request the deletion of a temporary copy. Any open operation is cancelled with the given code and message."""
    Cluster.objects.filter(pk=row.pk).update(
        lifecycle=Lifecycle.DELETED.value, delete_after=Now(), spec_generation=F("spec_generation") + 1
    )
    row.refresh_from_db(fields=["lifecycle", "spec_generation"])
    make_due(row)
    supersede_operations(row, error_code=error_code, message=message)
    return open_operation(SYSTEM, row, OperationKind.DELETE, (StepKind.REMOVE, StepKind.FINISH_DELETION), {})


def record_failure(row: Cluster, message: str, *, fault: RestoreFault | None = None) -> None:
    """Record on the backup that its temporary copy failed to start, and delete the copy."""
    assert row.drill_of_id is not None, "not a restore test copy"
    is_rehearsal = WaveMember.objects.filter(rehearsal__cluster=row).exists()
    if is_rehearsal and fault is RestoreFault.HISTORY_INCOMPLETE:
        row.operations.filter(kind=OperationKind.CREATE).update(error_code=REHEARSAL_VOID)
    elif is_rehearsal:
        # The new release is in doubt, and the team's backup is not.
        delete_copy(row, error_code=REHEARSAL_FAILED, message=message)
        return
    backup = Backup.objects.filter(pk=row.drill_of_id)
    backup.update(error_message=f"The last restore test failed. {message}")
    # Our own outage says nothing about the backup, and retention spares only one that has passed.
    if fault is None:
        # Nor does a later release that fails to start.
        backup = backup.filter(release=row.release_id)
    if fault not in (RestoreFault.STORE_UNAVAILABLE, RestoreFault.HISTORY_UNCHECKED):
        backup.update(verified_at=None, recovery_seconds=None, loss_seconds=None)
    delete_copy(row)
