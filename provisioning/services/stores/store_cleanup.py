"""Schedule the cleanup of each cluster's folder in the backup store, give it its rules, and record its results.

`Cluster.cleanup_due_at` is set only while something may expire: hourly with an archive, and at once when a backup was
removed, the retention has changed or the cluster is gone. A restore of the database sets it too, to find lost backups.
All other clusters cost nothing.
"""

from __future__ import annotations

import random
from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import Case, DateTimeField, F, QuerySet, Value, When
from django.db.models.functions import Now

from provisioning.backends.engine.stores.cleanup import CleanupPlan
from provisioning.backends.engine.stores.expiry import RETENTION_MARGIN, ExpiryRules
from provisioning.backends.engine.stores.manifests import EPOCH, parse_point
from provisioning.conditions import from_json
from provisioning.domain.enums import (
    OPEN_STATES,
    BackupState,
    ConditionType,
    OperationKind,
    OrphanKind,
    OrphanState,
    is_true,
)
from provisioning.domain.releases import Feature, supports
from provisioning.models import PINNED_NUMBERS, Backup, Cluster, Orphan
from provisioning.services import deletion_reports, orphans, stale_database, store_folders, store_usage
from tenants.db_time import database_now
from tenants.periodic import claim

CLAIM_TTL = timedelta(minutes=10)
INTERVAL = timedelta(hours=1)
# Spreads clusters that became due together, for example after an outage.
JITTER_SHARE = 0.1
# Longer than a request takes from reading a restore point to storing its pinned backup; see `expiry`.
CONTINUE_AFTER = timedelta(seconds=10)
# While a backup or the switch to no archive is in progress.
WAIT_INTERVAL = timedelta(minutes=1)
RETRY_AFTER = timedelta(minutes=5)


@dataclass(frozen=True, slots=True)
class CleanupInput:
    """What the database says about a cluster's folder.

    Attributes:
        completed: the numbers of the backups that must have a manifest.
        has_backups: a backup is completed, or is still being written or removed.
        is_waiting: a change in progress keeps objects that will expire when it ends.
        is_final: the cluster is gone, and no engine and no other removal can change its folder.
        is_purged: everything is to be deleted, including what the database does not know.
    """

    row: Cluster
    rules: ExpiryRules
    completed: frozenset[int]
    has_backups: bool
    is_waiting: bool
    is_final: bool
    is_purged: bool

    @property
    def may_have_stored(self) -> bool:
        """Whether the cluster has an archive, or ever had a backup."""
        return bool(self.row.archive_days or self.rules.kept or self.rules.removed)


@dataclass(frozen=True, slots=True)
class CleanupResult:
    """A cleanup whose deletions succeeded. `is_empty` and `newest_point_at` are known for deleted clusters only."""

    plan: CleanupPlan
    is_empty: bool = False
    newest_point_at: datetime | None = None


def query_due() -> QuerySet[Cluster]:
    """Return the due clusters. A paused cluster's row may be older than its archive, so it waits."""
    rows = Cluster.objects.filter(
        cleanup_due_at__lte=Now(), pause_reason="", region__unreachable_since=None, region__maintenance_since=None
    )
    # Segments arrive before what refers to them.
    return rows.exclude(moves__needs_copy=True).exclude(store_folders.is_changing_store())


def claim_due(*, excluded_regions: Collection[str] = ()) -> Cluster | None:
    """Claim the cluster whose cleanup is most overdue, for `CLAIM_TTL`. Safe to call from several clock processes."""
    rows = query_due().exclude(region__in=excluded_regions).select_related("region").order_by("cleanup_due_at")
    return next(iter(claim(rows, "cleanup_due_at", CLAIM_TTL)), None)


def load_input(row: Cluster, now: datetime | None = None) -> CleanupInput:
    """Return the rules for a cluster's cleanup. At most five queries."""
    now = now or database_now()
    backups = list(Backup.objects.filter(cluster=row).values_list("number", "state", "release_id", "finished_at"))
    states = {state for _, state, _, _ in backups}
    # An engine may go on writing a backup that was abandoned.
    is_backing_up = BackupState.PENDING in states or any(
        state == BackupState.FAILED and finished_at and finished_at > now - orphans.FAILED_BACKUP_GRACE
        for _, state, _, finished_at in backups
    )
    is_gone = row.deleted_at is not None
    removals = list(_removals_of(row).values_list("kind", flat=True)) if is_gone else []
    # After a forced deletion, the engine runs until its region can remove it.
    has_engine = not is_gone or OrphanKind.CLUSTER in removals
    is_switching_off = (
        not is_gone and not row.archive_days and supports(row.release_id, Feature.LOG_ARCHIVE) and _is_changing(row)
    )
    points_from: datetime | None
    if row.archive_days:
        points_from = now - timedelta(days=row.archive_days) - RETENTION_MARGIN
    else:
        # The switch may still be cancelled.
        points_from = EPOCH if is_switching_off else None
    rules = ExpiryRules(
        now=now,
        points_from=points_from,
        is_archiving=has_engine and (bool(row.archive_days) or is_switching_off or is_gone),
        is_backing_up=has_engine and is_backing_up,
        is_restoring=not is_gone and row.data_source_id is not None and not row.requires_data,
        is_final=not has_engine,
        kept=frozenset(number for number, state, _, _ in backups if state != BackupState.REMOVED),
        removed=frozenset(number for number, state, _, _ in backups if state == BackupState.REMOVED),
        pinned_numbers=PINNED_NUMBERS,
    )
    return CleanupInput(
        row=row,
        rules=rules,
        completed=frozenset(
            number
            for number, state, release, _ in backups
            if state == BackupState.COMPLETED and supports(release, Feature.LOG_ARCHIVE)
        ),
        has_backups=bool(states & {BackupState.COMPLETED, BackupState.REMOVING}) or rules.is_backing_up,
        is_waiting=rules.is_backing_up or is_switching_off,
        is_final=is_gone and not removals,
        is_purged=is_gone and deletion_reports.is_purged(row),
    )


def _removals_of(row: Cluster) -> QuerySet[Orphan]:
    return Orphan.objects.filter(region=row.region_id, cluster_id=row.pk, ended_at=None, state=OrphanState.REMOVING)


def _is_changing(row: Cluster) -> bool:
    """Return whether the engine may not have the desired settings yet."""
    conditions = from_json(row.conditions)
    # A suspended engine gets its settings when it is resumed.
    is_applied = is_true(conditions, ConditionType.APPLIED) or is_true(conditions, ConditionType.UP_TO_DATE)
    if row.observed_generation < row.spec_generation or not is_applied:
        return True
    return row.operations.filter(kind=OperationKind.SET_ARCHIVE, state__in=OPEN_STATES).exists()


def is_still_valid(inputs: CleanupInput) -> bool:
    """Return whether the rules held throughout a listing that has just ended, so that its plan is safe.

    A backup that began meanwhile may have written segments, or may build on some that looked unused.
    """
    row = Cluster.objects.get(pk=inputs.row.pk)
    if stale_database.is_stale() or row.pause_reason or row.spec_generation != inputs.row.spec_generation:
        return False
    return load_input(row, inputs.rules.now) == inputs


@transaction.atomic
def record_result(inputs: CleanupInput, result: CleanupResult) -> None:
    """Schedule the next cleanup, if anything is left to expire, and update a deleted cluster's report."""
    row, plan = inputs.row, result.plan
    others = store_folders.record_cleanup(row)
    # The first store may have lost what the second site still has.
    if any(inputs.rules.keeps_point(point) for other in others if (point := parse_point(other.last_point))):
        plan = replace(plan, has_points=True)
    # A wrong setting may have made an empty store the region's.
    is_retained = row.deleted_at and inputs.rules.points_from and row.deleted_at >= inputs.rules.points_from
    if is_retained and not (plan.has_points or inputs.is_purged) and store_folders.has_former_folder(row):
        plan = replace(plan, has_points=True)
    has_archive = bool(row.archive_days)
    if inputs.is_final and has_archive and not plan.has_points:
        has_archive = False
        Cluster.objects.filter(pk=row.pk).update(archive_days=0)
    is_unfinished = row.deleted_at is not None and not inputs.is_final
    if plan.has_more:
        delay = CONTINUE_AFTER
    elif (inputs.is_waiting and not has_archive and (plan.has_points or plan.has_recent)) or plan.has_imports:
        delay = WAIT_INTERVAL
    elif has_archive or is_unfinished or plan.has_points or plan.has_recent or plan.error_message:
        delay = _about(INTERVAL)
    else:
        delay = None
    _finish(row, delay, plan.error_message)
    store_usage.request_measurement(row.pk, has_archive=has_archive)
    if row.deleted_at is None:
        return
    # Otherwise the remaining segments are part of the backups.
    has_unused_segments = plan.has_chains and bool(plan.has_more or plan.error_message or inputs.is_purged)
    last_at = result.newest_point_at if has_archive else None
    deletion_reports.update_deletion_report(
        row,
        has_archive=plan.has_points or (has_unused_segments and not result.is_empty),
        archive_kept_until=deletion_reports.archive_expires_at(row, last_at) if last_at else None,
        is_store_empty=result.is_empty and not others,
        error_message=_removal_error(row) or plan.error_message or max((it.error for it in others), default=""),
    )


def record_outdated(row: Cluster) -> None:
    """Schedule another try, after the cluster has changed during the listing."""
    _finish(row, CONTINUE_AFTER, row.cleanup_error)


@transaction.atomic
def record_failure(row: Cluster, message: str, *, is_temporary: bool) -> None:
    """Record why a cleanup failed, also in a deleted cluster's report, and schedule a retry."""
    _finish(row, _about(RETRY_AFTER if is_temporary else INTERVAL), message)
    if row.deleted_at is not None:
        deletion_reports.update_deletion_report(row, error_message=message)


def _removal_error(row: Cluster) -> str:
    failed = _removals_of(row).filter(kind=OrphanKind.BACKUP).exclude(error_message__in=("", orphans.IN_PROGRESS))
    return failed.values_list("error_message", flat=True).first() or ""


def _finish(row: Cluster, delay: timedelta | None, message: str) -> None:
    """End the claim. A cleanup that was requested during it stays due."""
    due_at = Value(None, output_field=DateTimeField()) if delay is None else Now() + delay
    unless_requested = Case(When(cleanup_due_at=row.cleanup_due_at, then=due_at), default=F("cleanup_due_at"))
    Cluster.objects.filter(pk=row.pk).update(cleanup_due_at=unless_requested, cleanup_error=message)


def _about(interval: timedelta) -> timedelta:
    return interval * (1 - JITTER_SHARE * random.random())  # noqa: S311 - not a secret
