"""After a region's settings have changed, one cluster restarts alone, and so tries them for all others."""

from __future__ import annotations

from datetime import datetime

from django.db.models import F, Q, QuerySet

from provisioning.domain.enums import OPEN_STATES, ConditionStatus, ConditionType, OperationKind, OperationState
from provisioning.models import Operation

# Operations and the audit trail name one of these as the actor, and so say why.
NEW_STORE = "Flowplane (new backup store)"
NEW_SETTINGS = "Flowplane (new region settings)"
IS_AUTOMATIC = Q(kind=OperationKind.RESTART, actor_label__in=(NEW_STORE, NEW_SETTINGS))
IS_OPEN = Q(state__in=OPEN_STATES)
# A failed restart counts until the cluster is up to date, or is restarted or changed again.
HAS_STALLED = Q(
    state=OperationState.FAILED,
    spec_generation=F("cluster__spec_generation"),
    cluster__conditions__contains=[{"type": ConditionType.UP_TO_DATE, "status": ConditionStatus.FALSE}],
)


def query_unfinished(region_id: str, changed_at: datetime | None) -> QuerySet[Operation]:
    """Return a region's open and stalled restarts. One that failed with earlier settings says nothing about these."""
    has_stalled = HAS_STALLED & Q(created_at__gte=changed_at) if changed_at else HAS_STALLED
    return Operation.objects.filter(IS_AUTOMATIC, IS_OPEN | has_stalled, cluster__region=region_id)


def has_succeeded(region_id: str, changed_at: datetime) -> bool:
    """Return whether a whole cluster has restarted with the settings since this change."""
    restarts = Operation.objects.filter(IS_AUTOMATIC, cluster__region=region_id, created_at__gte=changed_at)
    return restarts.filter(state=OperationState.SUCCEEDED).exists()
