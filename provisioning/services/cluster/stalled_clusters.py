"""Retry a region's stalled clusters once after each change of its settings, which may have corrected their cause."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import QuerySet

from common.errors import ControlPlaneError
from provisioning import executor
from provisioning.backends.base import HasStartSettings
from provisioning.domain.enums import ConditionStatus, ConditionType, OperationState
from provisioning.models import Cluster, Region
from provisioning.models.operations import IS_SIDE_OPERATION
from provisioning.services.cluster.operation_requests import retry_operation
from provisioning.services.operations import make_due
from provisioning.services.settings_trial import NEW_SETTINGS
from provisioning.sql import MAX_WORKER_CRASHES
from tenants.actor import Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.periodic import isolating
from tenants.roles import Permission

_STALLED = [{"type": ConditionType.STALLED, "status": ConditionStatus.TRUE}]
_AVAILABLE = [{"type": ConditionType.AVAILABLE, "status": ConditionStatus.TRUE}]


def retry_after_change(region: Region, *, delay: timedelta) -> None:
    """Notice a change, and retry once the delay has passed in which a worker may still have the earlier settings."""
    backend = executor.backend_of(region.slug, region.backend)
    digest = backend.read_full_digest() if isinstance(backend, HasStartSettings) else ""
    if digest != region.full_settings_digest:
        # The first digest is no change.
        region.retry_stalled_at = database_now() + delay if region.full_settings_digest else None
        region.full_settings_digest = digest
        region.save(update_fields=["full_settings_digest", "retry_stalled_at"])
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
    serving = _query_stalled(region).filter(conditions__contains=_AVAILABLE)
    if region.has_tried_settings:
        return serving.exclude(lacking_zone="")
    return serving


def _query_stalled(region: Region) -> QuerySet[Cluster]:
    # A restore test has ended with its failure, and a quarantine waits for an operator.
    return Cluster.objects.managed().filter(
        region=region, conditions__contains=_STALLED, drill_of=None, worker_crashes__lt=MAX_WORKER_CRASHES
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
