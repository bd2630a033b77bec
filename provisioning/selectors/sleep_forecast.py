"""Tells billing's forecast which clusters sleep when they are unused, and which have stopped doing so."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import Exists, OuterRef, Q, QuerySet, Subquery

from billing.pricing.periods import Period
from billing.pricing.projection import WEEK, Sleeper
from provisioning.domain.enums import OperationKind, SuspensionReason
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Operation, SleptTime, SuspensionState

# A budget's other suspensions last at least until the month ends.
_DAILY_REASONS = (SuspensionReason.SCHEDULE, SuspensionReason.BUDGET_AT_NIGHT)


def query_sleepers(organization_ids: Collection[UUID], now: datetime) -> QuerySet[Cluster]:
    """Return the clusters that are set to sleep, or may have slept in the days that the forecast repeats."""
    since = now - timedelta(days=WEEK + 1)
    operations = Operation.objects.filter(cluster=OuterRef("pk"), created_at__gte=since).order_by("-created_at")
    switches = operations.filter(changes__has_any_keys=["sleeps_when_unused", "is_sleep_confirmed"])
    slept = SleptTime.objects.filter(cluster=OuterRef("pk"), month__gte=Period.at(since).month)
    clusters = Cluster.objects.counted().filter(organization_id__in=organization_ids)
    return (
        clusters.filter(Q(sleeps_when_unused=True) | Exists(slept))
        .select_related("size", "region")
        .annotate(
            switched_at=Subquery(switches.values("created_at")[:1]),
            # One suspension is no habit, as in the forecast of any other cluster.
            is_suspended_regularly=Exists(operations.filter(kind=OperationKind.SUSPEND)[1:]),
            automatic_reason=Subquery(SuspensionState.objects.filter(cluster=OuterRef("pk")).values("reason")),
        )
    )


def describe_sleeper(row: Any) -> Sleeper | None:
    """Return how a row of `query_sleepers` sleeps, or None if it continues as it is now."""
    if row.lifecycle != Lifecycle.RUNNING and not _will_resume(row):
        return None
    if not (row.saves_by_sleep or row.is_suspended_regularly):
        return None
    return Sleeper(row.size_id, row.created_at, row.switched_at or row.created_at)


def _will_resume(row: Any) -> bool:
    if row.lifecycle != Lifecycle.SUSPENDED or row.is_suspended_by_operator:
        return False
    if row.automatic_reason:
        return row.automatic_reason in _DAILY_REASONS
    return bool(row.is_suspended_regularly)
