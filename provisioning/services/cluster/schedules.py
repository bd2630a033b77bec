"""Start scheduled backups and restore tests. Each run is claimed in the database, so that it starts only once."""

from __future__ import annotations

import logging
from collections.abc import Callable
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from common.errors import ControlPlaneError
from provisioning.conditions import from_json
from provisioning.domain.enums import OPEN_STATES, BackupReason, BackupState, ConditionType, OperationKind, is_true
from provisioning.domain.spec import Lifecycle, RestoreFault
from provisioning.errors import InMaintenance, NoRegionAvailable, OperationInProgress
from provisioning.models import IS_MANAGED, Backup, Cluster, Operation, OperationStep
from provisioning.models.clusters import has_backup_of_sleep
from provisioning.policy.kinds import MOVE_KINDS
from provisioning.services import drills
from provisioning.services.cluster.clusters import back_up_cluster
from tenants.actor import Actor, PrincipalKind
from tenants.periodic import claim, isolating
from tenants.roles import Permission

logger = logging.getLogger(__name__)

BATCH = 50

# The delay before retrying a scheduled run that could not start.
RETRY_DELAY = timedelta(hours=1)

# A scheduled backup waits this long for an open operation.
MAX_BACKUP_DELAY = timedelta(minutes=5)

# A restore test fails if its copy gets no capacity or is not healthy within this time.
DRILL_TIMEOUT = timedelta(hours=1)


def query_due_backups() -> QuerySet[Cluster]:
    """Return the clusters whose scheduled backup can start now."""
    # A backup lets a new operation finish, but does not wait for one that is held up. A move takes its own backups.
    is_awaited = Q(created_at__gt=Now() - MAX_BACKUP_DELAY) | Q(
        kind__in=(OperationKind.BACK_UP, *MOVE_KINDS), move__switched_at=None
    )
    # Nothing has changed, so the backup waits for the next wake.
    return _idle_and_due("backup_due_at", is_awaited).exclude(has_backup_of_sleep(), is_asleep=True)


def start_due_backups() -> int:
    """Start the backups that are due, and return how many started. A rejected backup is retried an hour later."""
    return sum(_try_start(_start_backup, row, "backup_due_at") for row in query_due_backups()[:BATCH])


def _try_start(start: Callable[[Cluster], bool], row: Cluster, field: str) -> bool:
    """Start one cluster's scheduled run. On an error, postpone it by an hour without affecting other clusters."""
    has_started = False
    with isolating(row) as outcome:
        has_started = start(row)
    if outcome.error:
        _select_unclaimed(row, field).update(**{field: Now() + RETRY_DELAY})
    return has_started


def _select_unclaimed(row: Cluster, field: str) -> QuerySet[Cluster]:
    return Cluster.objects.filter(pk=row.pk, **{field: getattr(row, field)})


@transaction.atomic
def _start_backup(row: Cluster) -> bool:
    """Claim the run and request the backup atomically. A crash between the two would skip a backup."""
    if not claim(_select_unclaimed(row, "backup_due_at"), "backup_due_at", timedelta(hours=row.backup_every_hours)):
        return False
    try:
        with transaction.atomic():
            back_up_cluster(actor=_schedule_actor(row), cluster_id=row.pk, reason=BackupReason.SCHEDULED)
    except ControlPlaneError as error:
        logger.warning("scheduled backup not started: %s", error.code, extra={"cluster_id": row.pk})
        Cluster.objects.filter(pk=row.pk).update(backup_due_at=Now() + RETRY_DELAY)
        return False
    return True


def query_due_drills() -> QuerySet[Cluster]:
    """Return the clusters whose scheduled restore test can start now."""
    return _idle_and_due("drill_due_at", Q())


def start_due_drills() -> int:
    """Start the restore tests that are due, each on its cluster's newest backup. Return how many started."""
    return sum(_try_start(_start_drill, row, "drill_due_at") for row in query_due_drills()[:BATCH])


@transaction.atomic
def _start_drill(row: Cluster) -> bool:
    """Claim the run and request the restore test atomically.

    If another test is in progress, retry in an hour rather than at the next interval. Clusters come due in the same
    order each interval, so the last ones would otherwise never be tested.
    """
    claimed = claim(_select_unclaimed(row, "drill_due_at"), "drill_due_at", timedelta(days=row.drill_every_days))
    usable = Backup.objects.taken().undamaged().filter(IS_MANAGED, cluster=row.pk, state=BackupState.COMPLETED)
    newest = usable.order_by("-number").first()
    if not claimed or newest is None:
        return False
    try:
        with transaction.atomic():
            drills.drill_backup(actor=_schedule_actor(row), backup_id=newest.pk)
    except ControlPlaneError as error:
        logger.warning("scheduled restore test not started: %s", error.code, extra={"cluster_id": row.pk})
        if isinstance(error, OperationInProgress | NoRegionAvailable | InMaintenance):
            Cluster.objects.filter(pk=row.pk).update(drill_due_at=Now() + DRILL_TIMEOUT)
        return False
    return True


def fail_timed_out_drills() -> int:
    """Fail the restore tests whose copy was not healthy in time, and return their number."""
    count = 0
    for row in query_timed_out_copies():
        with isolating(row):
            count += _fail_if_timed_out(row.pk)
    return count


@transaction.atomic
def _fail_if_timed_out(cluster_id: UUID) -> bool:
    """Fail one restore test. Recheck under the row lock, because a worker may just have found the copy healthy."""
    row = query_timed_out_copies().select_for_update(of=("self",), no_key=True).filter(pk=cluster_id).first()
    if row is None:
        return False
    if is_true(from_json(row.conditions), ConditionType.AVAILABLE):
        waits = OperationStep.objects.filter(operation__cluster=row).exclude(waits_for="")
        sentences = ["The temporary copy was healthy, but its history was not checked within an hour."]
        sentences += waits.values_list("waits_for", flat=True)
        drills.record_failure(row, " ".join(sentences), fault=RestoreFault.HISTORY_UNCHECKED)
    else:
        drills.record_failure(row, "The temporary copy was not healthy within an hour.")
    return True


def query_timed_out_copies() -> QuerySet[Cluster]:
    """Return the copies of the restore tests that have taken too long."""
    return drills.in_progress().filter(created_at__lt=Now() - DRILL_TIMEOUT, region__maintenance_since=None)


def _idle_and_due(field: str, is_awaited: Q) -> QuerySet[Cluster]:
    """Return running clusters whose `field` is due, most overdue first.

    Skips those with an open operation that `is_awaited` matches, and regions in maintenance.
    """
    busy = Operation.objects.filter(is_awaited, cluster=OuterRef("pk"), state__in=OPEN_STATES)
    rows = Cluster.objects.managed().filter(lifecycle=Lifecycle.RUNNING, pause_reason="", drill_of=None)
    rows = rows.filter(region__maintenance_since=None)
    return rows.filter(~Exists(busy), **{f"{field}__lte": Now()}).order_by(F(field))


def _schedule_actor(row: Cluster) -> Actor:
    """Return the system actor that runs schedules in a cluster's organization."""
    return Actor(
        kind=PrincipalKind.SYSTEM,
        principal_id="",
        label="Schedule",
        organization_id=row.organization_id,
        permissions=frozenset({Permission.CLUSTERS_READ, Permission.CLUSTERS_WRITE}),
    )
