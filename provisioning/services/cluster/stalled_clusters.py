"""Retry a region's stalled clusters once after each change of its settings, which may have corrected their cause."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import QuerySet

from common.errors import ControlPlaneError
from provisioning import executor
from provisioning.backends.base import HasStartSettings
from provisioning.domain.enums import OperationState
from provisioning.models import Cluster, Region
from provisioning.models.condition_filters import IS_AVAILABLE, IS_STALLED
from provisioning.models.operations import IS_SIDE_OPERATION
from provisioning.selectors.automatic_restarts import NEW_SETTINGS
from provisioning.services.cluster.operation_requests import retry_operation
from provisioning.services.operations import make_due
from provisioning.sql import MAX_WORKER_CRASHES
from tenants.actor import Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.periodic import isolating
from tenants.roles import Permission

# Until then, a worker may still have the earlier settings.
RESTART_TIME = timedelta(minutes=2)
_UNREADABLE = "unreadable"


def record_settings(region: Region) -> None:
    """Schedule the retries if this process has other settings than the last one that called this. Otherwise no query.

    A worker calls this at each failure, because the settings may be corrected before the clock process has had them.
    """
    digest = _read_digest(region)
    if digest != region.full_settings_digest:
        # The first digest is no change.
        region.retry_stalled_at = database_now() + RESTART_TIME if region.full_settings_digest else None
        region.full_settings_digest = digest
        region.save(update_fields=["full_settings_digest", "retry_stalled_at"])


def _read_digest(region: Region) -> str:
    try:
        backend = executor.backend_of(region.slug, region.backend)
    except ControlPlaneError:
        return _UNREADABLE
    return backend.read_full_digest() if isinstance(backend, HasStartSettings) else ""


def retry_after_change(region: Region) -> None:
    """Notice a change, and retry once every worker has the new settings."""
    record_settings(region)
    if region.retry_stalled_at is None or database_now() < region.retry_stalled_at:
        return
    stalled = _query_stalled(region).exclude(pk__in=query_awaiting_trial(region).values("pk"))
    for row in stalled:
        # A retry that its team would be refused is left out.
        with isolating(row), suppress(ControlPlaneError), transaction.atomic():
            if locked := stalled.select_for_update(no_key=True).filter(pk=row.pk).first():
                _retry(locked, due_since=region.retry_stalled_at)
    if not query_awaiting_trial(region).exists():
        region.retry_stalled_at = None
        region.save(update_fields=["retry_stalled_at"])


def query_awaiting_trial(region: Region) -> QuerySet[Cluster]:
    """Return the stalled clusters that serve, and whose retry would restart their nodes with untried settings."""
    serving = _query_stalled(region).filter(IS_AVAILABLE)
    if region.has_tried_settings:
        return serving.exclude(lacking_zone="")
    return serving


def _query_stalled(region: Region) -> QuerySet[Cluster]:
    # A restore test has ended with its failure, and a quarantine waits for an operator.
    return Cluster.objects.managed().filter(
        IS_STALLED, region=region, drill_of=None, worker_crashes__lt=MAX_WORKER_CRASHES
    )


def _retry(row: Cluster, *, due_since: datetime) -> None:
    changes = row.operations.exclude(IS_SIDE_OPERATION)
    operation = changes.filter(state=OperationState.FAILED, spec_generation=row.spec_generation).first()
    if operation is None:
        # A later change, such as a rename, has ended the operation's retries, but not the stall.
        make_due(row)
        return
    if operation.finished_at and operation.finished_at >= due_since:
        # It has had its attempt with these settings, while other clusters still wait for theirs.
        return
    actor = Actor(PrincipalKind.SYSTEM, "", NEW_SETTINGS, row.organization_id, frozenset(Permission))
    retry_operation(actor=actor, operation_id=operation.pk)
