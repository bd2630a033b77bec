"""Gets a tested backup of a suspended cluster before it is deleted.

Only a running engine takes a backup, and one from before the suspension would lack the last work. So the cluster runs
once more. Each call reads from the rows what is left to do, and needs the cluster's lock.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from common.errors import ControlPlaneError
from provisioning.domain.enums import OPEN_STATES, BackupReason, BackupState, FormerState
from provisioning.domain.releases import Feature, is_managed, supports
from provisioning.domain.spec import Lifecycle
from provisioning.models import Backup, Cluster, Operation, SuspensionState
from provisioning.selectors.suspensions import LAST_BACKUP, TEMPORARY_REASONS, runs_for_last_backup
from provisioning.services.changes import save_change
from provisioning.services.drills import drill_backup
from provisioning.services.validating.validation import validate_backup, validate_resume, validate_suspend
from tenants.actor import Actor

# Running time is billed, so a cluster that cannot be backed up does not keep running.
MAX_RUN = timedelta(hours=1)
RETRY_AFTER = timedelta(days=1)


def secure(actor: Actor, row: Cluster, *, since: datetime, now: datetime) -> str:
    """Take the next step towards a tested backup from after `since`. Return what is awaited, or "" if it exists."""
    if has_former_data(row):
        return f"“{row.name}” has a former engine’s data, which Flowplane cannot back up."
    if not row.was_healthy:
        return ""  # it has never served, so it has no data of its own
    if supports(row.release_id, Feature.VIEW) and not supports(row.release_id, Feature.KEPT_HISTORY):
        return f"“{row.name}” runs release {row.release_id}, whose backups lack the history and the settings."
    start = _find_own_start(row, since)
    backups = Backup.objects.taken().filter(cluster=row)
    backups = backups.filter(created_at__gte=start.created_at) if start else backups.none()
    backup = backups.undamaged().filter(state=BackupState.COMPLETED).order_by("number").last()
    is_busy = row.operations.filter(state__in=OPEN_STATES).exists()

    if row.lifecycle == Lifecycle.RUNNING:
        if backup or start is None or now >= start.created_at + MAX_RUN:
            _stop(actor, row)
        elif not is_busy and row.health.serves and not backups.exists():
            save_change(actor, row, validate_backup(BackupReason.MANUAL)(row))
    elif backup and backup.verified_at:
        return ""
    elif backup and not backup.error_message:
        return _test(actor, backup)
    elif not is_busy and (start is None or now >= start.created_at + RETRY_AFTER):
        # Its replacement is about to be taken, and daily attempts must not fill the store.
        backups.filter(state=BackupState.COMPLETED, verified_at=None).update(state=BackupState.REMOVING)
        _start(actor, row)
    return f"“{row.name}” has no tested backup yet."


def has_former_data(row: Cluster) -> bool:
    """Return whether its deletion would take along data that no backup of the new engine has."""
    if not is_managed(row.release_id):
        return True
    return bool(row.former_engine_release) and row.former_engine_state != FormerState.DELETED


def interrupt(actor: Actor, row: Cluster, overdue_at: datetime | None) -> None:
    """Stop a cluster that runs only for its backup. With a time, only if it has run for `MAX_RUN` by then."""
    if not runs_for_last_backup(row):
        return
    starts = row.operations.filter(changes__has_key=LAST_BACKUP)
    if overdue_at is None or not starts.filter(created_at__gt=overdue_at - MAX_RUN).exists():
        _stop(actor, row)


def _find_own_start(row: Cluster, since: datetime) -> Operation | None:
    """Return the cluster's last start, if that was for a backup. In any other run, work may follow each backup."""
    starts = row.operations.filter(changes__lifecycle__1=Lifecycle.RUNNING.value, created_at__gte=since)
    start = starts.order_by("created_at").last()
    return start if start and LAST_BACKUP in start.changes else None


def _start(actor: Actor, row: Cluster) -> None:
    change = validate_resume(row)
    fields = dict(change.fields)
    if SuspensionState.objects.filter(cluster=row, reason__in=TEMPORARY_REASONS).exists():
        # This start ends its suspension, so its schedule would never resume it again.
        fields["resumes_when_lifted"] = True
    save_change(actor, row, replace(change, fields=fields, changes={**change.changes, LAST_BACKUP: [False, True]}))


def _stop(actor: Actor, row: Cluster) -> None:
    change = validate_suspend(row)
    save_change(actor, row, replace(change, changes={**change.changes, LAST_BACKUP: [True, False]}))


def _test(actor: Actor, backup: Backup) -> str:
    awaited = f"The backup of “{backup.cluster.name}” has not passed its restore test yet."
    try:
        drill_backup(actor=actor, backup_id=backup.pk, despite_suspension=True)
    except ControlPlaneError as error:
        return f"{awaited} {error.message}"
    return awaited
